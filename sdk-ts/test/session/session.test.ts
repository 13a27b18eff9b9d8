/** Session deadlines, renewal, batching and event handling on a virtual clock. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";

import { create } from "@bufbuild/protobuf";

import { HoldfastError, type LostError } from "../../src/errors.js";
import { ErrorReason, ErrorSchema } from "../../src/gen/holdfast/v1/errors_pb.js";
import type { ExecuteRequest, ExecuteResponse } from "../../src/gen/holdfast/v1/lock_pb.js";
import { EventsResponseSchema, SessionEventKind } from "../../src/gen/holdfast/v1/session_pb.js";
import {
  ClusterRefSchema,
  DeadlinesSchema,
  EndReason,
  Outcome,
  StampSchema,
} from "../../src/gen/holdfast/v1/types_pb.js";
import { convertOp } from "../../src/session/requests.js";
import { CONTROL } from "../../src/transport/policy.js";
import { CLUSTER, granted, queued, results, SessionFixture } from "../support/session_fixture.js";
import { settle, sleep, until } from "../support/virtual_time.js";

const stamp = (index: bigint, timeMs: bigint) => create(StampSchema, { index, timeMs });
const deadline = (sessionMs: bigint) => create(DeadlinesSchema, { sessionMs });
const assertNear = (a: number, b: number) => assert.ok(Math.abs(a - b) < 1e-3, `got ${a}, want ${b}`);
/** Returns the kind and request ID of each operation in a batch. */
const sentOps = (batch: ExecuteRequest | undefined) =>
  (batch?.operations ?? []).map((options) => [options.operation.case, Number(options.operation.value?.requestId)]);

describe("deadlines", () => {
  test("HF-2.9, HF-11.2: a hold expires at 99% of the TTL minus the margin", async () => {
    const f = new SessionFixture();
    const h = await f.hold();
    f.advanceTo(29.649);
    assert.equal(h.check(), undefined);
    f.advanceTo(29.651);
    assert.equal(h.check()?.lostReason, "expired");
    assert.deepEqual(f.lost, [h]);
    assert.ok(f.session.ended !== undefined);
    await settle();
    assert.deepEqual(f.server.closed, [true]); // the session was abandoned on the server
  });

  test("HF-11.2: the margin is two round trips plus safetyMarginMs", () => {
    const f = new SessionFixture({ rttMs: 100 });
    assertNear(f.session.validUntil() - f.start, 29_700 - 200);
    const other = new SessionFixture({ marginMs: 1000 });
    assertNear(other.session.validUntil() - other.start, 29_700 - 1050);
  });

  test("HF-2.9: the anchor uses the send time and never decreases", () => {
    const f = new SessionFixture();
    const session = f.session;
    const at = { sentAt: f.start + 5000, rttMs: 0 };
    session.updateAnchor(at, stamp(9n, 6000n), deadline(36_000n));
    assertNear(session.validUntil() - f.start, 5000 + 29_700 - 50);
    const best = session.validUntil();
    session.updateAnchor(at, stamp(10n, 9000n), deadline(36_000n)); // a weaker bound is ignored
    assert.equal(session.validUntil(), best);
    session.updateAnchor(at, undefined, deadline(99_000n)); // so is a response without a stamp
    assert.equal(session.validUntil(), best);
  });

  test("HF-11.3: the session is at risk after half the TTL, until it is renewed", () => {
    const f = new SessionFixture();
    const session = f.session;
    f.advanceTo(14.9);
    session.checkDeadlines();
    assert.ok(!session.atRisk);
    f.advanceTo(15.1);
    session.checkDeadlines();
    assert.ok(session.atRisk);
    assert.match(f.warnings[0]!, /renewal is overdue/);
    session.updateAnchor({ sentAt: f.now, rttMs: 0 }, stamp(9n, 16_000n), deadline(46_000n));
    assert.ok(!session.atRisk);
    f.advanceTo(60);
    assert.equal(session.checkDeadlines(), undefined);
    assert.equal(session.ended?.reason, "SESSION_EXPIRED");
  });

  test("HF-11.2: checks run every second and at each deadline, and a lease expires alone", async () => {
    const f = new SessionFixture();
    assert.equal(f.session.checkDeadlines(), 1000);
    const h = await f.hold(1n, { leaseMs: 1500n });
    assertNear(f.session.checkDeadlines()!, 495 - 50);
    f.advanceTo(0.5);
    f.session.checkDeadlines();
    assert.equal(h.lost?.lostReason, "expired");
    assert.equal(f.session.ended, undefined);
  });

  test("HF-11.1: renewal is due a third of the TTL after the last command, with 10% jitter", async () => {
    const f = new SessionFixture();
    const session = f.session;
    const samples = Array.from({ length: 500 }, () => session.keepalive.nextDelay(0));
    assert.ok(Math.min(...samples) >= 9000 && Math.min(...samples) < 9200);
    assert.ok(Math.max(...samples) <= 11_000 && Math.max(...samples) > 10_800);
    f.advanceTo(4);
    await f.hold(); // every command renews the session
    assert.ok(session.keepalive.nextDelay(0) >= 9000);
    const after = Array.from({ length: 500 }, () => session.keepalive.nextDelay(9));
    assert.ok(Math.max(...after) <= 3000);
  });

  test("HF-11.7: a renewal attempt times out after 3 s or a sixth of the TTL", async () => {
    for (const [ttlMs, timeoutMs, maxTimeoutMs] of [
      [30_000, 3000, 5000],
      [3000, 500, 500],
    ] as const) {
      const f = new SessionFixture({ ttlMs });
      await f.hold();
      f.submit("b"); // never receives a response
      await settle();
      f.session.start();
      await sleep(0.4 * ttlMs);
      assert.deepEqual(f.policies.at(-1), { ...CONTROL, sticky: true, background: true, timeoutMs, maxTimeoutMs });
      assert.deepEqual(f.server.acked, [1n]); // renewals acknowledge finished requests too
    }
  });
});

