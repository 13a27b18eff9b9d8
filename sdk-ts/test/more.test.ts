/** Deadlocks, conversions, elections, reads and admin calls against a real server. */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";

import { createClient as createRpcClient } from "@connectrpc/connect";

import { LockEventKind, LockService } from "../src/gen/holdfast/v1/lock_pb.js";
import { type Client, createClient, HoldfastError, type LockEvent } from "../src/index.js";
import { nodePlatform } from "../src/node.js";
import { eventually, uniqueName, Server } from "./server.js";

let server: Server;
let client: Client;
let other: Client;

before(async () => {
  server = await Server.start();
  client = createClient({ endpoints: server.url, metadata: "first client" });
  other = createClient({ endpoints: server.url });
});

after(async () => {
  await client.close();
  await other.close();
  await server.stop();
});

async function waitForWaiters(lock: string, n: number): Promise<void> {
  await eventually(async () => (await client.getLock(lock)).waitersTotal === n);
}

describe("run", () => {
  test("releases its locks when the function returns or throws", async () => {
    const [n, m] = [uniqueName(), uniqueName()];
    await client.run(async (owner) => {
      const first = await client.lock(n).acquire();
      const second = await owner.lock(n).acquire();
      assert.equal(first.token, second.token);
      await client.lock(m).acquire();
    });
    for (const lock of [n, m]) assert.equal((await client.getLock(lock)).holdersTotal, 0);
    const boom = new Error("boom");
    await assert.rejects(
      client.run(async (owner) => {
        await owner.lock(n).acquire();
        throw boom;
      }),
      (e) => e === boom,
    );
    assert.equal((await client.getLock(n)).holdersTotal, 0);
  });

  test("HF-11.7: releases the locks of a deadlock victim and retries it", async () => {
    const [n, m] = [uniqueName(), uniqueName()];
    let attempts = 0;
    const lockInOrder = (a: string, b: string) => async (): Promise<void> => {
      attempts++;
      await client.lock(a).acquire();
      if (attempts <= 2) await eventually(() => attempts === 2);
      await client.lock(b).acquire();
    };
    await Promise.all([client.run(lockInOrder(n, m)), client.run(lockInOrder(m, n))]);
    assert.ok(attempts >= 3);
    const [deadlock] = await client.admin.deadlocks(1);
    assert.ok(deadlock?.victim !== undefined && deadlock.cycle.length === 2);
  });

  test("a deadlock victim outside run receives the cycle", async () => {
    const n = uniqueName();
    const [a, b] = [await client.lock(n).shared().acquire(), await other.lock(n).shared().acquire()];
    const first = a.upgrade().then(
      () => "upgraded",
      (e: unknown) => e,
    );
    await waitForWaiters(n, 1);
    const second = await b.upgrade().then(
      () => undefined,
      (e: unknown) => e,
    );
    assert.ok(HoldfastError.is(second, "DEADLOCK_VICTIM"));
    assert.equal(second.cycle.length, 2);
    assert.match(second.message, /waits for/);
    b.check(); // the victim keeps its shared lock
    await b.release();
    assert.equal(await first, "upgraded");
    await a.release();
  });

  test("release-owner ends the victim's other grants", async () => {
    const [n, m] = [uniqueName(), uniqueName()];
    const victim = client.owner();
    const h = await victim.lock(n).acquire();
    const rival = other.owner();
    const held = await rival.lock(m).acquire();
    const wait = rival.lock(n).acquire();
    await waitForWaiters(n, 1);
    await assert.rejects(victim.lock(m).acquire({ onDeadlock: "release-owner" }), (e) =>
      HoldfastError.is(e, "DEADLOCK_VICTIM"),
    );
    await (await wait).release();
    await held.release();
    await eventually(() => h.lost !== undefined);
    assert.equal(h.lostReason, "victim");
  });

  test("HF-11.2: losing an enclosing lock aborts inner signals and fails inner acquires", async () => {
    const [n, m] = [uniqueName(), uniqueName()];
    const outer = await client.lock(n).acquire();
    await outer.within(async () => {
      const inner = await client.lock(m).acquire();
      const ended = new Promise((resolve) => inner.signal.addEventListener("abort", resolve));
      await other.admin.revokeGrant(outer.ref);
      await ended;
      assert.equal(inner.signal.reason, outer.lost);
      inner.check(); // the inner lock is still held
      await assert.rejects(client.lock(uniqueName()).acquire(), (e) => e === outer.lost);
      await inner.release();
    });
    await assert.rejects(
      client.lock(n).using(async (h) => {
        await other.admin.revokeGrant(h.ref);
        await eventually(() => h.lost !== undefined);
      }),
      (e) => HoldfastError.is(e, "LOST"),
    );
  });
});

