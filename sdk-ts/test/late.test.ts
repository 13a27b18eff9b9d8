/** What is given back, or looked at, though an answer or an event was late, or refused on its way. */
import assert from "node:assert/strict";
import { afterEach, beforeEach, describe, test } from "node:test";

import { create } from "@bufbuild/protobuf";
import { Code, ConnectError } from "@connectrpc/connect";

import { callError } from "../src/call_error.js";
import { Core } from "../src/core.js";
import { HoldfastError } from "../src/errors.js";
import { ErrorReason, ErrorSchema } from "../src/gen/holdfast/v1/errors_pb.js";
import { type ExecuteRequest, type ExecuteResponse, LockSchema } from "../src/gen/holdfast/v1/lock_pb.js";
import { EventsResponseSchema, SessionEventKind } from "../src/gen/holdfast/v1/session_pb.js";
import { EndReason, Outcome } from "../src/gen/holdfast/v1/types_pb.js";
import { convertOp, type Hold, renewOp } from "../src/hold.js";
import { nodePlatform } from "../src/node.js";
import { configOf } from "../src/options.js";
import { endWorlds, granted, queued, results, settle, World } from "./fakes.js";

const cases = (batch: ExecuteRequest) => batch.operations.map((o) => o.operation.case);
/** The grants that releases were sent for, in order. */
const released = (w: World) =>
  w.script.batches
    .flatMap((batch) => batch.operations)
    .flatMap(({ operation: o }) => (o.case === "release" ? [o.value.grantId] : []));

afterEach(endWorlds);

test("a proxy that refuses everything for a while costs no release and no cancel", async (t) => {
  t.mock.method(Math, "random", () => 0);
  const w = new World();
  const h = await w.hold();
  const waiting = w.submit("b");
  w.script.answer(() => results(["acquire", queued()]));
  await settle();
  const before = w.script.batches.length;
  const release = h.dropUse()!;
  w.session.batcher.submit(release);
  w.session.batcher.abandon(waiting);
  const other = w.submit("c");
  for (let i = 0; i < 10; i++) {
    w.script.answer(() => callError(new ConnectError("no route", Code.NotFound), "http://one:1"));
  }
  const refused = (): boolean => release.final || w.script.batches.length > before + 10;
  while (!refused()) await new Promise((done) => setTimeout(done, 1));
  assert.equal(other.error?.reason, "INTERNAL");
  assert.ok(!release.final && !waiting.final);
  const answer = (r: ExecuteRequest): ExecuteResponse =>
    results(
      ...r.operations.map(({ operation: o }): [never, unknown] => [
        o.case as never,
        o.case === "cancel" ? { outcome: Outcome.CANCELLED } : {},
      ]),
    );
  w.script.answer(answer);
  w.script.answer(answer);
  while (!release.final || !waiting.final) await new Promise((done) => setTimeout(done, 1));
  assert.equal(release.error, undefined);
  assert.equal(waiting.error?.reason, "CANCELLED");
});

