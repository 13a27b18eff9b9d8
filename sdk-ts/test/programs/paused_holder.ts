/** Holds a lock and checks it in a loop, while the parent pauses this process for longer than the TTL. */
import { createClient, LostError } from "../../src/index.js";

const [endpoints, name] = process.argv.slice(2);
// The TTL must be long enough to acquire the lock on a busy machine.
await using client = createClient({ endpoints: endpoints!, ttlMs: 5000 });
const handle = await client.lock(name!).acquire();
process.send!("holding");

let lost: LostError | undefined;
while (lost === undefined) {
  // Spin so that SIGSTOP most likely arrives here, and the check runs before any timer.
  const startedAt = performance.now();
  while (performance.now() - startedAt < 20);
  try {
    handle.check();
  } catch (e) {
    if (!(e instanceof LostError)) throw e;
    lost = e;
  }
  await new Promise((resolve) => setImmediate(resolve));
}
process.send!(`LOST ${lost.lostReason}`);
process.disconnect!();
