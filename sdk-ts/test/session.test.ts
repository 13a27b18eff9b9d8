/** Session deadlines, renewal, batching and event handling on a virtual clock. */
import assert from "node:assert/strict";
import { afterEach, describe, test } from "node:test";

import { create } from "@bufbuild/protobuf";

import { HoldfastError, type LostError } from "../src/errors.js";
import { ErrorReason, ErrorSchema } from "../src/gen/holdfast/v1/errors_pb.js";
import type { ExecuteRequest, ExecuteResponse } from "../src/gen/holdfast/v1/lock_pb.js";
import { EventsResponseSchema, SessionEventKind } from "../src/gen/holdfast/v1/session_pb.js";
import {
  ClusterRefSchema,
  DeadlinesSchema,
  EndReason,
  Outcome,
  StampSchema,
} from "../src/gen/holdfast/v1/types_pb.js";
import { convertOp } from "../src/hold.js";
import { CONTROL } from "../src/transport.js";
import { CLUSTER, endWorlds, granted, queued, results, settle, World } from "./fakes.js";

const stamp = (index: bigint, timeMs: bigint) => create(StampSchema, { index, timeMs });
const deadline = (sessionMs: bigint) => create(DeadlinesSchema, { sessionMs });
const close = (a: number, b: number) => assert.ok(Math.abs(a - b) < 1e-3, `got ${a}, want ${b}`);
/** Returns the kind and request ID of each operation in a batch. */
const sent = (batch: ExecuteRequest | undefined) =>
  (batch?.operations ?? []).map((o) => [o.operation.case, Number(o.operation.value?.requestId)]);

afterEach(endWorlds);