// While cluster time stands still the service ends nothing (HF-2.6), and counts every use of it.
describe("a lease that has run out here alone", () => {
  let w: World;
  let h: Hold;

  beforeEach(async () => {
    w = new World();
    h = await w.hold(1n, { leaseMs: 2000n });
  });

  const runOut = (): void => {
    w.at(1);
    assert.equal(h.check()?.lostReason, "expired");
  };

  test("and is acquired again: what was given up is released there", async () => {
    w.submit("a", h.line);
    w.script.answer(() => results(["acquire", granted(1n, { leaseMs: 2000n, depth: 2 })]));
    await settle();
    runOut();
    const again = w.submit("a", h.line, 8000);
    w.script.answer(() => results(["acquire", granted(1n, { leaseMs: 9000n, depth: 3 })]));
    w.script.answer(() => results(["release", {}], ["release", {}]));
    await settle();
    assert.deepEqual(released(w), [1n, 1n]);
    assert.notEqual(again.hold, h);
    assert.equal(again.hold?.check(), undefined);
    w.session.batcher.submit(again.hold!.dropUse()!);
    await settle();
    assert.deepEqual(released(w), [1n, 1n, 1n]);
  });

  test("and is acquired again by a caller who has gone", async () => {
    runOut();
    const again = w.submit("a", h.line);
    await settle();
    w.session.batcher.abandon(again);
    w.script.answer(() => results(["acquire", granted(1n, { leaseMs: 9000n, depth: 2 })]));
    await settle();
    assert.deepEqual(released(w), [1n, 1n]);
  });

  test("and was renewed after all", async () => {
    w.session.batcher.submit(renewOp(h));
    await settle();
    runOut();
    const { grant, stamp: at } = granted(1n, { leaseMs: 9000n });
    w.script.answer(() => results(["renew", { grant, stamp: at }]));
    await settle();
    assert.deepEqual(released(w), [1n]);
    assert.equal(w.session.timed.size, 0); // it stays lost
  });

  test("and has ended there too", () => {
    runOut();
    const lost = { kind: SessionEventKind.LOST, grant: { id: 1n }, ended: EndReason.LEASE_EXPIRED };
    w.session.listener.take(create(EventsResponseSchema, lost), false);
    assert.equal(w.session.forsaken.size, 0);
  });
});

for (const deadline of ["leaseMs", "maxHoldMs"]) {
  test(`HF-11.5: ${deadline} of a grant whose caller has gone is not inherited`, async () => {
    const w = new World();
    const gone = w.submit();
    await settle();
    w.session.batcher.abandon(gone);
    const next = w.submit("a", gone.line);
    const timed = (depth: number) => granted(1n, { [deadline]: 2000n, depth });
    w.script.answer(() => results(["acquire", timed(1)]));
    w.script.answer(() => results(["cancel", {}], ["acquire", timed(2)], ["release", {}]));
    await settle();
    assert.deepEqual(cases(w.script.batches[1]!), ["cancel", "acquire", "release"]);
    assert.deepEqual(released(w), [1n, 1n]);
    assert.ok(next.hold === undefined && next.anewAfter !== undefined);
  });
}

test("a stray that runs out is not asked for without a pause, in which it can be released", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const w = new World();
  const core = new Core(configOf({ endpoints: "one:1" }), nodePlatform());
  t.mock.method(core, "session", () => Promise.resolve(w.session));
  const acquired = core.acquire([{ name: "a", mode: "exclusive" }], {});
  const answer = ({ operations }: ExecuteRequest): ExecuteResponse =>
    results(
      ...operations.map(({ operation: o }): [typeof o.case, unknown] => [
        o.case,
        o.case === "acquire" ? granted(1n, { maxHoldMs: 20_000n, depth: 2 }) : {},
      ]),
    );
  for (let i = 0; i < 3; i++) w.script.answer(answer);
  await settle();
  assert.deepEqual(w.script.batches.flatMap(cases), ["acquire", "release", "acquire", "release"]);
  assert.deepEqual(w.session.batcher.underWay(), []);
  w.script.answer(() => results(["acquire", granted(2n)]));
  t.mock.timers.tick(50);
  assert.equal((await acquired).grantId, 2n);
});

for (const leaseMs of [0n, 20_000n]) {
  const what = leaseMs === 0n ? "a grant" : "a lease";
  test(`HF-11.6: ${what} that is older than the stream, and answered later, is looked at`, async () => {
    const w = new World();
    const op = w.submit();
    await settle();
    w.beginStream(30n);
    w.script.answer(() => results(["acquire", granted(1n, { leaseMs })]));
    await settle();
    assert.equal(op.hold?.lost, undefined);
    assert.deepEqual(w.script.looked, leaseMs === 0n ? [] : ["a"]);
    assert.deepEqual(w.script.batches.slice(1).flatMap(cases), leaseMs === 0n ? ["renew"] : []);
  });
}

