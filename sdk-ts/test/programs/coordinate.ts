/** Uses each coordination helper once, and exits without closing its client. The argument is the endpoint. */
import { createClient } from "../../src/index.js";

const client = createClient({ endpoints: process.argv[2]!, ttlMs: 600_000, callTimeoutMs: 600_000 });
const name = `coordinate/${process.pid}`;
console.log(await client.pool(`${name}/pool`, ["red"]).using((item) => item));
console.log(await client.election(`${name}/boss`).lead("a", () => "leading"));
const { ref } = await client.acquireDetached(`${name}/deploy`, { ttlMs: 600_000 });
console.log(await client.under(ref, () => client.reentrantLock(`${name}/deploy`).using(() => "entered")));
const stop = new AbortController();
await client.group(`${name}/group`, 1).run({ signal: stop.signal }, (partition) => {
  console.log(`owning ${partition}`);
  stop.abort();
});
