/** HF-11.47 and HF-11.48: work under the grant of another process, and lost parents. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { after, before, test } from "node:test";
import { aborted } from "node:util";

import { createClient as createRpcClient } from "@connectrpc/connect";
import { createConnectTransport } from "@connectrpc/connect-web";

import { LockService } from "../../src/gen/holdfast/v1/lock_pb.js";
import { type Client, type Handle, LostError } from "../../src/index.js";
import { BorrowedSession } from "../../src/session/borrowed.js";
import { connectTo, PATIENT, Server, uniqueName, waitForWaiters } from "../support/server.js";

let server: Server;
let client: Client;
let other: Client;

before(async () => {
  server = await Server.start();
  client = connectTo(server);
  other = connectTo(server);
});

after(async () => {
  await client.close({ release: true });
  await other.close({ release: true });
  await server.stop();
});

/** Acquires a detached grant that outlasts any test. */
async function detached(): Promise<{ name: string; ref: string; token: bigint }> {
  const name = uniqueName();
  return { name, ...(await other.acquireDetached(name, { ttlMs: PATIENT.ttlMs })) };
}

test("the grant is not released", async () => {
  const { name, ref, token } = await detached();
  const grant = await client.under(`${ref}\n`, async (borrowed) => {
    await assert.rejects((borrowed as Handle).release(), { reason: "INVALID_ARGUMENT" });
    return borrowed;
  });
  assert.deepEqual([grant.ref, grant.token, grant.claims], [ref, token, [{ name, mode: "exclusive" }]]);
  assert.throws(() => grant.check(), { reason: "RELEASED" });
  assert.equal(await other.releaseDetached(` ${ref}\r\n`), 0);
});

test("the function is a block of the grant", async () => {
  const { name, ref, token } = await detached();
  await client.under(ref, async (grant) => {
    assert.equal(await client.reentrantLock(name).using((inner) => inner.token), token);
    assert.ok(await client.reentrantLock(`${name}/step`).using((inner) => inner.token > token));
    assert.equal(await client.lock(name).using({ parent: grant }, (inner) => inner.token), token);
    assert.equal(await grant.owner.lock(name).using((inner) => inner.token), token);
    await assert.rejects(client.lock(name).acquire(), { reason: "SELF_DEADLOCK" });
  });
  assert.equal(await client.reentrantLock(name).tryAcquire(), undefined);
});

test("renewing a nested lock leaves the lease of the grant to under", async (t) => {
  t.mock.method(BorrowedSession.prototype, "start", () => undefined); // under then renews only at its start and end
  const name = uniqueName();
  const { id, ref } = await other.acquireDetached(name, { ttlMs: PATIENT.ttlMs, leaseMs: 600_000 });
  const locks = createRpcClient(LockService, createConnectTransport({ baseUrl: server.url }));
  const leaseDeadline = async (): Promise<bigint> =>
    (await locks.getLock({ name })).lock!.holders.find(({ grant }) => grant?.id === id)!.grant!.deadlines!.leaseMs;
  const [before, after] = await client.under(ref, () =>
    client.reentrantLock(name).using(async (inner) => {
      const deadline = await leaseDeadline();
      await server.advance(1000);
      await inner.renew();
      return [deadline, await leaseDeadline()] as const;
    }),
  );
  assert.equal(after, before);
  const final = await leaseDeadline();
  assert.ok(final >= before + 1000n, `under moved the lease from ${before} to ${final}`);
});

test("the function is not called if the grant has ended", async () => {
  const { name, ref } = await detached();
  await other.releaseDetached(ref);
  await assert.rejects(client.under(ref, () => assert.fail("called")), LostError);
  assert.equal((await other.getLock(name)).holdersTotal, 0);
  await assert.rejects(client.under("42", () => assert.fail("called")), { reason: "INVALID_ARGUMENT", field: "ref" });
});

test("a revocation just before the function returns fails the call, but does not mask its error", async () => {
  await assert.rejects(client.under((await detached()).ref, ({ ref }) => other.admin.revokeGrant(ref)), { lostReason: "revoked" });
  const failing = client.under((await detached()).ref, async ({ ref }) => {
    await other.admin.revokeGrant(ref);
    throw new RangeError("own");
  });
  await assert.rejects(failing, RangeError);
});

test("the loss says that another process released the grant", async () => {
  await assert.rejects(client.under((await detached()).ref, ({ ref }) => other.releaseDetached(ref)), { message: /released/ });
});

test("a renewal reveals a loss to the function and to the locks that share its token", async (t) => {
  const start = t.mock.method(BorrowedSession.prototype, "start", () => undefined);
  const { name, ref } = await detached();
  const work = client.under(ref, async (grant) => {
    const inner = await client.reentrantLock(name).acquire();
    await other.admin.revokeGrant(ref);
    await Promise.all([aborted(grant.signal, grant), (start.mock.calls[0]!.this as BorrowedSession).renew(Infinity)]);
    assert.equal(inner.lostReason, "revoked");
  });
  await assert.rejects(work, { lostReason: "revoked" });
});

test("a nested acquire fails if the grant has ended unnoticed", async () => {
  const { name, ref } = await detached();
  const work = client.under(ref, async (grant) => {
    await other.releaseDetached(ref);
    await assert.rejects(client.reentrantLock(name).acquire(), LostError);
    assert.ok(grant.signal.aborted);
  });
  await assert.rejects(work, LostError);
  assert.equal((await other.getLock(name)).holdersTotal, 0);
});

test("a nested acquire fails if the grant ends while it waits", async (t) => {
  t.mock.method(BorrowedSession.prototype, "start", () => undefined); // no renewal reveals the loss
  const [{ ref }, busy] = [await detached(), await detached()];
  const waiting = assert.rejects(client.under(ref, (parent) => client.lock(busy.name).acquire({ parent })), LostError);
  await waitForWaiters(other, busy.name, 1);
  await other.releaseDetached(ref);
  await waiting;
});

test("a local parent fails an acquire if it was lost, but not if it was only released", async () => {
  const lock = client.lock(uniqueName());
  const released = await lock.using((handle) => handle);
  const lost = await lock.acquire({ parent: released });
  await Promise.all([once(lost, "lost"), other.admin.revokeGrant(lost.ref)]);
  await assert.rejects(lock.acquire({ parent: lost }), LostError);
  await lost.release();
  await assert.rejects(lock.acquire({ parent: lost }), LostError);
});

test("a signal reaches the function, and a lazy result is refused", async () => {
  const { ref } = await detached();
  const stop = new AbortController();
  const work = client.under(ref, { signal: stop.signal }, (grant) => {
    stop.abort();
    grant.signal.throwIfAborted();
  });
  await assert.rejects(work, { reason: "CANCELLED" });
  await assert.rejects(client.under(ref, () => [1].values()), { reason: "INVALID_ARGUMENT", field: "fn" });
});

test("a close waits for the function, and then reports the grant as lost", async () => {
  const { ref } = await detached();
  for (const [timeoutMs, expected] of [[Infinity, "finished"], [0, "closed"]] as const) {
    const own = connectTo(server);
    const started = new AbortController();
    const work = own.under(ref, async (grant) => {
      started.abort();
      await (timeoutMs === 0 ? aborted(grant.signal, grant) : other.getLock("round-trip"));
      return "finished";
    });
    const outcome = work.catch((e: unknown) => (e as LostError).lostReason);
    await aborted(started.signal, started);
    await own.close({ timeoutMs });
    assert.equal(await outcome, expected);
  }
  assert.equal(await other.releaseDetached(ref), 0);
});
