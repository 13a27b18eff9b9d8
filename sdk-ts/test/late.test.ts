/** Late, lost and rejected responses must not leak grants. */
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
/** Returns the grant IDs of all releases sent, in order. */
const released = (w: World) =>
  w.script.batches
    .flatMap((batch) => batch.operations)
    .flatMap(({ operation: o }) => (o.case === "release" ? [o.value.grantId] : []));

afterEach(endWorlds);

test("releases and cancels are retried while a proxy rejects every request", async (t) => {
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

// While cluster time is stalled, the server expires nothing (HF-2.6) and keeps the grant's depth.
describe("a lease that has expired only on the client", () => {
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

  test("has its old depth released when it is reacquired", async () => {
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

  test("is fully released when an abandoned acquire re-enters it", async () => {
    runOut();
    const again = w.submit("a", h.line);
    await settle();
    w.session.batcher.abandon(again);
    w.script.answer(() => results(["acquire", granted(1n, { leaseMs: 9000n, depth: 2 })]));
    await settle();
    assert.deepEqual(released(w), [1n, 1n]);
  });

  test("is released when a late renewal succeeds", async () => {
    w.session.batcher.submit(renewOp(h));
    await settle();
    runOut();
    const { grant, stamp: at } = granted(1n, { leaseMs: 9000n });
    w.script.answer(() => results(["renew", { grant, stamp: at }]));
    await settle();
    assert.deepEqual(released(w), [1n]);
    assert.equal(w.session.timed.size, 0); // the hold stays lost
  });

  test("is no longer tracked once the server ends it", () => {
    runOut();
    const lost = { kind: SessionEventKind.LOST, grant: { id: 1n }, ended: EndReason.LEASE_EXPIRED };
    w.session.listener.take(create(EventsResponseSchema, lost), false);
    assert.equal(w.session.forsaken.size, 0);
  });
});

for (const deadline of ["leaseMs", "maxHoldMs"]) {
  test(`HF-11.5: an acquire does not inherit the ${deadline} of an abandoned grant`, async () => {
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

test("an acquire that re-enters an expiring orphan backs off so that the orphan can be released", async (t) => {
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
  test(`HF-11.6: ${what} that predates the event stream is verified when its response arrives`, async () => {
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

describe("after STALE_REQUEST for a waiting request", () => {
  const stale = () => results(["error", create(ErrorSchema, { reason: ErrorReason.STALE_REQUEST })]);

  for (const entered of [false, true]) {
    const what = entered ? " once, even if its owner has re-entered it" : "";
    test(`a grant delivered by a late event is released${what}`, async () => {
      const w = new World();
      const op = w.submit();
      w.script.answer(() => results(["acquire", queued()]));
      await settle();
      w.session.batcher.abandon(op);
      w.script.answer(stale);
      await settle();
      assert.equal(w.session.batcher.acked, op.id); // the request does not block acknowledgements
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

  test("the wait continues if the event stream has no gap", async () => {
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
    const what = gone ? " when the acquire was abandoned" : "";
    test(`the grant is released as an orphan after 10 failed streams${what}`, async (t) => {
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
        t.mock.timers.tick(2000); // the maximum backoff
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

  test("the wait fails if the stream has restarted, and a late grant is released", async () => {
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

  test("a late upgrade is not rolled back, because it no longer has the conversion lock", async () => {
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
