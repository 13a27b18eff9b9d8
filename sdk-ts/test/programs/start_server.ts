/** Starts a test server, sends its process ID to the parent, and waits to be killed. */
import { Server } from "../support/server.js";

const server = await Server.start();
process.send!(server.pids[0]);
