/** Imported by tests that drive a transport or session directly, since neither keeps the process alive. */
import { after } from "node:test";

const timer = setInterval(() => undefined, 60_000);
after(() => clearInterval(timer));
