/** Basic client behaviour against a real server. */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { format, inspect } from "node:util";

import { type Client, HoldfastError, LostError } from "../../src/index.js";
import { connectTo, HANG_MS, PATIENT, Server, uniqueName, waitForWaiters } from "../support/server.js";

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

function hasReason(reason: string): (e: unknown) => boolean {
  return (e) => {
    assert.ok(HoldfastError.is(e), String(e));
    assert.equal(e.reason, reason);
    return true;
  };
}

describe("acquire and release", () => {
  test("a lock can be acquired, inspected and released", async () => {
    const n = uniqueName();
    const h = await client.lock(n, { metadata: "me" }).acquire();
    assert.equal(typeof h.token, "bigint");
    assert.ok(h.token > 0n);
    assert.equal(h.grantId, h.token);
    assert.equal(h.name, n);
    assert.ok(h.held);
    assert.ok(h.remainingMs > 0 && h.remainingMs < PATIENT.ttlMs);
    h.check();
    const info = await other.getLock(n);
    assert.equal(info.holders[0]?.grant.token, h.token);
    assert.equal(info.holders[0]?.metadata, "me");
    assert.equal(info.holders[0]?.sessionId, await client.sessionId());
    assert.equal(await other.lock(n).tryAcquire(), undefined);
    await h.release();
    await h.release();
    assert.ok(!h.held);
    assert.throws(() => h.check(), hasReason("RELEASED"));
    const next = await other.lock(n).tryAcquire();
    assert.ok(next !== undefined && next.token > h.token);
    await next.release();
  });

  test("await using releases the lock", async () => {
    const n = uniqueName();
    {
      await using h = await client.lock(n).acquire();
      assert.equal(await other.lock(n).tryAcquire(), undefined);
      h.check();
    }
    await using again = await other.lock(n).tryAcquire();
    assert.ok(again !== undefined);
  });

  test("using releases the lock and propagates the function's result or error", async () => {
    const n = uniqueName();
    assert.equal(await client.lock(n).using((h) => h.name), n);
    const boom = new Error("boom");
    await assert.rejects(
      client.lock(n).using({ waitMs: 1000 }, () => Promise.reject(boom)),
      (e) => e === boom,
    );
    await using h = await other.lock(n).tryAcquire();
    assert.ok(h !== undefined);
  });

  test("release aborts the handle's signal", async () => {
    const h = await client.lock(uniqueName()).acquire();
    const { signal } = h;
    assert.ok(!signal.aborted);
    await h.release();
    assert.ok(signal.aborted);
    assert.ok(HoldfastError.is(signal.reason, "RELEASED"));
  });
});

describe("waiting", () => {
  test("a wait that reaches its limit reports its blockers", async () => {
    const n = uniqueName();
    await using h = await client.lock(n).acquire();
    await assert.rejects(other.lock(n).acquire({ waitMs: 1 }), (e) => {
      assert.ok(HoldfastError.is(e, "WAIT_LIMIT_REACHED"));
      assert.equal(e.blockers[0]?.grantId, h.grantId);
      assert.match(e.message, /is held by session \d+ \(exclusive\)/);
      return true;
    });
  });

  test("aborting the signal cancels the wait and removes it from the queue", async () => {
    const n = uniqueName();
    await using h = await client.lock(n).acquire();
    const controller = new AbortController();
    const wait = other.lock(n).acquire({ signal: controller.signal });
    await waitForWaiters(client, n, 1);
    const cause = new Error("enough");
    controller.abort(cause);
    await assert.rejects(wait, (e) => {
      assert.ok(HoldfastError.is(e, "CANCELLED"));
      return e.cause === cause;
    });
    await waitForWaiters(client, n, 0);
    await assert.rejects(other.lock(n).acquire({ signal: controller.signal }), hasReason("CANCELLED"));
    assert.ok(h.held);
  });
});

describe("modes", () => {
  test("readers share a lock and writers exclude them, across upgrade and downgrade", async () => {
    const n = uniqueName();
    const a = await client.lock(n).shared().acquire();
    const b = await other.lock(n).shared().acquire();
    assert.equal(await client.lock(n).tryAcquire(), undefined);
    await a.release();
    await b.upgrade();
    assert.ok(b.token > b.grantId);
    assert.deepEqual(b.claims, [{ name: n, mode: "exclusive" }]);
    assert.equal(await client.lock(n).shared().tryAcquire(), undefined);
    await b.downgrade();
    await using c = await client.lock(n).shared().tryAcquire();
    assert.ok(c !== undefined);
    await b.release();
  });
});

describe("conversions", () => {
  test("a queued upgrade proceeds after the previous one is cancelled", async () => {
    const n = uniqueName();
    const h = await client.lock(n).shared().acquire();
    const reader = await other.lock(n).shared().acquire();
    const controller = new AbortController();
    const first = h.upgrade({ signal: controller.signal });
    await waitForWaiters(client, n, 1);
    const second = h.upgrade({ waitMs: HANG_MS });
    controller.abort();
    await assert.rejects(first, (e) => HoldfastError.is(e, "CANCELLED"));
    await waitForWaiters(client, n, 1);
    await reader.release();
    await second;
    assert.equal(h.claims[0]?.mode, "exclusive");
    await h.release();
  });
});