describe("session loss", () => {
  for (const [ended, reason] of [
    [EndReason.REVOKED, "revoked"],
    [EndReason.RESTORED, "forked"],
    [EndReason.SESSION_EXPIRED, "expired"],
  ] as const) {
    test(`HF-11.3: an ENDED event marks holds as ${reason} and fails waits`, async () => {
      const f = new SessionFixture();
      const h = await f.hold();
      const waiting = f.submit("b");
      f.server.respond(() => results(["acquire", queued()]));
      await settle();
      const kind = SessionEventKind.ENDED;
      f.session.events.handleEvent(create(EventsResponseSchema, { kind, ended, detail: "why" }), false);
      assert.equal(h.lost?.lostReason, reason);
      assert.equal(h.lost.detail, "why");
      assert.equal(waiting.error?.reason, "SESSION_EXPIRED");
      await settle();
      assert.deepEqual(f.server.closed, []); // the server needs no notification
    });
  }

  test("HF-11.3: an unknown session or a new epoch is treated as a fork", async () => {
    const f = new SessionFixture();
    const h = await f.hold();
    f.session.handleError(new HoldfastError("SESSION_NOT_FOUND"));
    assert.equal(h.lost?.lostReason, "forked");
    const other = new SessionFixture();
    other.session.checkEpoch(CLUSTER);
    assert.equal(other.session.ended, undefined);
    other.session.checkEpoch(create(ClusterRefSchema, { clusterId: "c", epoch: 2 }));
    assert.ok(other.session.ended !== undefined);
  });
});

