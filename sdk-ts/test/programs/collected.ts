/** Closes a client for browsers that watches, after garbage was collected. Needs --expose-gc. */
import { setTimeout } from "node:timers/promises";

import { createClient, type HoldfastError } from "../../src/web.js";

const client = createClient({ endpoints: process.argv[2]! });
const events = client.watch("collected");
await events.next();
const next = events.next().then(
  () => "it went on", // with the next sign of life
  (e: unknown) => (e as HoldfastError).reason,
);
for (let i = 0; i < 3; i++) {
  await setTimeout(10);
  gc!();
}
await client.close();
console.log(await next);