describe("owners", () => {
  test("an acquire by the same owner re-enters the lock locally", async () => {
    const n = uniqueName();
    await using handle = await client.lock(n).acquire();
    await handle.within(() => handle.owner.lock(n).using(async (again) => {
      assert.equal(again.token, handle.token);
      assert.equal((await client.getLock(n)).holders[0]?.grant.depth, 1);
    }));
    assert.ok(handle.held);
  });

  test("an acquire re-enters only with the handle's owner", async () => {
    const n = uniqueName();
    await using h = await client.lock(n).acquire();
    assert.equal(await client.lock(n).tryAcquire(), undefined);
    await using again = await client.lock(n).acquire({ owner: h.owner });
    assert.equal(again.token, h.token);
  });

  test("an explicit owner is reentrant and belongs to one client", async () => {
    const n = uniqueName();
    const owner = client.owner();
    await using first = await owner.lock(n).acquire();
    await using second = await owner.lock(n).acquire();
    assert.equal(first.token, second.token);
    await assert.rejects(other.lock(n).acquire({ owner }), hasReason("INVALID_ARGUMENT"));
  });
});

test("a revocation delivers the operator's reason", async () => {
  const h = await client.lock(uniqueName()).acquire();
  const lost = new Promise<LostError>((resolve) => {
    h.addEventListener("lost", (e) => resolve(e.error));
  });
  await other.admin.revokeGrant(h.ref, "maintenance");
  const e = await lost;
  assert.equal(e.lostReason, "revoked");
  assert.equal(e.detail, "maintenance");
  assert.equal(h.lost, e);
  await h.release();
});

describe("errors", () => {
  test("invalid names and options are rejected", async () => {
    await assert.rejects(client.lock("a//b").acquire(), (e) => {
      assert.ok(HoldfastError.is(e, "INVALID_NAME"));
      assert.match(e.message, /escapeSegment/);
      assert.ok(!e.field.includes("operations"), e.field);
      return true;
    });
    await assert.rejects(client.lock(uniqueName()).acquire({ priority: 200 }), hasReason("INVALID_ARGUMENT"));
    await assert.rejects(client.lock(uniqueName()).acquire({ priority: 0.5 }), hasReason("INVALID_ARGUMENT"));
    await assert.rejects(client.lock(uniqueName()).acquire({ waitMs: NaN }), hasReason("INVALID_ARGUMENT"));
    await assert.rejects(client.lockAll([]).acquire(), hasReason("INVALID_ARGUMENT"));
  });

  test("a wait limit above 24 h is rejected instead of clamped", async () => {
    const day = 24 * 3_600_000;
    await (await client.lock(uniqueName()).acquire({ waitMs: day })).release();
    const longer = client.lock(uniqueName()).acquire({ waitMs: day + 1 });
    await assert.rejects(longer, (e) => HoldfastError.is(e, "INVALID_ARGUMENT") && e.field !== "");
  });

  test("an invalid operation does not fail the rest of its batch", async () => {
    const results = await Promise.allSettled([
      client.lock(uniqueName()).acquire(),
      client.lock("bad//name").acquire(),
      client.lock(uniqueName()).acquire(),
    ]);
    assert.deepEqual(
      results.map((r) => r.status),
      ["fulfilled", "rejected", "fulfilled"],
    );
    for (const r of results) if (r.status === "fulfilled") await r.value.release();
  });

  test("close with the release option releases locks and fails pending and later acquires", async () => {
    const closed = connectTo(server);
    const n = uniqueName();
    const h = await closed.lock(n).acquire();
    const wait = closed.lock(n).acquire();
    const rejected = assert.rejects(wait, hasReason("CLOSED"));
    await waitForWaiters(client, n, 1);
    await closed.close({ release: true });
    await rejected;
    assert.equal(h.lostReason, "closed");
    await h.release();
    await assert.rejects(closed.lock(n).acquire(), hasReason("CLOSED"));
    await closed.close();
    await using next = await client.lock(n).tryAcquire();
    assert.ok(next !== undefined);
  });
});

test("errors, handles and clients can be logged and serialized, and never show the auth token", async () => {
  await using secret = connectTo(server, { authToken: "s3cret" });
  await using handle = await secret.lock(uniqueName()).acquire();
  const held = (await secret.lock(handle.name).acquire({ waitMs: 0 }).catch((e: unknown) => e)) as HoldfastError;
  const lost = new LostError("a", 2n ** 60n, "revoked", "");
  const locks = [secret.lock("a", { parent: handle }), handle.owner.lock("a"), secret.election("a"), secret.declare(["a"])];
  for (const value of [secret, secret.admin, handle, handle.owner, held, lost, ...locks]) {
    const texts = [JSON.stringify(value), inspect(value, { depth: null }), format("%o", value), inspect(Object.entries(value))];
    for (const text of texts) assert.doesNotMatch(text, /s3cret|credentials/);
  }
  const json = (value: unknown) => JSON.parse(JSON.stringify(value)) as Record<string, unknown>;
  assert.deepEqual(json(handle), { claims: handle.claims, token: `${handle.token}`, ref: handle.ref, state: "held" });
  assert.equal(inspect(handle), String(handle));
  assert.deepEqual([json(lost)["token"], json(lost)["lostReason"]], ["1152921504606846976", "revoked"]);
  assert.deepEqual([json(held)["reason"], json(held)["message"]], ["HELD", held.message]);
  assert.match(JSON.stringify(held), new RegExp(`"grantId":"${handle.grantId}"`));
  assert.equal(structuredClone(held).message, held.message);
  assert.equal(structuredClone(held.toJSON())["reason"], "HELD");
});