describe("batches", () => {
  test("HF-11.7: a retry reuses its request ID", async () => {
    const f = new SessionFixture();
    const op = f.submit();
    f.server.respond(() => new HoldfastError("OUTCOME_UNKNOWN"));
    f.server.respond(() => results(["error", create(ErrorSchema, { reason: ErrorReason.NO_QUORUM })]));
    f.server.respond(() => results(["acquire", granted(3n)]));
    await until(() => op.done);
    assert.equal(op.hold?.id, 3n);
    assert.deepEqual(
      f.server.batches.map((b) => sentOps(b)),
      [[["acquire", 1]], [["acquire", 1]], [["acquire", 1]]],
    );
  });

  test("HF-11.6: operations submitted while a batch is in flight share the next batch", async () => {
    const f = new SessionFixture({ rttMs: 10_000 });
    const first = f.submit("a");
    await settle();
    const later = [1, 2, 3, 4, 5].map((i) => f.submit(`c${i}`));
    await settle();
    assert.deepEqual(
      f.server.batches.map((b) => b.operations.length),
      [1],
    );
    f.server.respond(() => results(["acquire", granted(1n)]));
    await settle();
    assert.equal(first.hold?.id, 1n);
    assert.deepEqual(
      f.server.batches.map((b) => [b.operations.length, Number(b.acked)]),
      [
        [1, 0],
        [5, 1],
      ],
    );
    assert.deepEqual(
      later.map((op) => op.id),
      [2, 3, 4, 5, 6],
    );
  });

  test("HF-11.6: 32 queued operations start a second batch, but never a third", async () => {
    const f = new SessionFixture({ rttMs: 10_000 });
    f.submit();
    await settle();
    for (let i = 0; i < 32; i++) f.submit(`b${i}`);
    await settle();
    for (let i = 0; i < 50; i++) f.submit(`c${i}`);
    f.advanceTo(1000);
    await settle();
    assert.deepEqual(
      f.server.batches.map((b) => b.operations.length),
      [1, 32],
    );
  });

  test("HF-11.6: a second batch starts when the first is overdue", async () => {
    const f = new SessionFixture({ rttMs: 10 });
    f.submit("a");
    await settle();
    f.submit("b");
    f.advanceTo(0.019);
    f.session.batcher.scheduleFlush();
    await settle();
    assert.equal(f.server.batches.length, 1);
    f.advanceTo(0.021);
    f.session.batcher.scheduleFlush();
    await settle();
    assert.equal(f.server.batches.length, 2);
  });

  test("HF-7.2: the request ID window is 512, and QUEUED responses advance it", async () => {
    const f = new SessionFixture();
    for (let i = 0; i < 522; i++) f.submit(`n${i}`);
    await settle();
    assert.deepEqual(
      f.server.batches.map((b) => b.operations.length),
      [512],
    );
    f.server.respond((r) => results(...r.operations.map(() => ["acquire", queued()] as never)));
    await settle();
    assert.deepEqual(
      f.server.batches.map((b) => b.operations.length),
      [512, 10],
    );
  });

  test("HF-11.6: the operations of a rejected batch are resent individually", async () => {
    const f = new SessionFixture();
    const [good, bad] = [f.submit("a"), f.submit("b//c")];
    const rejection = (i: number) => () =>
      new HoldfastError("INVALID_NAME", `operations[${i}].acquire.claims[0].name: empty segment`, {
        field: `operations[${i}].acquire.claims[0].name`,
      });
    f.server.respond(rejection(1));
    f.server.respond(() => results(["acquire", granted(1n)]));
    f.server.respond(rejection(0));
    await settle();
    assert.equal(good.hold?.id, 1n);
    assert.equal(bad.error?.field, "claims[0].name");
    assert.equal(bad.error.message, "claims[0].name: empty segment");
  });

  test("a rate-limited operation waits for the server's retry delay", async () => {
    const f = new SessionFixture();
    f.submit();
    await settle();
    const retryAfter = { seconds: 3n, nanos: 0 };
    f.server.respond(() => results(["error", create(ErrorSchema, { reason: ErrorReason.RATE_LIMITED, retryAfter })]));
    await settle();
    await sleep(2999);
    assert.equal(f.server.batches.length, 1);
    await sleep(751); // the jitter is at most 25%
    assert.equal(f.server.batches.length, 2);
  });
});

test("conversionTarget never weakens a grant that other handles share", async () => {
  const h = await new SessionFixture().hold(1n, { mode: "shared" });
  assert.equal(h.conversionTarget("a", "intention-shared"), "intention-shared");
  h.refCount++;
  assert.equal(h.conversionTarget("a", "intention-shared"), undefined);
  assert.equal(h.conversionTarget("a", "drop"), undefined);
  assert.equal(h.conversionTarget("a", "intention-exclusive"), "shared-intention-exclusive");
  assert.equal(h.conversionTarget("a", "exclusive"), "exclusive");
  assert.equal(h.conversionTarget("b", "drop"), "drop"); // left for the server to reject
});

test("an out-of-order response does not overwrite newer claims", async () => {
  const f = new SessionFixture();
  const h = await f.hold(1n, { index: 20n, mode: "shared" });
  const { grant, stamp: at } = granted(1n, { index: 19n, mode: "exclusive" });
  h.update(grant, at);
  assert.equal(h.claims[0]?.mode, "shared");
});

describe("abandoned operations", () => {
  test("an unsent operation is dropped", async () => {
    const f = new SessionFixture();
    const op = f.submit();
    f.session.batcher.abandon(op);
    await settle();
    assert.deepEqual(f.server.batches, []);
    assert.equal(op.error?.reason, "CANCELLED");
  });

  test("an acquire without a result fails and is cancelled", async () => {
    const f = new SessionFixture();
    const op = f.submit();
    f.server.respond(() => results());
    await settle();
    assert.equal(op.error?.reason, "INTERNAL");
    assert.deepEqual(f.server.batches.slice(1).map(sentOps), [[["cancel", 1]]]);
  });

  test("HF-7.5: a sent acquire is cancelled, and a racing grant is released", async () => {
    const f = new SessionFixture();
    const op = f.submit();
    await settle();
    f.advanceTo(1); // make the first batch overdue
    f.session.batcher.abandon(op);
    await settle();
    assert.deepEqual(sentOps(f.server.batches[1]), [["cancel", 1]]);
    f.advanceTo(2); // make the second batch overdue
    f.server.respond(() => results(["acquire", granted(4n)]));
    await settle();
    const [release] = f.server.batches[2]!.operations;
    assert.equal(release?.operation.case, "release");
    assert.equal(release.operation.value.grantId, 4n);
    assert.equal(f.session.holds.size, 0);
  });
});