describe("deadlines", () => {
  test("HF-2.9, HF-11.2: a hold expires at 99% of the TTL minus the margin", async () => {
    const w = new World();
    const h = await w.hold();
    w.at(29.649);
    assert.equal(h.check(), undefined);
    w.at(29.651);
    assert.equal(h.check()?.lostReason, "expired");
    assert.deepEqual(w.lost, [h]);
    assert.ok(w.session.ended !== undefined);
    await settle();
    assert.deepEqual(w.script.closed, [true]); // the session was abandoned on the server
  });

  test("HF-11.2: the margin is two round trips plus safetyMarginMs", () => {
    const w = new World({ tripMs: 100 });
    close(w.session.usable() - w.start, 29_700 - 200);
    const v = new World({ marginMs: 1000 });
    close(v.session.usable() - v.start, 29_700 - 1050);
  });

  test("HF-2.9: the anchor uses the send time and never decreases", () => {
    const w = new World();
    const s = w.session;
    const at = { sent: w.start + 5000, took: 0 };
    s.anchor(at, stamp(9n, 6000n), deadline(36_000n));
    close(s.usable() - w.start, 5000 + 29_700 - 50);
    const best = s.usable();
    s.anchor(at, stamp(10n, 9000n), deadline(36_000n)); // a weaker bound is ignored
    assert.equal(s.usable(), best);
    s.anchor(at, undefined, deadline(99_000n)); // so is a response without a stamp
    assert.equal(s.usable(), best);
  });

  test("HF-11.3: the session is at risk after half the TTL, until it is renewed", () => {
    const w = new World();
    const s = w.session;
    w.at(14.9);
    s.inspectOnce();
    assert.ok(!s.atRisk);
    w.at(15.1);
    s.inspectOnce();
    assert.ok(s.atRisk);
    assert.match(w.told[0]!, /renewal is overdue/);
    s.anchor({ sent: w.now, took: 0 }, stamp(9n, 16_000n), deadline(46_000n));
    assert.ok(!s.atRisk);
    w.at(60);
    assert.equal(s.inspectOnce(), undefined);
    assert.equal(s.ended?.reason, "SESSION_EXPIRED");
  });

  test("HF-11.2: checks run every second and at each deadline, and a lease expires alone", async () => {
    const w = new World();
    assert.equal(w.session.inspectOnce(), 1000);
    const h = await w.hold(1n, { leaseMs: 1500n });
    close(w.session.inspectOnce()!, 495 - 50);
    w.at(0.5);
    w.session.inspectOnce();
    assert.equal(h.lost?.lostReason, "expired");
    assert.equal(w.session.ended, undefined);
  });

  test("HF-11.1: renewal is due a third of the TTL after the last command, with 10% jitter", async () => {
    const w = new World();
    const s = w.session;
    const drawn = Array.from({ length: 500 }, () => s.untilRenewal(0));
    assert.ok(Math.min(...drawn) >= 9000 && Math.min(...drawn) < 9200);
    assert.ok(Math.max(...drawn) <= 11_000 && Math.max(...drawn) > 10_800);
    w.at(4);
    await w.hold(); // every command renews the session
    assert.ok(s.untilRenewal(0) >= 9000);
    const after = Array.from({ length: 500 }, () => s.untilRenewal(9));
    assert.ok(Math.max(...after) <= 3000);
  });

  test("HF-11.7: a renewal attempt times out after 3 s or a sixth of the TTL", async (t) => {
    t.mock.timers.enable({ apis: ["setTimeout"] });
    for (const [ttlMs, timeoutMs, longestMs] of [
      [30_000, 3000, 5000],
      [3000, 500, 500],
    ] as const) {
      const w = new World({ ttlMs });
      await w.hold();
      w.submit("b"); // never receives a response
      await settle();
      w.session.begin();
      w.now += 0.4 * ttlMs;
      t.mock.timers.tick(0.4 * ttlMs);
      await settle();
      assert.deepEqual(w.kinds.at(-1), { ...CONTROL, timeoutMs, longestMs });
      assert.deepEqual(w.script.acked, [1n]); // renewals acknowledge finished requests too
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
      const w = new World();
      const h = await w.hold();
      const waiting = w.submit("b");
      w.script.answer(() => results(["acquire", queued()]));
      await settle();
      const kind = SessionEventKind.ENDED;
      w.session.listener.take(create(EventsResponseSchema, { kind, ended, detail: "why" }), false);
      assert.equal(h.lost?.lostReason, reason);
      assert.equal(h.lost.detail, "why");
      assert.equal(waiting.error?.reason, "SESSION_EXPIRED");
      await settle();
      assert.deepEqual(w.script.closed, []); // the server needs no notification
    });
  }

  test("HF-11.3: an unknown session or a new epoch is treated as a fork", async () => {
    const w = new World();
    const h = await w.hold();
    w.session.refused(new HoldfastError("SESSION_NOT_FOUND"));
    assert.equal(h.lost?.lostReason, "forked");
    const v = new World();
    v.session.sameHistory(CLUSTER);
    assert.equal(v.session.ended, undefined);
    v.session.sameHistory(create(ClusterRefSchema, { clusterId: "c", epoch: 2 }));
    assert.ok(v.session.ended !== undefined);
  });
});

