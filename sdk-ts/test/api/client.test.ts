/** Basic client behaviour against a real server. */
import assert from "node:assert/strict";
import * as http from "node:http";
import * as http2 from "node:http2";
import * as net from "node:net";
import { pipeline } from "node:stream";
import { after, before, describe, test } from "node:test";
import { format, inspect } from "node:util";

import { type Client, createClient, HoldfastError, LostError } from "../../src/index.js";
import * as web from "../../src/web.js";
import { Server, uniqueName, waitForWaiters } from "../support/server.js";

let server: Server;
let client: Client;
let other: Client;

before(async () => {
  server = await Server.start();
  client = createClient({ endpoints: server.url });
  other = createClient({ endpoints: server.url });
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
    assert.ok(h.remainingMs > 20_000 && h.remainingMs < 30_000);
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
  test("waiters are granted the lock with increasing tokens", async () => {
    const n = uniqueName();
    const first = await client.lock(n).acquire();
    const tokens: bigint[] = [];
    const waits: Promise<void>[] = [];
    for (let i = 0; i < 5; i++) {
      waits.push(other.lock(n).using((h) => void tokens.push(h.token)));
      await waitForWaiters(client, n, i + 1);
    }
    await first.release();
    await Promise.all(waits);
    assert.deepEqual(
      tokens,
      [...tokens].sort((a, b) => (a < b ? -1 : 1)),
    );
    assert.equal(new Set(tokens).size, 5);
  });

  test("a wait that reaches its limit reports its blockers", async () => {
    const n = uniqueName();
    await using h = await client.lock(n).acquire();
    const startedAt = performance.now();
    await assert.rejects(other.lock(n).acquire({ waitMs: 300 }), (e) => {
      assert.ok(HoldfastError.is(e, "WAIT_LIMIT_REACHED"));
      assert.equal(e.blockers[0]?.grantId, h.grantId);
      assert.match(e.message, /is held by session \d+ \(exclusive\)/);
      return true;
    });
    assert.ok(performance.now() - startedAt >= 300);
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

  test("a grant that races with a cancellation is released", async () => {
    const n = uniqueName();
    for (let i = 0; i < 20; i++) {
      const controller = new AbortController();
      const wait = other.lock(n).acquire({ signal: controller.signal });
      setTimeout(() => controller.abort(), i / 4);
      await wait.then(
        (h) => h.release(),
        (e: unknown) => assert.ok(HoldfastError.is(e, "CANCELLED")),
      );
    }
    await using h = await client.lock(n).acquire({ waitMs: 10_000 });
    assert.ok(h.held);
  });

  test("a waiter with higher priority is served first", async () => {
    const n = uniqueName();
    const first = await client.lock(n).acquire();
    const order: string[] = [];
    const low = other.lock(n).using(() => void order.push("low"));
    await waitForWaiters(client, n, 1);
    const high = other.lock(n).using({ priority: 5 }, () => void order.push("high"));
    await waitForWaiters(client, n, 2);
    await first.release();
    await Promise.all([low, high]);
    assert.deepEqual(order, ["high", "low"]);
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

  test("drop releases one name of a lockAll and keeps the other", async () => {
    const [n, m] = [uniqueName(), uniqueName()];
    const h = await client.lockAll([n, client.lock(m).shared()]).acquire();
    assert.deepEqual(h.claims.map((c) => c.mode).sort(), ["exclusive", "shared"]);
    assert.equal(await other.lock(n).tryAcquire(), undefined);
    await h.drop(n);
    await using free = await other.lock(n).tryAcquire();
    assert.ok(free !== undefined);
    assert.equal(await other.lock(m).tryAcquire(), undefined);
    await h.release();
  });

  test("a lock covers its descendants", async () => {
    const n = uniqueName();
    await using h = await client.lock(n).acquire();
    assert.equal(await other.lock(`${n}/below`).tryAcquire(), undefined);
    await using sibling = await other.lock(`${n}x`).tryAcquire();
    assert.ok(sibling !== undefined && h.held);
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
    const second = h.upgrade({ waitMs: 20_000 });
    controller.abort();
    await assert.rejects(first, (e) => HoldfastError.is(e, "CANCELLED"));
    await waitForWaiters(client, n, 1);
    await reader.release();
    await second;
    assert.equal(h.claims[0]?.mode, "exclusive");
    await h.release();
  });

  test("an upgrade that reaches its wait limit keeps the old mode", async () => {
    const n = uniqueName();
    await using h = await client.lock(n).shared().acquire();
    await using reader = await other.lock(n).shared().acquire();
    await assert.rejects(h.upgrade({ waitMs: 100 }), (e) => HoldfastError.is(e, "WAIT_LIMIT_REACHED"));
    assert.ok(h.held && reader.held);
    assert.equal(h.claims[0]?.mode, "shared");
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

// These tests mostly sleep, so they run concurrently.
describe("leases", { concurrency: true }, () => {
  test("an expired lease is reported as lost", async () => {
    const n = uniqueName();
    const h = await client.lock(n).acquire({ leaseMs: 300 });
    const { signal } = h;
    const lost = new Promise<string>((resolve) => {
      h.addEventListener("lost", (e) => resolve(e.reason));
    });
    assert.equal(await lost, "expired");
    assert.ok(signal.aborted && signal.reason instanceof LostError);
    assert.throws(() => h.check(), LostError);
    assert.equal(h.remainingMs, 0);
    await h.release();
    await using next = await other.lock(n).acquire({ waitMs: 10_000 });
    assert.ok(next.token > h.token);
  });

  test("renew extends a lease", async () => {
    const h = await client.lock(uniqueName()).acquire({ leaseMs: 2000 });
    const end = performance.now() + 4000;
    while (performance.now() < end) {
      await h.renew();
      await new Promise((resolve) => setTimeout(resolve, 200));
    }
    h.check();
    await h.release();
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

  test("the session is renewed automatically beyond its TTL", async () => {
    await using shortTtlClient = createClient({ endpoints: server.url, ttlMs: 2000 });
    const h = await shortTtlClient.lock(uniqueName()).acquire();
    await new Promise((resolve) => setTimeout(resolve, 7000));
    h.check();
    assert.equal((await client.getLock(h.name)).holders[0]?.grant.token, h.token);
    await h.release();
  });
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

  test("calls to an unreachable server fail with UNAVAILABLE", async () => {
    await using unreachable = createClient({ endpoints: "127.0.0.1:9", callTimeoutMs: 500 });
    await assert.rejects(unreachable.lock("x").acquire(), (e) => {
      assert.ok(HoldfastError.is(e, "UNAVAILABLE", "CIRCUIT_OPEN") && e.unavailable);
      assert.ok(e.cause !== undefined);
      return true;
    });
    await assert.rejects(unreachable.getLock("x"), hasReason("UNAVAILABLE"));
  });

  test("close with the release option releases locks and fails pending and later acquires", async () => {
    const closed = createClient({ endpoints: server.url });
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

  test("an empty list of endpoints is rejected", () => {
    assert.throws(() => createClient({ endpoints: [] }), hasReason("INVALID_ARGUMENT"));
  });
});

test("an idle client has one connection, and batches and reads open their own", async (t) => {
  const prefaces: string[] = []; // the first three bytes of each connection
  const batchAnswered = Promise.withResolvers<Buffer>();
  const proxy = net.createServer((from) => {
    const to = net.connect(Number(new URL(server.url).port), "127.0.0.1");
    from.once("data", (first) => {
      const preface = first.toString("latin1", 0, 3);
      prefaces.push(preface);
      if (preface === "POS") to.once("data", batchAnswered.resolve);
    });
    pipeline(from, to, from, () => undefined);
  });
  await new Promise<void>((resolve) => proxy.listen(0, "127.0.0.1", resolve));
  t.after(() => proxy.close());
  const { port } = proxy.address() as net.AddressInfo;
  await using proxied = createClient({ endpoints: `127.0.0.1:${port}`, followLeader: false });
  await proxied.sessionId();
  assert.deepEqual(prefaces, ["PRI"]); // HTTP/2

  const n = uniqueName();
  const held = await client.lock(n).acquire();
  const wait = proxied.lock(n).acquire();
  await batchAnswered.promise; // a grant that overtook this response would put the release in a second batch
  await held.release();
  await (await wait).release(); // the grant arrives as an event on the first connection
  assert.deepEqual(prefaces, ["PRI", "POS"]);

  await Promise.all(Array.from({ length: 100 }, () => proxied.lock(uniqueName()).using(() => undefined)));
  const batches = prefaces.slice(1);
  assert.ok(batches.length <= 2 && batches.every((preface) => preface === "POS"), prefaces.join());
  await proxied.getLock(n);
  assert.deepEqual(prefaces.slice(1 + batches.length), ["PRI"]);
});

test("HF-11.34: both clients send every call through a path prefix", async (t) => {
  const paths: string[] = [];
  const forward = (
    req: http.IncomingMessage | http2.Http2ServerRequest,
    res: http.ServerResponse | http2.Http2ServerResponse,
  ): void => {
    paths.push(req.url!);
    const headers = { "content-type": req.headers["content-type"]!, "connect-protocol-version": "1" };
    const upstream = http.request(server.url + req.url!.replace(/^\/a\/b/, ""), { method: "POST", headers }, (reply) => {
      res.statusCode = reply.statusCode!;
      res.setHeader("content-type", reply.headers["content-type"]!);
      pipeline(reply, res, () => undefined);
    });
    pipeline(req, upstream, () => undefined);
  };
  const backends = [http.createServer(forward), http2.createServer(forward)];
  const port = (s: net.Server): number => (s.address() as net.AddressInfo).port;
  const proxy = net.createServer((from) => {
    from.once("data", (first) => {
      const to = net.connect(port(backends[Number(first.toString("latin1", 0, 3) === "PRI")]!), "127.0.0.1");
      to.write(first);
      pipeline(from, to, from, () => undefined);
    });
  });
  for (const s of [proxy, ...backends]) {
    await new Promise<void>((resolve) => s.unref().listen(0, "127.0.0.1", resolve));
    t.after(() => s.close());
  }
  for (const create of [createClient, web.createClient]) {
    const prefixed = create({ endpoints: `127.0.0.1:${port(proxy)}/a/b/`, followLeader: false });
    await prefixed.lock(uniqueName()).using((h) => prefixed.getLock(h.name));
    await prefixed.close();
    const seen = paths.splice(0);
    assert.deepEqual(seen.filter((path) => !path.startsWith("/a/b/holdfast.v1.")), []);
    for (const method of ["OpenSession", "Execute", "GetLock", "CloseSession"]) {
      assert.ok(seen.some((path) => path.endsWith(`/${method}`)), method);
    }
  }
});

test("errors, handles and clients can be logged and serialized, and never show the auth token", async () => {
  await using secret = createClient({ endpoints: server.url, authToken: "s3cret" });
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