describe("events", () => {
  test("an outcome event may arrive before the QUEUED response", async () => {
    const f = new SessionFixture();
    const op = f.submit();
    await settle();
    f.emitOutcome(op, granted(6n));
    assert.equal(op.hold?.id, 6n);
    f.server.respond(() => results(["acquire", queued()]));
    await settle();
    assert.equal(op.hold.refCount, 1);
    assert.equal(op.hold.depth, 1);
  });

  test("a loss event that overtakes its grant is applied", async () => {
    const f = new SessionFixture();
    const op = f.submit();
    await settle();
    const lost = { kind: SessionEventKind.LOST, grant: { id: 8n }, ended: EndReason.REVOKED };
    f.session.events.handleEvent(create(EventsResponseSchema, lost), false);
    f.server.respond(() => results(["acquire", granted(8n)]));
    await settle();
    assert.equal(op.hold?.lost?.lostReason, "revoked");
  });

  test("a loss event that overtakes reentrant grants is applied to all of them", async () => {
    const f = new SessionFixture();
    const h = await f.hold(8n);
    const again = [f.submit(), f.submit()];
    await settle();
    const lost = { kind: SessionEventKind.LOST, grant: { id: 8n }, ended: EndReason.REVOKED };
    f.session.events.handleEvent(create(EventsResponseSchema, lost), false);
    f.server.respond(() => results(["acquire", granted(8n, { depth: 2 })], ["acquire", granted(8n, { depth: 3 })]));
    await settle();
    for (const hold of [h, ...again.map((op) => op.hold)]) {
      assert.equal(hold?.lost?.lostReason, "revoked");
    }
    assert.equal(f.session.earlyEvents.size, 0); // cleared once no batch is in flight
  });

  test("HF-11.3: a conversion that ends with its grant marks the loss before waking its caller", async () => {
    const f = new SessionFixture();
    const hold = await f.hold(5n);
    const params = { waitMs: 1000, priority: 0, onDeadlock: "abort-wait" } as const;
    const op = convertOp(hold, "a", "exclusive", params);
    let lostAtCompletion: LostError | undefined;
    op.onDone = () => (lostAtCompletion = hold.lost);
    f.session.batcher.submit(op);
    await settle();
    const outcome = { outcome: Outcome.CANCELLED, ended: EndReason.REVOKED, detail: "maintenance" };
    const event = { kind: SessionEventKind.OUTCOME, requestId: BigInt(op.id), ...outcome };
    f.session.events.handleEvent(create(EventsResponseSchema, event), false);
    assert.equal(op.done, true);
    assert.equal(lostAtCompletion?.lostReason, "revoked");
    assert.equal(lostAtCompletion.detail, "maintenance");
  });

  test("HF-11.6: a stream restart resends waits and verifies grants", async () => {
    const f = new SessionFixture();
    const h = await f.hold(1n);
    const timed = await f.hold(2n, { leaseMs: 20_000n });
    const op = f.submit("b");
    f.server.respond(() => results(["acquire", queued(20n)]));
    await settle();
    const before = f.server.batches.length;
    f.restartStream(30n);
    await settle();
    assert.deepEqual(f.server.batches.slice(before).flatMap(sentOps), [
      ["acquire", op.id],
      ["renew", op.id + 1],
    ]);
    assert.deepEqual(f.server.reads, ["a"]); // a leased grant is read instead of renewed
    assert.equal(timed.check(), undefined);

    const responder = (r: ExecuteRequest): ExecuteResponse =>
      results(
        ...r.operations.map((options): [never, unknown] => {
          if (options.operation.case === "acquire") return ["acquire" as never, granted(9n)];
          // The error has no end reason. The grant has not expired, so the client infers a
          // revocation.
          return ["error" as never, create(ErrorSchema, { reason: ErrorReason.NOT_HOLDER })];
        }),
      );
    f.server.respond(responder);
    f.server.respond(responder);
    await settle();
    assert.equal(op.hold?.id, 9n);
    assert.equal(h.lost?.lostReason, "revoked");
  });
});