describe("batches", () => {
  test("HF-11.7: a retry reuses its request ID", async (t) => {
    t.mock.method(Math, "random", () => 0);
    const w = new World();
    const op = w.submit();
    w.script.answer(() => new HoldfastError("OUTCOME_UNKNOWN"));
    w.script.answer(() =>
      results(["error", create(ErrorSchema, { reason: ErrorReason.NO_QUORUM })]),
    );
    w.script.answer(() => results(["acquire", granted(3n)]));
    while (!op.final) await new Promise((resolve) => setTimeout(resolve, 1));
    assert.equal(op.hold?.id, 3n);
    assert.deepEqual(
      w.script.batches.map((b) => sent(b)),
      [[["acquire", 1]], [["acquire", 1]], [["acquire", 1]]],
    );
  });

  test("HF-11.6: operations submitted while a batch is in flight share the next batch", async () => {
    const w = new World({ tripMs: 10_000 });
    const first = w.submit("a");
    await settle();
    const later = [1, 2, 3, 4, 5].map((i) => w.submit(`c${i}`));
    await settle();
    assert.deepEqual(
      w.script.batches.map((b) => b.operations.length),
      [1],
    );
    w.script.answer(() => results(["acquire", granted(1n)]));
    await settle();
    assert.equal(first.hold?.id, 1n);
    assert.deepEqual(
      w.script.batches.map((b) => [b.operations.length, Number(b.acked)]),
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
    const w = new World({ tripMs: 10_000 });
    w.submit();
    await settle();
    for (let i = 0; i < 32; i++) w.submit(`b${i}`);
    await settle();
    for (let i = 0; i < 50; i++) w.submit(`c${i}`);
    w.at(1000);
    await settle();
    assert.deepEqual(
      w.script.batches.map((b) => b.operations.length),
      [1, 32],
    );
  });

  test("HF-11.6: a second batch starts when the first is overdue", async () => {
    const w = new World({ tripMs: 10 });
    w.submit("a");
    await settle();
    w.submit("b");
    w.at(0.019);
    w.session.batcher.pump();
    await settle();
    assert.equal(w.script.batches.length, 1);
    w.at(0.021);
    w.session.batcher.pump();
    await settle();
    assert.equal(w.script.batches.length, 2);
  });

  test("HF-7.2: the request ID window is 512, and QUEUED responses advance it", async () => {
    const w = new World();
    for (let i = 0; i < 522; i++) w.submit(`n${i}`);
    await settle();
    assert.deepEqual(
      w.script.batches.map((b) => b.operations.length),
      [512],
    );
    w.script.answer((r) => results(...r.operations.map(() => ["acquire", queued()] as never)));
    await settle();
    assert.deepEqual(
      w.script.batches.map((b) => b.operations.length),
      [512, 10],
    );
  });

  test("HF-11.6: the operations of a rejected batch are resent individually", async () => {
    const w = new World();
    const [good, bad] = [w.submit("a"), w.submit("b//c")];
    const refusal = (i: number) => () =>
      new HoldfastError("INVALID_NAME", `operations[${i}].acquire.claims[0].name: empty segment`, {
        field: `operations[${i}].acquire.claims[0].name`,
      });
    w.script.answer(refusal(1));
    w.script.answer(() => results(["acquire", granted(1n)]));
    w.script.answer(refusal(0));
    await settle(20);
    assert.equal(good.hold?.id, 1n);
    assert.equal(bad.error?.field, "claims[0].name");
    assert.equal(bad.error.message, "claims[0].name: empty segment");
  });

  test("a rate-limited operation waits for the server's retry delay", async (t) => {
    const w = new World();
    w.submit();
    await settle();
    t.mock.timers.enable({ apis: ["setTimeout"] });
    const retryAfter = { seconds: 3n, nanos: 0 };
    w.script.answer(() =>
      results(["error", create(ErrorSchema, { reason: ErrorReason.RATE_LIMITED, retryAfter })]),
    );
    await settle();
    t.mock.timers.tick(2999);
    await settle();
    assert.equal(w.script.batches.length, 1);
    t.mock.timers.tick(1);
    await settle();
    assert.equal(w.script.batches.length, 2);
  });
});

test("conversionTarget never weakens a grant that other handles share", async () => {
  const h = await new World().hold(1n, { mode: "shared" });
  assert.equal(h.wanted("a", "intention-shared"), "intention-shared");
  h.uses++;
  assert.equal(h.wanted("a", "intention-shared"), undefined);
  assert.equal(h.wanted("a", "drop"), undefined);
  assert.equal(h.wanted("a", "intention-exclusive"), "shared-intention-exclusive");
  assert.equal(h.wanted("a", "exclusive"), "exclusive");
  assert.equal(h.wanted("b", "drop"), "drop"); // left for the server to reject
});

test("an out-of-order response does not overwrite newer claims", async () => {
  const w = new World();
  const h = await w.hold(1n, { index: 20n, mode: "shared" });
  const { grant, stamp: at } = granted(1n, { index: 19n, mode: "exclusive" });
  h.update(grant, at);
  assert.equal(h.claims[0]?.mode, "shared");
});

describe("abandoned operations", () => {
  test("an unsent operation is dropped", async () => {
    const w = new World();
    const op = w.submit();
    w.session.batcher.abandon(op);
    await settle();
    assert.deepEqual(w.script.batches, []);
    assert.equal(op.error?.reason, "CANCELLED");
  });

  test("HF-7.5: a sent acquire is cancelled, and a racing grant is released", async () => {
    const w = new World();
    const op = w.submit();
    await settle();
    w.at(1); // make the first batch overdue
    w.session.batcher.abandon(op);
    await settle();
    assert.deepEqual(sent(w.script.batches[1]), [["cancel", 1]]);
    w.at(2); // make the second batch overdue
    w.script.answer(() => results(["acquire", granted(4n)]));
    await settle();
    const [release] = w.script.batches[2]!.operations;
    assert.equal(release?.operation.case, "release");
    assert.equal(release.operation.value.grantId, 4n);
    assert.equal(w.session.holds.size, 0);
  });
});

describe("events", () => {
  test("an outcome event may arrive before the QUEUED response", async () => {
    const w = new World();
    const op = w.submit();
    await settle();
    w.tell(op, granted(6n));
    assert.equal(op.hold?.id, 6n);
    w.script.answer(() => results(["acquire", queued()]));
    await settle();
    assert.equal(op.hold.uses, 1);
    assert.equal(op.hold.depth, 1);
  });

  test("a loss event that overtakes its grant is applied", async () => {
    const w = new World();
    const op = w.submit();
    await settle();
    const lost = { kind: SessionEventKind.LOST, grant: { id: 8n }, ended: EndReason.REVOKED };
    w.session.listener.take(create(EventsResponseSchema, lost), false);
    w.script.answer(() => results(["acquire", granted(8n)]));
    await settle();
    assert.equal(op.hold?.lost?.lostReason, "revoked");
  });

  test("a loss event that overtakes reentrant grants is applied to all of them", async () => {
    const w = new World();
    const h = await w.hold(8n);
    const again = [w.submit(), w.submit()];
    await settle();
    const lost = { kind: SessionEventKind.LOST, grant: { id: 8n }, ended: EndReason.REVOKED };
    w.session.listener.take(create(EventsResponseSchema, lost), false);
    w.script.answer(() =>
      results(["acquire", granted(8n, { depth: 2 })], ["acquire", granted(8n, { depth: 3 })]),
    );
    await settle();
    for (const hold of [h, ...again.map((op) => op.hold)]) {
      assert.equal(hold?.lost?.lostReason, "revoked");
    }
    assert.equal(w.session.early.size, 0); // cleared once no batch is in flight
  });

  test("HF-11.3: a conversion that ends with its grant marks the loss before waking its caller", async () => {
    const w = new World();
    const hold = await w.hold(5n);
    const now = { waitMs: 1000, priority: 0, onDeadlock: "abort-wait" } as const;
    const op = convertOp(hold, "a", "exclusive", now);
    let known: LostError | undefined;
    op.onDone = () => (known = hold.lost);
    w.session.batcher.submit(op);
    await settle();
    const outcome = { outcome: Outcome.CANCELLED, ended: EndReason.REVOKED, detail: "maintenance" };
    const event = { kind: SessionEventKind.OUTCOME, requestId: BigInt(op.id), ...outcome };
    w.session.listener.take(create(EventsResponseSchema, event), false);
    assert.equal(op.final, true);
    assert.equal(known?.lostReason, "revoked");
    assert.equal(known.detail, "maintenance");
  });

  test("HF-11.6: a stream restart resends waits and verifies grants", async () => {
    const w = new World();
    const h = await w.hold(1n);
    const timed = await w.hold(2n, { leaseMs: 20_000n });
    const op = w.submit("b");
    w.script.answer(() => results(["acquire", queued(20n)]));
    await settle();
    const before = w.script.batches.length;
    w.beginStream(30n);
    await settle();
    assert.deepEqual(w.script.batches.slice(before).flatMap(sent), [
      ["acquire", op.id],
      ["renew", op.id + 1],
    ]);
    assert.deepEqual(w.script.looked, ["a"]); // a leased grant is read instead of renewed
    assert.equal(timed.check(), undefined);

    const answer = (r: ExecuteRequest): ExecuteResponse =>
      results(
        ...r.operations.map((o): [never, unknown] => {
          if (o.operation.case === "acquire") return ["acquire" as never, granted(9n)];
          // The error has no end reason. The grant has not expired, so the client infers a
          // revocation.
          return ["error" as never, create(ErrorSchema, { reason: ErrorReason.NOT_HOLDER })];
        }),
      );
    w.script.answer(answer);
    w.script.answer(answer);
    await settle();
    assert.equal(op.hold?.id, 9n);
    assert.equal(h.lost?.lostReason, "revoked");
  });
});
