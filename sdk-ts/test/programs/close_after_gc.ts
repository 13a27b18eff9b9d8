/** Closes a web client with an open watch after a garbage collection. Requires --expose-gc. */
import { setTimeout } from "node:timers/promises";

import { createClient, type HoldfastError } from "../../src/web.js";

const client = createClient({ endpoints: process.argv[2]!, ttlMs: 600_000, callTimeoutMs: 600_000 });
const events = client.watch("collected");
await events.next();
const next = events.next().then(
  () => "watch is still open", // resolved by the next heartbeat
  (e: unknown) => (e as HoldfastError).reason,
);
for (let i = 0; i < 3; i++) {
  await setTimeout(10);
  gc!();
}
await client.close();
console.log(await next);