describe("conversions", () => {
  test("a queued upgrade proceeds after the previous one is cancelled", async () => {
    const n = uniqueName();
    const h = await client.lock(n).shared().acquire();
    const reader = await other.lock(n).shared().acquire();
    const controller = new AbortController();
    const first = h.upgrade({ signal: controller.signal });
    await waitForWaiters(n, 1);
    const second = h.upgrade({ waitMs: 20_000 });
    controller.abort();
    await assert.rejects(first, (e) => HoldfastError.is(e, "CANCELLED"));
    await waitForWaiters(n, 1);
    await reader.release();
    await second;
    assert.equal(h.claims[0]?.mode, "exclusive");
    await h.release();
  });

  test("an upgrade that reaches its wait limit keeps the old mode", async () => {
    const n = uniqueName();
    await using h = await client.lock(n).shared().acquire();
    await using reader = await other.lock(n).shared().acquire();
    await assert.rejects(h.upgrade({ waitMs: 100 }), (e) =>
      HoldfastError.is(e, "WAIT_LIMIT_REACHED"),
    );
    assert.ok(h.held && reader.held);
    assert.equal(h.claims[0]?.mode, "shared");
  });
});

describe("elections", () => {
  test("an observer sees successive leaders", async () => {
    const n = uniqueName();
    const election = client.election(n);
    assert.equal(await election.leader(), undefined);
    const seen: string[] = [];
    const observed = (async () => {
      for await (const leader of other.election(n).observe()) {
        seen.push(leader.value);
        if (leader.value === "b") return leader;
      }
      return undefined;
    })();
    const a = await election.campaign("a");
    await eventually(() => seen.includes("a"));
    assert.equal((await other.election(n).leader())?.token, a.token);
    const next = other.election(n).campaign("b");
    await waitForWaiters(n, 1);
    await election.resign();
    const b = await next;
    assert.equal((await observed)?.token, b.token);
    await b.release();
  });
});

describe("looking", () => {
  test("listLocks and listSessions return all pages", async () => {
    const n = uniqueName();
    const handles = await Promise.all(
      Array.from({ length: 7 }, (_, i) => client.lock(`${n}/${i}`).acquire()),
    );
    const listed: string[] = [];
    for await (const lock of client.listLocks(n, { pageSize: 3 })) listed.push(lock.name);
    assert.deepEqual(listed, [n, ...handles.map((h) => h.name)]); // the parent has an intention lock
    const sessions: string[] = [];
    for await (const s of client.listSessions({ stale: true })) sessions.push(s.metadata);
    assert.ok(sessions.includes("first client"));
    await Promise.all(handles.map((h) => h.release()));
  });

  test("explainLock and explainRequest report the blocker", async () => {
    const n = uniqueName();
    await using h = await client.lock(n).acquire();
    const wait = other.lock(n).acquire();
    await waitForWaiters(n, 1);
    const cause = await client.explainLock(n);
    assert.ok(cause.waiting);
    assert.equal(cause.steps[0]?.blocker.grantId, h.grantId);
    assert.equal(cause.steps[0].sessionMetadata, "first client");
    const { requestId, sessionId } = cause.waiter!;
    const same = await client.explainRequest(sessionId, requestId, { stale: true });
    assert.equal(same.steps[0]?.blocker.kind, "holder");
    await h.release();
    await (await wait).release();
  });

  test("a watch delivers every event and resumes from a cursor", async () => {
    const n = uniqueName();
    const events: LockEvent[] = [];
    const watched = (async () => {
      for await (const e of client.watch(n)) {
        events.push(e);
        if (e.kind === "RELEASED") return;
      }
    })();
    await eventually(() => events.length > 0);
    assert.equal(events[0]?.kind, "PROGRESS");
    const h = await other.lock(n).acquire();
    await h.release();
    await watched;
    const kinds = events.map((e) => e.kind).filter((kind) => kind !== "PROGRESS");
    assert.deepEqual(kinds, ["GRANTED", "RELEASED"]);
    const granted = events.find((e) => e.kind === "GRANTED")!;
    assert.equal(granted.token, h.token);
    for await (const e of client.watch(n, { cursor: granted.cursor })) {
      if (e.kind === "PROGRESS") continue;
      assert.equal(e.kind, "RELEASED");
      break;
    }
  });

  test("a watch ends when its signal is aborted or the client closes", async () => {
    const controller = new AbortController();
    const first = client.watch(uniqueName(), { signal: controller.signal });
    await first.next();
    const next = first.next();
    controller.abort();
    await assert.rejects(next, (e) => HoldfastError.is(e, "CANCELLED"));
    const closing = createClient({ endpoints: server.url });
    const second = closing.watch(uniqueName());
    await second.next();
    const last = second.next();
    await closing.close();
    await assert.rejects(last, (e) => HoldfastError.is(e, "CLOSED"));
  });
});