describe("when the service has forgotten a request that waited", () => {
  const stale = () => results(["error", create(ErrorSchema, { reason: ErrorReason.STALE_REQUEST })]);

  for (const entered of [false, true]) {
    const what = entered ? ", and is one use more if its owner has acquired the same again" : "";
    test(`a grant that only a late event tells is given back${what}`, async () => {
      const w = new World();
      const op = w.submit();
      w.script.answer(() => results(["acquire", queued()]));
      await settle();
      w.session.batcher.abandon(op);
      w.script.answer(stale);
      await settle();
      assert.equal(w.session.batcher.acked, op.id); // it holds up nothing
      if (entered) {
        w.submit("a", op.line);
        w.script.answer(() => results(["acquire", granted(1n, { index: 12n, depth: 2 })]));
        await settle();
      }
      w.tell(op, granted(1n, { index: 11n }));
      w.tell(op, granted(1n, { index: 11n }));
      await settle();
      assert.deepEqual(released(w), [1n]);
      assert.equal(w.session.holds.size, entered ? 1 : 0);
    });
  }

  test("its wait goes on if the events do, since they tell its outcome", async () => {
    const w = new World();
    w.beginStream(5n);
    const op = w.submit();
    w.script.answer(() => results(["acquire", queued()]));
    await settle();
    w.session.batcher.enqueue(op);
    w.script.answer(stale);
    await settle();
    assert.equal(w.script.batches.length, 2);
    assert.equal(op.final, false);
    w.tell(op, granted(1n, { index: 21n }));
    assert.equal(op.hold?.id, 1n);
  });

  for (const gone of [false, true]) {
    const what = gone ? ", also if its caller has gone" : "";
    test(`its grant is a stray after ten tries at a stream${what}`, async (t) => {
      t.mock.timers.enable({ apis: ["setTimeout"] });
      const w = new World();
      const { listener, context } = w.session;
      w.beginStream(5n);
      const op = w.submit();
      w.script.answer(() => results(["acquire", queued()]));
      await settle();
      const stray = { sessionId: 7n, owner: op.line!.key, grant: { id: 1n } };
      t.mock.method(listener, "readLock", () => Promise.resolve(create(LockSchema, { holders: [stray] })));
      t.mock.method(context.transport, "stream", () => {
        throw new HoldfastError("RATE_LIMITED");
      });
      const pause = async (): Promise<void> => {
        t.mock.timers.tick(2000); // the longest between two streams
        await settle();
      };
      if (gone) {
        w.session.batcher.abandon(op);
        w.script.answer(stale);
        await settle();
      }
      void listener.run();
      for (let i = 0; i < 10; i++) {
        assert.deepEqual([op.final, released(w)], [gone, []]);
        if (!gone) w.script.answer(stale);
        await pause();
      }
      assert.equal(op.error?.reason, "STALE_REQUEST");
      await pause();
      assert.deepEqual(released(w), [1n]);
    });
  }

  test("its wait fails if the events begin anew; a grant that they tell after all is given back", async () => {
    const w = new World();
    w.beginStream(5n);
    const op = w.submit();
    w.script.answer(() => results(["acquire", queued()]));
    await settle();
    w.beginStream(20n);
    w.script.answer(stale);
    await settle();
    assert.equal(op.error?.reason, "STALE_REQUEST");
    w.tell(op, granted(1n, { index: 21n }));
    await settle();
    assert.deepEqual(released(w), [1n]);
    assert.equal(op.hold, undefined);
  });

  test("an upgrade whose turn is over is not undone", async () => {
    const w = new World();
    const hold = await w.hold(1n, { mode: "shared" });
    const now = { waitMs: 1000, priority: 0, onDeadlock: "abort-wait" } as const;
    const op = convertOp(hold, "a", "exclusive", now);
    op.before = "shared";
    w.session.batcher.submit(op);
    w.script.answer(() => results(["convert", queued()]));
    await settle();
    w.session.batcher.abandon(op);
    w.script.answer(stale);
    await settle();
    const before = w.script.batches.length;
    w.tell(op, granted(1n, { index: 11n, mode: "exclusive" }));
    await settle();
    assert.equal(w.script.batches.length, before);
    assert.equal(hold.mode("a"), "exclusive");
  });
});
