/** Detached grants, against a real server and a scripted one. */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";

import { create } from "@bufbuild/protobuf";
import { Code, ConnectError, createRouterTransport } from "@connectrpc/connect";

import { Client } from "../src/client.js";
import { Core } from "../src/core.js";
import { ErrorReason, ErrorSchema } from "../src/gen/holdfast/v1/errors_pb.js";
import {
  type AcquireRequest,
  type AcquireResponse,
  AcquireResponseSchema,
  LockService,
  type ReleaseRequest,
} from "../src/gen/holdfast/v1/lock_pb.js";
import { Outcome } from "../src/gen/holdfast/v1/types_pb.js";
import { createClient, HoldfastError } from "../src/index.js";
import { configOf } from "../src/options.js";
import { CLUSTER } from "./fakes.js";
import { eventually, name, Server } from "./server.js";

function refuses(reason: string): (e: unknown) => boolean {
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
    const n = name();
    const first = createClient({ endpoints: server.url });
    const options = { ttlMs: 60_000, waitMs: 5000, metadata: "m" };
    const d = await first.acquireDetached(n, options);
    await first.close();
    assert.ok(d.sessionId > 0n);
    assert.deepEqual(d.claims, [{ name: n, mode: "exclusive" }]);
    assert.ok(d.expiresInMs > 30_000 && d.expiresInMs <= 60_000);
    const [holder] = (await client.getLock(n)).holders;
    assert.equal(holder?.grant.token, d.token);
    assert.equal(holder?.sessionId, d.sessionId);
    assert.equal(holder?.metadata, "m");
    assert.equal(await client.lock(n).tryAcquire(), undefined);
    assert.equal((await client.renewDetached(d.ref)).token, d.token);
    assert.equal(await client.releaseDetached(d.ref), 0);
    assert.equal((await client.getLock(n)).holdersTotal, 0);
    await assert.rejects(client.releaseDetached(d.ref), refuses("SESSION_EXPIRED"));
  });

  test("HF-5.3: a wrong reference or namespace does not reach a grant", async (t) => {
    const a = createClient({ endpoints: server.url, namespace: "team-a" });
    const b = createClient({ endpoints: server.url, namespace: "team-b" });
    t.after(() => Promise.all([a.close(), b.close()]));
    const theirs = await a.acquireDetached(name());
    const mine = await a.acquireDetached(name());
    assert.equal((await a.renewDetached(mine.ref)).ref, `${mine.id}-${mine.sessionId}`);
    for (const [caller, ref, reason] of [
      [a, theirs.id as unknown as string, "INVALID_ARGUMENT"],
      [a, `1-${2n ** 63n}`, "INVALID_ARGUMENT"],
      [a, `${theirs.id}-${mine.sessionId}`, "NOT_HOLDER"],
      [a, `${theirs.id}-${mine.sessionId - 1n}`, "SESSION_NOT_FOUND"],
      [b, theirs.ref, "SESSION_NOT_FOUND"],
    ] as const) {
      await assert.rejects(caller.renewDetached(ref), refuses(reason));
      await assert.rejects(caller.releaseDetached(ref), refuses(reason));
    }
    await assert.rejects(a.admin.revokeGrant(String(theirs.id)), refuses("INVALID_ARGUMENT"));
    await assert.rejects(a.admin.revokeGrant(`${theirs.id}-${mine.sessionId}`), refuses("NOT_HOLDER"));
    await assert.rejects(b.admin.revokeGrant(theirs.ref), refuses("NOT_HOLDER"));
    await assert.rejects(b.admin.revokeSession(theirs.sessionId), refuses("SESSION_NOT_FOUND"));
    await a.admin.revokeGrant(theirs.ref);
    assert.equal(await a.releaseDetached(mine.ref), 0);
  });

  test("a grant uses the modes and defaults of its Lock", async () => {
    const n = name();
    const d = await client.acquireDetached(client.lock(n, { metadata: "lock default" }).shared());
    assert.deepEqual(d.claims, [{ name: n, mode: "shared" }]);
    assert.equal((await client.getLock(n)).holders[0]?.metadata, "lock default");
    await client.releaseDetached(d.ref);
  });

  test("acquires with the same nonce are deduplicated", async () => {
    const n = name();
    const nonce = `n/${n}`;
    const d = await client.acquireDetached(n, { nonce });
    assert.equal((await client.acquireDetached(n, { nonce })).id, d.id);
    await client.releaseDetached(d.ref);
    await assert.rejects(client.acquireDetached(n, { nonce }), (e) => {
      assert.ok(HoldfastError.is(e, "NOT_HOLDER"));
      assert.equal(e.ended, "RELEASED");
      return true;
    });
  });

  test("an acquire honours its wait limit and its signal", async () => {
    const n = name();
    const h = await client.lock(n).acquire();
    await assert.rejects(client.acquireDetached(n, { waitMs: 0 }), (e) => {
      assert.ok(HoldfastError.is(e, "HELD"));
      assert.equal(e.blockers[0]?.sessionId, h.sessionId);
      return true;
    });
    await assert.rejects(
      client.acquireDetached(n, { waitMs: 100 }),
      refuses("WAIT_LIMIT_REACHED"),
    );
    const cut = new AbortController();
    const waits = client.acquireDetached(n, { signal: cut.signal });
    await eventually(async () => (await client.getLock(n)).waitersTotal === 1);
    cut.abort("enough");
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
    await assert.rejects(client.acquireDetached("a", { ttlMs: NaN }), refuses("INVALID_ARGUMENT"));
  });
});

