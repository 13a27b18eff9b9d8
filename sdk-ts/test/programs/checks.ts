/** Leaves a call, does not close its client, and says how many milliseconds it lived on. */
import { createClient } from "../../src/index.js";

const client = createClient({ endpoints: process.argv.slice(2) });
await client.getLock("a", { signal: AbortSignal.timeout(300) }).catch(() => undefined);
const done = performance.now();
process.on("exit", () => console.log(performance.now() - done));
