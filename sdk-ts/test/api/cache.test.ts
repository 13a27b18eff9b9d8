/** HF-32.8 to HF-32.13: reuse, retirement and the local queue of cached locks. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { after, before, test } from "node:test";

import type { AcquireOptions } from "../../src/index.js";
import { CacheFixture } from "../support/cache_fixture.js";
import { eventually, Server, uniqueName, waitForWaiters } from "../support/server.js";

let server: Server;
before(async () => (server = await Server.start()));
after(() => server.stop());

test("a released grant is reused with its token until 1 s after its request", async (t) => {
  const f = new CacheFixture(t, server.url);
  const first = await f.lock.acquire();
  await first.release();
  assert.deepEqual(await f.marks(), [true]);
  f.now = 999;
  const second = await f.client.lock(f.name).acquire({ cached: true });
  assert.deepEqual([second.token, second.ref, f.hits, first.held], [first.token, first.ref, 1, false]);
  await second.release();
  f.now = 1000;
  assert.ok((await f.cycle()) > first.grantId);
  assert.deepEqual([await f.marks(), f.hits, f.recalls], [[true], 1, 0]);
});

test("at its deadline, an idle grant is released, and one in use is confirmed", async (t) => {
  const f = new CacheFixture(t, server.url);
  const idle = uniqueName();
  await f.cycle(f.client.lock(idle, { cached: true }));
  const handle = await f.lock.acquire();
  f.now = 1000;
  await f.untilFree(idle);
  await eventually(async () => (await f.marks())[0] === false);
  await handle.release();
  assert.deepEqual(await f.marks(), []);
});

test("an acquire that asks for more than a bare grant is ordinary", async (t) => {
  const f = new CacheFixture(t, server.url);
  const { client } = f;
  const cases: AcquireOptions[] = [
    { cached: false },
    { priority: 1 },
    { leaseMs: 60_000 },
    { maxHoldMs: 60_000 },
    { lockDelayMs: 1000 },
    { notifyContention: true },
    { owner: client.owner() },
    { declaration: client.declare([f.lock]) },
  ];
  for (const options of cases) {
    assert.deepEqual(await f.lock.using(options, () => f.marks()), [false], Object.keys(options)[0]);
  }
  assert.deepEqual(await client.lock(uniqueName()).using(() => f.lock.using(() => f.marks())), [false]);
  assert.deepEqual(await client.semaphore(f.name, { permits: 2, cached: true }).using(() => f.marks()), [false]);
  assert.deepEqual(await client.election(f.name, { cached: true }).lead("", () => f.marks()), [false]);
  await client.run(async () => (await f.lock.acquire()).release());
  assert.deepEqual([await f.marks(), f.hits], [[], 0]);
});

test("an idle grant serves no request that the server would treat differently", async (t) => {
  const f = new CacheFixture(t, server.url);
  const idle = await f.cycle();
  await assert.rejects(f.lock.acquire({ waitMs: -1 }), { reason: "INVALID_ARGUMENT" });
  await assert.rejects(f.lock.acquire({ signal: AbortSignal.abort() }), { reason: "CANCELLED" });
  assert.ok((await f.lock.using({ metadata: "other" }, (handle) => handle.grantId)) > idle);
  await f.cycle(f.lock.shared());
  await f.cycle(f.client.lock(`${f.name}/child`, { cached: true }));
  assert.equal(f.hits, 0);
});

test("concurrent readers cache a grant each", async (t) => {
  const f = new CacheFixture(t, server.url);
  const read = async (): Promise<Set<bigint>> => {
    const handles = await Promise.all([f.lock.shared().acquire(), f.lock.shared().acquire()]);
    for (const handle of handles) await handle.release();
    return new Set(handles.map((handle) => handle.grantId));
  };
  const grants = await read();
  assert.deepEqual([grants.size, await read(), f.hits], [2, grants, 2]);
});

test("a waiter or try-acquire recalls an idle grant, and the key then cools off", async (t) => {
  const f = new CacheFixture(t, server.url);
  await f.cycle();
  await f.cycle(f.other.lock(f.name));
  assert.deepEqual(await f.lock.using(() => f.marks()), [false]);
  f.now = 100;
  await f.cycle();
  assert.deepEqual(await f.marks(), [true]);
  assert.ok((await f.other.lock(f.name).tryAcquire())?.held);
  assert.equal(f.recalls, 2);
});

test("a recalled use is confirmed, and does not signal the contention", async (t) => {
  const f = new CacheFixture(t, server.url);
  const handle = await f.lock.acquire();
  assert.equal(await f.other.lock(f.name).tryAcquire(), undefined);
  await assert.rejects(f.other.lock(f.name).acquire({ waitMs: 1 }), { reason: "WAIT_LIMIT_REACHED" });
  assert.deepEqual([handle.releaseRequest, await f.marks(), f.recalls], [undefined, [false], 1]);
  const requested = once(handle, "releaserequested");
  await f.other.admin.requestRelease(handle.ref, "maintenance");
  await requested;
  assert.equal(handle.releaseRequest?.cause, "operator");
  await handle.release();
  assert.deepEqual(await f.marks(), []);
});

test("a try-upgrade recalls an idle reader", async (t) => {
  const f = new CacheFixture(t, server.url);
  await f.cycle(f.lock.shared());
  const reader = await f.other.lock(f.name).shared().acquire();
  await reader.upgrade({ waitMs: 0 });
  assert.deepEqual([reader.claims[0]?.mode, f.recalls], ["exclusive", 1]);
});

test("a released handle does not follow its grant", async (t) => {
  const f = new CacheFixture(t, server.url);
  const old = await f.lock.shared().acquire();
  const before = { ...old.toJSON(), state: "released" };
  await old.release();
  const current = await f.lock.shared().acquire();
  await old.release();
  await assert.rejects(old.renew(), { reason: "RELEASED" });
  await assert.rejects(old.upgrade(), { reason: "RELEASED" });
  await current.upgrade();
  for (const options of [{ parent: old }, { owner: old.owner }]) {
    assert.equal(await f.client.lock(f.name).tryAcquire(options), undefined);
  }
  const lost = once(current, "lost");
  await f.other.admin.requestRelease(current.ref);
  await f.other.admin.revokeGrant(current.ref);
  await lost;
  assert.deepEqual([old.toJSON(), old.lost, old.releaseRequest, f.hits], [before, undefined, undefined, 1]);
});

test("renewing, converting or listing a use retires its grant", async (t) => {
  const f = new CacheFixture(t, server.url);
  const converted = await f.client.lock(uniqueName()).shared().acquire();
  await f.lock.using((handle) => handle.renew());
  assert.deepEqual(await f.marks(), []);
  await f.lock.using((handle) => handle.downgrade());
  assert.deepEqual(await f.marks(), []);
  await f.lock.using(() => f.cycle(f.client.lock(uniqueName())));
  assert.deepEqual(await f.marks(), []);
  await f.lock.using(() => converted.upgrade());
  assert.deepEqual([await f.marks(), f.hits], [[], 0]);
});

test("an acquire that a use has left behind ignores the loss of a later use", async (t) => {
  const f = new CacheFixture(t, server.url);
  const use = await f.lock.acquire();
  const pending = f.client.lock(uniqueName()).acquire({ parent: use });
  await use.release();
  const [child, later] = await Promise.all([pending, f.lock.acquire()]);
  const lost = once(later, "lost");
  await f.other.admin.revokeGrant(later.ref);
  await lost;
  assert.equal(child.signal.aborted, false);
});

test("the owner of a use enters that use", async (t) => {
  const f = new CacheFixture(t, server.url);
  await f.cycle();
  const handle = await f.lock.acquire();
  const entered = await handle.owner.lock(f.name).acquire();
  assert.equal(entered.token, handle.token);
  await handle.release();
  assert.equal(await f.lock.tryAcquire(), undefined);
  await entered.release();
  assert.deepEqual(await f.marks(), []);
});

test("a cached grant cannot be used through its reference", async (t) => {
  const f = new CacheFixture(t, server.url);
  const { ref } = await f.lock.acquire();
  for (const client of [f.client, f.other]) {
    await assert.rejects(client.under(ref, () => assert.fail("the function ran")), { reason: "INVALID_ARGUMENT" });
    await assert.rejects(client.renewDetached(ref), { reason: "INVALID_ARGUMENT" });
    await assert.rejects(client.releaseDetached(ref), { reason: "INVALID_ARGUMENT" });
  }
});

test("the loss of an idle grant is not counted, and ends its reuse", async (t) => {
  const f = new CacheFixture(t, server.url);
  const witness = await f.client.lock(uniqueName()).acquire();
  const lost = once(witness, "lost");
  const revoked = await f.lock.using((handle) => handle);
  await f.other.admin.revokeGrant(revoked.ref);
  await f.other.admin.revokeGrant(witness.ref);
  await lost; // events arrive in order
  assert.ok((await f.cycle()) > revoked.grantId);
  assert.deepEqual([f.losses, f.hits], [1, 0]);
});

test("a client keeps the 256 idle grants that it has used last", async (t) => {
  const f = new CacheFixture(t, server.url);
  const locks = Array.from({ length: 257 }, (_, i) => f.client.lock(`${f.name}/${i}`, { cached: true }));
  const handles = await Promise.all(locks.map((lock) => lock.acquire()));
  for (const handle of handles.slice(0, 256)) await handle.release();
  await f.cycle(locks[0]);
  await handles[256]!.release();
  await f.untilFree(`${f.name}/1`);
  assert.equal((await f.read()).holdersTotal, 256);
});

test("local callers take the grant in order, without queueing at the server", async (t) => {
  const f = new CacheFixture(t, server.url);
  const first = await f.lock.acquire();
  const order: number[] = [];
  const controller = new AbortController();
  const cancelled = f.lock.acquire({ signal: controller.signal });
  const waiters = [0, 1, 2].map((i) => f.lock.using(() => void order.push(i)));
  assert.deepEqual([(await f.read()).waitersTotal, order], [0, []]);
  controller.abort();
  await assert.rejects(cancelled, { reason: "CANCELLED" });
  await first.release();
  await Promise.all([...waiters, f.lock.using(() => void order.push(3))]);
  assert.deepEqual([order, f.hits], [[0, 1, 2, 3], 4]);
});

test("after a retirement, only the first waiter asks the server", async (t) => {
  const f = new CacheFixture(t, server.url);
  const first = await f.lock.acquire();
  const waiters = [f.cycle(), f.cycle(), f.cycle()];
  await first.renew();
  await first.release();
  assert.deepEqual([new Set(await Promise.all(waiters)).size, f.hits, f.recalls], [1, 2, 0]);
});

test("a local waiter goes to the server at its wait limit, or after 1 s", async (t) => {
  const f = new CacheFixture(t, server.url);
  const holder = await f.lock.acquire();
  const [unlimited, limited] = [f.cycle(), f.lock.acquire({ waitMs: 50 })];
  f.now = 50;
  await assert.rejects(limited, { reason: "WAIT_LIMIT_REACHED" });
  assert.equal((await f.read()).waitersTotal, 0);
  f.now = 1000;
  await waitForWaiters(f.reader, f.name, 1);
  await holder.release();
  assert.ok((await unlimited) > holder.grantId);
});

test("a remote waiter precedes the local ones after a recall", async (t) => {
  const f = new CacheFixture(t, server.url);
  const holder = await f.lock.acquire();
  const local = [f.cycle(), f.cycle()];
  const remote = f.cycle(f.other.lock(f.name));
  await eventually(() => f.recalls === 1);
  await holder.release();
  const grants = await Promise.all([remote, ...local]);
  assert.deepEqual([grants, f.hits], [[...new Set(grants)].sort((a, b) => Number(a - b)), 0]);
});

test("local waiters fail with their session", async (t) => {
  const f = new CacheFixture(t, server.url);
  const holder = await f.lock.acquire();
  const waiter = assert.rejects(f.lock.acquire(), { reason: "SESSION_EXPIRED" });
  await f.other.admin.revokeSession(holder.sessionId);
  await waiter;
  assert.notEqual((await f.lock.acquire()).sessionId, holder.sessionId);
});

test("a close releases idle grants and fails local waiters at once, and waits for uses", async (t) => {
  const f = new CacheFixture(t, server.url);
  const idle = f.client.lock(uniqueName(), { cached: true });
  await f.cycle(idle);
  const holder = await f.lock.acquire();
  const waiter = f.lock.acquire();
  const closed = f.client.close({ timeoutMs: Infinity });
  await assert.rejects(waiter, { reason: "CLOSED" });
  await assert.rejects(idle.acquire(), { reason: "CLOSED" });
  await f.untilFree(idle.claims[0]!.name);
  holder.check();
  await holder.release();
  await closed;
  assert.deepEqual(await f.marks(), []);
});

test("a deadlock through a reused grant is detected", async (t) => {
  const f = new CacheFixture(t, server.url);
  const second = uniqueName();
  await f.cycle();
  const [ours, theirs] = [await f.lock.acquire(), await f.other.lock(second).acquire()];
  const results = await Promise.allSettled([
    ours.within(() => f.cycle(f.client.lock(second))).finally(() => ours.release()),
    theirs.within(() => f.cycle(f.other.lock(f.name))).finally(() => theirs.release()),
  ]);
  const reasons = results.flatMap((r) => (r.status === "rejected" ? [(r.reason as { reason: string }).reason] : []));
  assert.deepEqual([reasons, f.hits], [["DEADLOCK_VICTIM"], 1]);
});
