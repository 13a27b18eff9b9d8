/** Closes a client while it connects to an address that swallows packets, and must end by itself. */
import { createClient, type HoldfastError } from "../../src/index.js";

const client = createClient({ endpoints: process.argv[2]!, callTimeoutMs: 200 });
console.log(await client.getLock("a").catch((e: unknown) => (e as HoldfastError).reason));
await client.close();
