/** HF-32.15: the repetition of a request that meets cached grants, and sessions that may no longer reuse one. */
import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";

import { Outcome } from "../../src/gen/holdfast/v1/types_pb.js";
import { ClientFixture } from "../support/client_fixture.js";
import { granted } from "../support/session_fixture.js";
import { elapsed, until } from "../support/virtual_time.js";

function setUp(t: TestContext): ClientFixture {
  const f = new ClientFixture();
  t.after(() => f.client.close({ release: true }));
  return f;
}

test("a try-acquire is repeated for 2 s if the holder does not answer the recall", async (t) => {
  const f = setUp(t);
  f.overrides.set("acquire a", ["acquire", { outcome: Outcome.SUSPENDED, recalling: true }]);
  const ms = await elapsed(() => assert.rejects(f.client.lock("a").tryAcquire(), { reason: "SUSPENDED" }));
  // The delays are 5, 10, 20 and 40 ms, and then 80 ms.
  assert.deepEqual([ms, f.requests.length], [75 + 25 * 80, 1 + 4 + 25]);
});

test("cancellation ends the repetitions", async (t) => {
  const f = setUp(t);
  f.overrides.set("acquire a", ["acquire", { outcome: Outcome.SUSPENDED, recalling: true }]);
  const controller = new AbortController();
  const result = assert.rejects(f.acquire("a", { waitMs: 0, signal: controller.signal }), { reason: "CANCELLED" });
  await until(() => f.requests.length >= 2);
  controller.abort();
  await result;
});

test("a request that is suspended for another cause is not repeated", async (t) => {
  const f = setUp(t);
  f.overrides.set("acquire a", ["acquire", { outcome: Outcome.SUSPENDED }]);
  await assert.rejects(f.client.lock("a").tryAcquire(), { reason: "SUSPENDED" });
  assert.deepEqual(f.requests, ["acquire a"]);
});

test("a session whose renewal is overdue reuses no grant", async (t) => {
  const f = setUp(t);
  await f.client.sessionId();
  f.now = 1000;
  const marked = granted(100n);
  marked.grant!.cached = true;
  f.overrides.set("acquire a", ["acquire", marked]);
  const cycle = (): Promise<bigint> => f.client.lock("a", { cached: true }).using((handle) => handle.grantId);
  await cycle();
  f.overrides.clear();
  const session = await f.core.session();
  f.now = 1499;
  assert.equal(await cycle(), 100n);
  session.renewedAt = -1;
  assert.notEqual(await cycle(), 100n);
});
