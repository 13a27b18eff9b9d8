/** HF-32.14: local re-entry of cached locks. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { after, before, test, type TestContext } from "node:test";

import type { Lock } from "../../src/index.js";
import { CacheFixture } from "../support/cache_fixture.js";
import { Server, uniqueName, waitForWaiters } from "../support/server.js";

let server: Server;
before(async () => (server = await Server.start()));
after(() => server.stop());

function setUp(t: TestContext): { f: CacheFixture; lock: Lock } {
  const f = new CacheFixture(t, server.url);
  return { f, lock: f.client.reentrantLock(f.name, { cached: true }) };
}

test("a reentrant lock enters its cached grant without a request", async (t) => {
  const { f, lock } = setUp(t);
  const outer = await lock.acquire();
  const [grantId, marks] = await outer.within(() => lock.using(() => lock.using(async (h) => [h.grantId, await f.marks()])));
  await outer.release();
  assert.deepEqual([grantId, marks, await f.cycle(lock), f.hits], [outer.grantId, [true], outer.grantId, 3]);
});

test("another lock, key or mode does not enter locally", async (t) => {
  const { f, lock } = setUp(t);
  await lock.using(() => assert.rejects(f.lock.acquire(), { reason: "SELF_DEADLOCK" }));
  await lock.using(() => lock.using({ metadata: "other" }, () => undefined));
  await lock.shared().using(() => f.cycle(lock.shared()));
  assert.equal(f.hits, 0);
});

test("a task waits at the server for a sibling's inner use", async (t) => {
  const { f, lock } = setUp(t);
  const outer = await lock.acquire();
  const inner = await outer.within(() => lock.acquire());
  const sibling = outer.within(() => lock.acquire());
  await waitForWaiters(f.reader, f.name, 1);
  assert.equal(await inner.within(() => lock.using((handle) => handle.token)), outer.token);
  await inner.release();
  await (await sibling).release();
  await outer.release();
  assert.deepEqual([inner.grantId, await f.marks(), f.hits], [outer.grantId, [], 1]);
});

test("an inner use that ends during its registration leaves no grant", async (t) => {
  const { f, lock } = setUp(t);
  await lock.using(() => Promise.all([lock.using(() => new Promise(setImmediate)), f.cycle(lock)]));
  await f.untilFree();
  assert.equal(f.hits, 1);
});

test("an inner use keeps the grant after the outer one has ended", async (t) => {
  const { f, lock } = setUp(t);
  const outer = await lock.acquire();
  const inner = await outer.within(() => lock.acquire());
  await outer.release();
  await inner.downgrade();
  assert.equal(await lock.shared().tryAcquire(), undefined);
  await inner.release();
  assert.deepEqual(await f.marks(), []);
});

test("an inner use that waits for the event loop does not enter a later use", async (t) => {
  const { f, lock } = setUp(t);
  const outer = await lock.acquire();
  let entered = false;
  const later = lock.acquire().finally(() => (entered = true));
  f.now += 5; // the time slice is used up
  const pending = lock.acquire({ parent: outer });
  await outer.release();
  const inner = await pending;
  await f.read();
  assert.equal(entered, false);
  await inner.release();
  assert.equal((await later).grantId, outer.grantId);
});

test("a conversion in an inner use registers it", async (t) => {
  const { f, lock } = setUp(t);
  const converted = await f.client.lock(uniqueName()).shared().acquire();
  const holders = await lock.using(() => lock.using(() => converted.upgrade().then(() => f.read())));
  assert.deepEqual([holders.holdersTotal, await f.marks()], [2, []]);
});

test("the loss of a registration ends all uses, and releases the cached grant", async (t) => {
  const { f, lock } = setUp(t);
  const outer = await lock.acquire();
  const inner = await outer.within(() => lock.acquire());
  await inner.within(() => f.cycle(f.client.lock(uniqueName())));
  const registration = (await f.read()).holders.find((holder) => holder.grant.id !== outer.grantId)!;
  const lost = Promise.all([once(outer, "lost"), once(inner, "lost")]);
  await f.other.admin.revokeGrant(`${registration.grant.id}-${registration.sessionId}`);
  await lost;
  await f.untilFree();
});
