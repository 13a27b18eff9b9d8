/** Installs the fake timers of Jest, Vitest and Sinon before it loads the SDK, and prints how a short wait ended. */
import { install } from "@sinonjs/fake-timers";

// Node's own sockets need `nextTick`.
const clock = install({ toNotFake: ["nextTick"] });
const { createClient, HoldfastError } = await import("../../src/index.js");

const client = createClient({ endpoints: process.argv[2]!, ttlMs: 600_000, callTimeoutMs: 600_000 });
await client.lock("a").using(async (handle) => {
  clock.tick(3_600_000);
  const outcome: unknown = await client.lock("a").acquire({ background: true, waitMs: 50 }).catch((e: unknown) => e);
  handle.check();
  console.log(HoldfastError.is(outcome) ? outcome.reason : outcome);
});
await client.close();