/** A fake node that returns scripted responses, and a client connected to it. */
class Scripted {
  readonly acquires: AcquireRequest[] = [];
  readonly releases: ReleaseRequest[] = [];
  readonly client: Client;

  constructor(private readonly answers: (() => AcquireResponse)[] = []) {
    const transport = createRouterTransport(({ service }) => {
      service(LockService, {
        acquire: (request) => {
          this.acquires.push(request);
          return this.answers.shift()!();
        },
        release: (request) => {
          this.releases.push(request);
          if (this.releases.length === 1) throw new ConnectError("reset", Code.Unavailable);
          const value = create(ErrorSchema, { reason: ErrorReason.NOT_HOLDER, message: "no" });
          throw new ConnectError("no", Code.FailedPrecondition, undefined, [
            { desc: ErrorSchema, value },
          ]);
        },
      });
    });
    const wire = {
      transport: () => transport,
      connected: () => Promise.resolve(),
      redial: () => undefined,
      close: () => undefined,
    };
    this.client = new Client(
      new Core(configOf({ endpoints: "http://one:1" }), {
        clock: () => performance.now(),
        soon: (fn) => void setImmediate(fn),
        connect: () => wire,
        ambient: () => ({ get: () => undefined, run: (_, fn) => fn() }),
      }),
    );
  }
}

function outcome(kind: Outcome): () => AcquireResponse {
  const grant = { id: 5n, token: 5n, depth: 1 };
  return () =>
    create(AcquireResponseSchema, { outcome: kind, grant, sessionId: 9n, cluster: CLUSTER });
}

const drop = (): AcquireResponse => {
  throw new ConnectError("reset", Code.Unavailable);
};

describe("detached grants after a connection failure", () => {
  test("HF-4.12: a cancelled wait is resubmitted with its remaining wait limit", async () => {
    const node = new Scripted([drop, outcome(Outcome.CANCELLED), outcome(Outcome.GRANTED)]);
    const d = await node.client.acquireDetached("a", { waitMs: 60_000 });
    assert.deepEqual([d.id, d.sessionId], [5n, 9n]);
    const [first, retry, anew] = node.acquires;
    assert.notEqual(first!.nonce, "");
    assert.equal(retry!.nonce, first!.nonce);
    assert.notEqual(anew!.nonce, "");
    assert.notEqual(anew!.nonce, first!.nonce);
    assert.equal(first!.wait!.seconds, 60n);
    assert.ok(anew!.wait!.seconds >= 50n && anew!.wait!.seconds < 60n);
    await node.client.close();
  });

  test("an unlimited wait is resubmitted after the server's maximum wait", async () => {
    const over = outcome(Outcome.WAIT_LIMIT_REACHED);
    const node = new Scripted([over, outcome(Outcome.GRANTED)]);
    await node.client.acquireDetached("a");
    assert.equal(node.acquires.length, 2);
    await node.client.close();
  });

  test("a wait with no time left fails with WAIT_LIMIT_REACHED", async () => {
    const node = new Scripted([outcome(Outcome.CANCELLED)]);
    const waits = node.client.acquireDetached("a", { waitMs: 0 });
    await assert.rejects(waits, refuses("WAIT_LIMIT_REACHED"));
    await node.client.close();
  });

  test("a wait with a caller-supplied nonce is not resubmitted", async () => {
    const node = new Scripted([outcome(Outcome.CANCELLED)]);
    await assert.rejects(node.client.acquireDetached("a", { nonce: "n-1" }), refuses("CANCELLED"));
    assert.equal(node.acquires.length, 1);
    assert.equal(node.acquires[0]!.nonce, "n-1");
    await node.client.close();
  });

  test("HF-7.1: a retried release reuses its request ID and succeeds if the grant has ended", async () => {
    const node = new Scripted();
    assert.equal(await node.client.releaseDetached("5-9"), 0);
    const [first, retry] = node.releases;
    assert.equal(first!.requestId, retry!.requestId);
    assert.ok(first!.requestId > 2n ** 32n && first!.requestId < 2n ** 62n);
    await assert.rejects(node.client.releaseDetached("5-9"), refuses("NOT_HOLDER"));
    await node.client.close();
  });
});
