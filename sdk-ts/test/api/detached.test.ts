/** Detached grants, against a real server and a scripted one. */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";

import { create } from "@bufbuild/protobuf";
import { Code, ConnectError, createRouterTransport } from "@connectrpc/connect";

import { Client } from "../../src/api/client.js";
import { Core } from "../../src/api/core.js";
import { resolveConfig } from "../../src/api/options.js";
import { ErrorReason, ErrorSchema } from "../../src/gen/holdfast/v1/errors_pb.js";
import {
  type AcquireRequest,
  type AcquireResponse,
  AcquireResponseSchema,
  LockService,
  type ReleaseRequest,
} from "../../src/gen/holdfast/v1/lock_pb.js";
import { Outcome } from "../../src/gen/holdfast/v1/types_pb.js";
import { createClient, HoldfastError } from "../../src/index.js";
import { durationFromProto } from "../../src/protoconv.js";
import { eventually, Server, uniqueName } from "../support/server.js";
import { CLUSTER } from "../support/session_fixture.js";

function hasReason(reason: string): (e: unknown) => boolean {
  return (e) => HoldfastError.is(e) && e.reason === reason;
}

describe("detached grants", () => {
  let server: Server;
  let client: Client;

  before(async () => {
    server = await Server.start();
    client = createClient({ endpoints: server.url });
  });

  after(async () => {
    await client.close();
    await server.stop();
  });

  test("a grant outlives its client", async () => {
    const n = uniqueName();
    const first = createClient({ endpoints: server.url });
    const options = { ttlMs: 60_000, waitMs: 5000, metadata: "m" };
    const grant = await first.acquireDetached(n, options);
    await first.close();
    assert.ok(grant.sessionId > 0n);
    assert.deepEqual(grant.claims, [{ name: n, mode: "exclusive" }]);
    assert.ok(grant.expiresInMs > 30_000 && grant.expiresInMs <= 60_000);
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
    const a = createClient({ endpoints: server.url, namespace: "team-a" });
    const b = createClient({ endpoints: server.url, namespace: "team-b" });
    t.after(() => Promise.all([a.close(), b.close()]));
    const otherGrant = await a.acquireDetached(uniqueName());
    const ownGrant = await a.acquireDetached(uniqueName());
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
    const grant = await client.acquireDetached(client.lock(n, { metadata: "lock default" }).shared());
    assert.deepEqual(grant.claims, [{ name: n, mode: "shared" }]);
    assert.equal((await client.getLock(n)).holders[0]?.metadata, "lock default");
    await client.releaseDetached(grant.ref);
  });

  test("acquires with the same nonce are deduplicated", async () => {
    const n = uniqueName();
    const nonce = `n/${n}`;
    const grant = await client.acquireDetached(n, { nonce });
    assert.equal((await client.acquireDetached(n, { nonce })).id, grant.id);
    await client.releaseDetached(grant.ref);
    await assert.rejects(client.acquireDetached(n, { nonce }), (e) => {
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
    await assert.rejects(client.acquireDetached(n, { waitMs: 100 }), hasReason("WAIT_LIMIT_REACHED"));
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
    const granted = client.acquireDetached(n);
    await h.release();
    await client.releaseDetached((await granted).ref);
  });

  test("an invalid TTL is rejected", async () => {
    await assert.rejects(client.acquireDetached("a", { ttlMs: NaN }), hasReason("INVALID_ARGUMENT"));
  });
});

/** A fake node that returns scripted responses, and a client connected to it. */
class ScriptedNode {
  readonly acquires: AcquireRequest[] = [];
  readonly releases: ReleaseRequest[] = [];
  readonly client: Client;

  constructor(private readonly responses: (() => AcquireResponse)[] = []) {
    const transport = createRouterTransport(({ service }) => {
      service(LockService, {
        acquire: (request) => {
          this.acquires.push(request);
          return this.responses.shift()!();
        },
        release: (request) => {
          this.releases.push(request);
          if (this.releases.length === 1) throw new ConnectError("reset", Code.Unavailable);
          const value = create(ErrorSchema, { reason: ErrorReason.NOT_HOLDER, message: "no" });
          throw new ConnectError("no", Code.FailedPrecondition, undefined, [{ desc: ErrorSchema, value }]);
        },
      });
    });
    const pool = {
      transport: () => transport,
      connected: () => Promise.resolve(),
      redial: () => undefined,
      close: () => undefined,
    };
    this.client = new Client(
      new Core(resolveConfig({ endpoints: "http://one:1" }), {
        clock: () => performance.now(),
        defer: (fn) => void setImmediate(fn),
        connect: () => pool,
        createContext: () => ({ get: () => undefined, run: (_, fn) => fn() }),
      }),
    );
  }
}

function outcome(kind: Outcome): () => AcquireResponse {
  const grant = { id: 5n, token: 5n, depth: 1 };
  return () => create(AcquireResponseSchema, { outcome: kind, grant, sessionId: 9n, cluster: CLUSTER });
}

const connectionReset = (): AcquireResponse => {
  throw new ConnectError("reset", Code.Unavailable);
};

const rateLimited = (): AcquireResponse => {
  const value = create(ErrorSchema, { reason: ErrorReason.RATE_LIMITED, retryAfter: { nanos: 20e6 } });
  throw new ConnectError("no", Code.ResourceExhausted, undefined, [{ desc: ErrorSchema, value }]);
};

describe("HF-11.18: a detached acquire that is rate limited", () => {
  for (const { name, options, first, waitMs } of [
    { name: "is resent with the rest of its wait limit", options: { waitMs: 10 }, first: rateLimited, waitMs: 1 },
    { name: "remains a try-acquire", options: { waitMs: 0 }, first: rateLimited, waitMs: 0 },
    { name: "is unchanged with the caller's nonce", options: { waitMs: 10, nonce: "n" }, first: rateLimited, waitMs: 10 },
    { name: "is unchanged if it may have been applied", options: { waitMs: 10 }, first: connectionReset, waitMs: 10 },
  ]) {
    test(name, async () => {
      const node = new ScriptedNode([first, rateLimited, outcome(Outcome.GRANTED)]);
      await node.client.acquireDetached("a", options);
      assert.equal(durationFromProto(node.acquires[2]!.wait), waitMs);
      await node.client.close();
    });
  }
});

describe("detached grants after a connection failure", () => {
  test("HF-4.12: a cancelled wait is resubmitted with its remaining wait limit", async () => {
    const node = new ScriptedNode([connectionReset, outcome(Outcome.CANCELLED), outcome(Outcome.GRANTED)]);
    const grant = await node.client.acquireDetached("a", { waitMs: 60_000 });
    assert.deepEqual([grant.id, grant.sessionId], [5n, 9n]);
    const [first, retry, requeued] = node.acquires;
    assert.notEqual(first!.nonce, "");
    assert.equal(retry!.nonce, first!.nonce);
    assert.notEqual(requeued!.nonce, "");
    assert.notEqual(requeued!.nonce, first!.nonce);
    assert.equal(first!.wait!.seconds, 60n);
    assert.ok(requeued!.wait!.seconds >= 50n && requeued!.wait!.seconds < 60n);
    await node.client.close();
  });

  test("an unlimited wait is resubmitted after the server's maximum wait", async () => {
    const limitReached = outcome(Outcome.WAIT_LIMIT_REACHED);
    const node = new ScriptedNode([limitReached, outcome(Outcome.SUSPENDED), outcome(Outcome.GRANTED)]);
    await node.client.acquireDetached("a");
    assert.equal(node.acquires.length, 3);
    await node.client.close();
  });

  test("HF-11.29: an interrupted wait with no time left is not contention", async () => {
    const node = new ScriptedNode([outcome(Outcome.CANCELLED)]);
    const waits = node.client.acquireDetached("a", { waitMs: 0 });
    await assert.rejects(waits, hasReason("UNAVAILABLE"));
    await node.client.close();
  });

  test("a wait with a caller-supplied nonce is not resubmitted", async () => {
    const node = new ScriptedNode([outcome(Outcome.CANCELLED)]);
    await assert.rejects(node.client.acquireDetached("a", { nonce: "n-1" }), hasReason("CANCELLED"));
    assert.equal(node.acquires.length, 1);
    assert.equal(node.acquires[0]!.nonce, "n-1");
    await node.client.close();
  });

  test("HF-7.1: a retried release reuses its request ID and succeeds if the grant has ended", async () => {
    const node = new ScriptedNode();
    assert.equal(await node.client.releaseDetached("5-9"), 0);
    const [first, retry] = node.releases;
    assert.equal(first!.requestId, retry!.requestId);
    assert.ok(first!.requestId > 2n ** 32n && first!.requestId < 2n ** 62n);
    await assert.rejects(node.client.releaseDetached("5-9"), hasReason("NOT_HOLDER"));
    await node.client.close();
  });
});