test("redial does not interrupt a stream in flight", async () => {
  const pool = nodePlatform().connect(server.url);
  const prefix = uniqueName();
  const watch = createRpcClient(LockService, pool.transport("data")).watchLocks({ prefix });
  const events = watch[Symbol.asyncIterator]();
  assert.equal((await events.next()).done, false); // the stream is open
  pool.redial("data");
  await (await client.lock(prefix).acquire()).release();
  for (const kind of [LockEventKind.GRANTED, LockEventKind.RELEASED]) {
    const { value } = (await events.next()) as IteratorResult<{ kind: LockEventKind }, undefined>;
    assert.equal(value?.kind, kind);
  }
  pool.close();
  await assert.rejects(events.next());
});

describe("operators", () => {
  test("status reports the cluster from any node or a specific one", async () => {
    const status = await client.admin.status();
    assert.ok(status.healthy);
    assert.equal(status.members[0]?.role, "leader");
    assert.equal((await client.admin.status(server.url)).nodeId, status.nodeId);
  });

  test("revokeSession ends grants and waits, and the next acquire opens a new session", async () => {
    const victim = createClient({ endpoints: server.url });
    const n = uniqueName();
    const h = await victim.lock(n).acquire();
    const wait = victim.lock(n).acquire();
    const rejected = assert.rejects(wait, (e) => HoldfastError.is(e, "SESSION_EXPIRED", "REVOKED"));
    await waitForWaiters(n, 1);
    const before = await victim.sessionId();
    await client.admin.revokeSession(before, "maintenance");
    await rejected;
    await eventually(() => h.lost !== undefined);
    assert.equal(h.lost?.lostReason, "revoked");
    await using again = await victim.lock(n).acquire({ waitMs: 10_000 });
    assert.ok(again.held && again.sessionId !== before);
    await victim.close();
  });
});

test("HF-11.6: 500 pending waits do not delay renewals", async () => {
  const n = uniqueName();
  await using holder = await client.lock(n).acquire();
  const waiter = createClient({ endpoints: server.url, ttlMs: 6000 }); // leaves each renewal about 800 ms
  const controller = new AbortController();
  const waits = Array.from({ length: 500 }, () => waiter.lock(n).acquire({ signal: controller.signal }));
  const settled = Promise.allSettled(waits);
  await waitForWaiters(n, 500);
  await using h = await waiter.lock(uniqueName()).acquire();
  let atRiskEvents = 0;
  h.addEventListener("atrisk", () => atRiskEvents++);
  await new Promise((resolve) => setTimeout(resolve, 12_000));
  h.check();
  assert.equal(atRiskEvents, 0);
  controller.abort();
  assert.ok((await settled).every((result) => result.status === "rejected"));
  await waitForWaiters(n, 0);
  assert.ok(holder.held);
  await waiter.close();
});
