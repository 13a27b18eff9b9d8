/** Detached grants, against a scripted node. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";

import { create } from "@bufbuild/protobuf";
import { Code, ConnectError } from "@connectrpc/connect";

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
import { durationFromProto } from "../../src/protoconv.js";
import { routedPlatform } from "../support/fake_client.js";
import { CLUSTER } from "../support/session_fixture.js";

/** A fake node that returns scripted responses, and a client connected to it. */
class ScriptedNode {
  readonly acquires: AcquireRequest[] = [];
  readonly releases: ReleaseRequest[] = [];
  readonly client: Client;

  constructor(private readonly responses: (() => AcquireResponse)[] = []) {
    const platform = routedPlatform(({ service }) => {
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
    this.client = new Client(new Core(resolveConfig({ endpoints: "http://one:1" }), platform));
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
    await assert.rejects(waits, { reason: "UNAVAILABLE" });
    await node.client.close();
  });

  test("a wait with a caller-supplied nonce is not resubmitted", async () => {
    const node = new ScriptedNode([outcome(Outcome.CANCELLED)]);
    await assert.rejects(node.client.acquireDetached("a", { nonce: "n-1" }), { reason: "CANCELLED" });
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
    await assert.rejects(node.client.releaseDetached("5-9"), { reason: "NOT_HOLDER" });
    await node.client.close();
  });
});
