/** Triggers a probe by cancelling a call, and prints how many milliseconds the process takes to exit. */
import { createClient } from "../../src/index.js";

const client = createClient({ endpoints: process.argv.slice(2) });
await client.getLock("a", { signal: AbortSignal.timeout(300) }).catch(() => undefined);
const done = performance.now();
process.on("exit", () => console.log(performance.now() - done));
