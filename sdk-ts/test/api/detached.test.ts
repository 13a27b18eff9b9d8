/** Detached grants, against a real server. */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";

import { type Client, HoldfastError } from "../../src/index.js";
import { connectTo, eventually, PATIENT, Server, uniqueName } from "../support/server.js";

const LONG_TTL = { ttlMs: PATIENT.ttlMs };

function hasReason(reason: string): (e: unknown) => boolean {
  return (e) => HoldfastError.is(e) && e.reason === reason;
}

describe("detached grants", () => {
  let server: Server;
  let client: Client;

  before(async () => {
    server = await Server.start();
    client = connectTo(server);
  });

  after(async () => {
    await client.close();
    await server.stop();
  });

  test("a grant outlives its client", async () => {
    const n = uniqueName();
    const first = connectTo(server);
    const options = { ttlMs: 600_000, waitMs: 5000, metadata: "m" };
    const grant = await first.acquireDetached(n, options);
    await first.close();
    assert.ok(grant.sessionId > 0n);
    assert.deepEqual(grant.claims, [{ name: n, mode: "exclusive" }]);
    assert.ok(grant.expiresInMs > 300_000 && grant.expiresInMs <= 600_000);
    const [holder] = (await client.getLock(n)).holders;
    assert.equal(holder?.grant.token, grant.token);
    assert.equal(holder?.sessionId, grant.sessionId);
    assert.equal(holder?.metadata, "m");
    assert.equal(await client.lock(n).tryAcquire(), undefined);
    assert.equal((await client.renewDetached(grant.ref)).token, grant.token);
    assert.equal(await client.releaseDetached(grant.ref), 0);
    assert.equal((await client.getLock(n)).holdersTotal, 0);
    await assert.rejects(client.releaseDetached(grant.ref), hasReason("SESSION_EXPIRED"));
  });

  test("HF-5.3: a wrong reference or namespace does not reach a grant", async (t) => {
    const a = connectTo(server, { namespace: "team-a" });
    const b = connectTo(server, { namespace: "team-b" });
    t.after(() => Promise.all([a.close(), b.close()]));
    const otherGrant = await a.acquireDetached(uniqueName(), LONG_TTL);
    const ownGrant = await a.acquireDetached(uniqueName(), LONG_TTL);
    assert.equal((await a.renewDetached(ownGrant.ref)).ref, `${ownGrant.id}-${ownGrant.sessionId}`);
    for (const [caller, ref, reason] of [
      [a, otherGrant.id as unknown as string, "INVALID_ARGUMENT"],
      [a, `1-${2n ** 63n}`, "INVALID_ARGUMENT"],
      [a, `${otherGrant.id}-${ownGrant.sessionId}`, "NOT_HOLDER"],
      [a, `${otherGrant.id}-${ownGrant.sessionId - 1n}`, "SESSION_NOT_FOUND"],
      [b, otherGrant.ref, "SESSION_NOT_FOUND"],
    ] as const) {
      await assert.rejects(caller.renewDetached(ref), hasReason(reason));
      await assert.rejects(caller.releaseDetached(ref), hasReason(reason));
    }
    await assert.rejects(a.admin.revokeGrant(String(otherGrant.id)), hasReason("INVALID_ARGUMENT"));
    await assert.rejects(a.admin.revokeGrant(`${otherGrant.id}-${ownGrant.sessionId}`), hasReason("NOT_HOLDER"));
    await assert.rejects(b.admin.revokeGrant(otherGrant.ref), hasReason("NOT_HOLDER"));
    await assert.rejects(b.admin.revokeSession(otherGrant.sessionId), hasReason("SESSION_NOT_FOUND"));
    await a.admin.revokeGrant(otherGrant.ref);
    assert.equal(await a.releaseDetached(ownGrant.ref), 0);
  });

  test("a grant uses the modes and defaults of its Lock", async () => {
    const n = uniqueName();
    const grant = await client.acquireDetached(client.lock(n, { metadata: "lock default" }).shared(), LONG_TTL);
    assert.deepEqual(grant.claims, [{ name: n, mode: "shared" }]);
    assert.equal((await client.getLock(n)).holders[0]?.metadata, "lock default");
    await client.releaseDetached(grant.ref);
  });

  test("acquires with the same nonce are deduplicated", async () => {
    const n = uniqueName();
    const nonce = `n/${n}`;
    const grant = await client.acquireDetached(n, { nonce, ...LONG_TTL });
    assert.equal((await client.acquireDetached(n, { nonce, ...LONG_TTL })).id, grant.id);
    await client.releaseDetached(grant.ref);
    await assert.rejects(client.acquireDetached(n, { nonce, ...LONG_TTL }), (e) => {
      assert.ok(HoldfastError.is(e, "NOT_HOLDER"));
      assert.equal(e.ended, "RELEASED");
      return true;
    });
  });

  test("an acquire honours its wait limit and its signal", async () => {
    const n = uniqueName();
    const h = await client.lock(n).acquire();
    await assert.rejects(client.acquireDetached(n, { waitMs: 0 }), (e) => {
      assert.ok(HoldfastError.is(e, "HELD"));
      assert.equal(e.blockers[0]?.sessionId, h.sessionId);
      return true;
    });
    await assert.rejects(client.acquireDetached(n, { waitMs: 1 }), hasReason("WAIT_LIMIT_REACHED"));
    const controller = new AbortController();
    const waits = client.acquireDetached(n, { signal: controller.signal });
    await eventually(async () => (await client.getLock(n)).waitersTotal === 1);
    controller.abort("enough");
    await assert.rejects(waits, (e) => {
      assert.ok(HoldfastError.is(e, "CANCELLED"));
      assert.equal(e.cause, "enough");
      return true;
    });
    await eventually(async () => (await client.getLock(n)).waitersTotal === 0);
    const granted = client.acquireDetached(n, LONG_TTL);
    await h.release();
    await client.releaseDetached((await granted).ref);
  });

  test("an invalid TTL is rejected", async () => {
    await assert.rejects(client.acquireDetached("a", { ttlMs: NaN }), hasReason("INVALID_ARGUMENT"));
  });
});
