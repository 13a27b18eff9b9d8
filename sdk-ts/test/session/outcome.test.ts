/** Late, lost and rejected responses must not leak grants. */
import assert from "node:assert/strict";
import { beforeEach, describe, test } from "node:test";

import { create } from "@bufbuild/protobuf";
import { Code, ConnectError } from "@connectrpc/connect";

import { Core } from "../../src/api/core.js";
import { resolveConfig } from "../../src/api/options.js";
import { HoldfastError } from "../../src/errors.js";
import { ErrorReason, ErrorSchema } from "../../src/gen/holdfast/v1/errors_pb.js";
import { type ExecuteRequest, type ExecuteResponse, LockSchema } from "../../src/gen/holdfast/v1/lock_pb.js";
import { EventsResponseSchema, SessionEventKind } from "../../src/gen/holdfast/v1/session_pb.js";
import { EndReason, Outcome } from "../../src/gen/holdfast/v1/types_pb.js";
import { nodePlatform } from "../../src/platform/node.js";
import { convertOp, renewOp } from "../../src/session/requests.js";
import type { Hold } from "../../src/session/state.js";
import { callError } from "../../src/transport/call_error.js";
import { granted, queued, results, SessionFixture } from "../support/session_fixture.js";
import { settle, sleep, until } from "../support/virtual_time.js";

const operationKinds = (batch: ExecuteRequest) => batch.operations.map((options) => options.operation.case);
/** Returns the grant IDs of all releases sent, in order. */
const released = (f: SessionFixture) =>
  f.server.batches
    .flatMap((batch) => batch.operations)
    .flatMap(({ operation: options }) => (options.case === "release" ? [options.value.grantId] : []));

test("releases and cancels are retried while a proxy rejects every request", async () => {
  const f = new SessionFixture();
  const h = await f.hold();
  const waiting = f.submit("b");
  f.server.respond(() => results(["acquire", queued()]));
  await settle();
  const before = f.server.batches.length;
  const release = h.releaseRef()!;
  f.session.batcher.submit(release);
  f.session.batcher.abandon(waiting);
  const other = f.submit("c");
  for (let i = 0; i < 10; i++) {
    f.server.respond(() => callError(new ConnectError("no route", Code.NotFound), "http://one:1"));
  }
  const rejected = (): boolean => release.done || f.server.batches.length > before + 10;
  await until(rejected);
  assert.equal(other.error?.reason, "INTERNAL");
  assert.ok(!release.done && !waiting.done);
  const responder = (r: ExecuteRequest): ExecuteResponse =>
    results(
      ...r.operations.map(({ operation: options }): [never, unknown] => [
        options.case as never,
        options.case === "cancel" ? { outcome: Outcome.CANCELLED } : {},
      ]),
    );
  f.server.respond(responder);
  f.server.respond(responder);
  await until(() => release.done && waiting.done);
  assert.equal(release.error, undefined);
  assert.equal(waiting.error?.reason, "CANCELLED");
});

// While cluster time is stalled, the server expires nothing (HF-2.6) and keeps the grant's depth.
describe("a lease that has expired only on the client", () => {
  let f: SessionFixture;
  let h: Hold;

  beforeEach(async () => {
    f = new SessionFixture();
    h = await f.hold(1n, { leaseMs: 2000n });
  });

  const expireLease = (): void => {
    f.advanceTo(1);
    assert.equal(h.check()?.lostReason, "expired");
  };

  test("has its old depth released when it is reacquired", async () => {
    f.submit("a", h.owner);
    f.server.respond(() => results(["acquire", granted(1n, { leaseMs: 2000n, depth: 2 })]));
    await settle();
    expireLease();
    const again = f.submit("a", h.owner, 8000);
    f.server.respond(() => results(["acquire", granted(1n, { leaseMs: 9000n, depth: 3 })]));
    f.server.respond(() => results(["release", {}], ["release", {}]));
    await settle();
    assert.deepEqual(released(f), [1n, 1n]);
    assert.notEqual(again.hold, h);
    assert.equal(again.hold?.check(), undefined);
    f.session.batcher.submit(again.hold!.releaseRef()!);
    await settle();
    assert.deepEqual(released(f), [1n, 1n, 1n]);
  });

  test("is fully released when an abandoned acquire re-enters it", async () => {
    expireLease();
    const again = f.submit("a", h.owner);
    await settle();
    f.session.batcher.abandon(again);
    f.server.respond(() => results(["acquire", granted(1n, { leaseMs: 9000n, depth: 2 })]));
    await settle();
    assert.deepEqual(released(f), [1n, 1n]);
  });

  test("is released when a late renewal succeeds", async () => {
    f.session.batcher.submit(renewOp(h));
    await settle();
    expireLease();
    const { grant, stamp } = granted(1n, { leaseMs: 9000n });
    f.server.respond(() => results(["renew", { grant, stamp }]));
    await settle();
    assert.deepEqual(released(f), [1n]);
    assert.equal(f.session.expiries.size, 0); // the hold stays lost
  });

  test("is no longer tracked once the server ends it", () => {
    expireLease();
    const lost = { kind: SessionEventKind.LOST, grant: { id: 1n }, ended: EndReason.LEASE_EXPIRED };
    f.session.events.handleEvent(create(EventsResponseSchema, lost), false);
    assert.equal(f.session.pendingReleases.size, 0);
  });
});

for (const deadline of ["leaseMs", "maxHoldMs"]) {
  test(`HF-11.5: an acquire does not inherit the ${deadline} of an abandoned grant`, async () => {
    const f = new SessionFixture();
    const abandoned = f.submit();
    await settle();
    f.session.batcher.abandon(abandoned);
    const next = f.submit("a", abandoned.owner);
    const timed = (depth: number) => granted(1n, { [deadline]: 2000n, depth });
    f.server.respond(() => results(["acquire", timed(1)]));
    f.server.respond(() => results(["cancel", {}], ["acquire", timed(2)], ["release", {}]));
    await settle();
    assert.deepEqual(operationKinds(f.server.batches[1]!), ["cancel", "acquire", "release"]);
    assert.deepEqual(released(f), [1n, 1n]);
    assert.ok(next.hold === undefined && next.retryAfter !== undefined);
  });
}

test("an acquire that re-enters an expiring orphan backs off so that the orphan can be released", async (t) => {
  const f = new SessionFixture();
  const core = new Core(resolveConfig({ endpoints: "one:1" }), { ...nodePlatform(), lookup: undefined });
  t.mock.method(core, "session", () => Promise.resolve(f.session));
  const acquired = core.acquire({ claims: [{ name: "a", mode: "exclusive" }] }, {});
  const responder = ({ operations }: ExecuteRequest): ExecuteResponse =>
    results(
      ...operations.map(({ operation: options }): [typeof options.case, unknown] => [
        options.case,
        options.case === "acquire" ? granted(1n, { maxHoldMs: 20_000n, depth: 2 }) : {},
      ]),
    );
  for (let i = 0; i < 3; i++) f.server.respond(responder);
  await settle();
  assert.deepEqual(f.server.batches.flatMap(operationKinds), ["acquire", "release", "acquire", "release"]);
  assert.deepEqual(f.session.batcher.pendingOps(), []);
  f.server.respond(() => results(["acquire", granted(2n)]));
  await sleep(50);
  assert.equal((await acquired).grantId, 2n);
});

for (const leaseMs of [0n, 20_000n]) {
  const variant = leaseMs === 0n ? "a grant" : "a lease";
  test(`HF-11.6: ${variant} that predates the event stream is verified when its response arrives`, async () => {
    const f = new SessionFixture();
    const op = f.submit();
    await settle();
    f.restartStream(30n);
    f.server.respond(() => results(["acquire", granted(1n, { leaseMs })]));
    await settle();
    assert.equal(op.hold?.lost, undefined);
    assert.deepEqual(f.server.reads, leaseMs === 0n ? [] : ["a"]);
    assert.deepEqual(f.server.batches.slice(1).flatMap(operationKinds), leaseMs === 0n ? ["renew"] : []);
  });
}

describe("after STALE_REQUEST for a waiting request", () => {
  const stale = () => results(["error", create(ErrorSchema, { reason: ErrorReason.STALE_REQUEST })]);

  for (const reentered of [false, true]) {
    const variant = reentered ? " once, even if its owner has re-entered it" : "";
    test(`a grant delivered by a late event is released${variant}`, async () => {
      const f = new SessionFixture();
      const op = f.submit();
      f.server.respond(() => results(["acquire", queued()]));
      await settle();
      f.session.batcher.abandon(op);
      f.server.respond(stale);
      await settle();
      assert.equal(f.session.batcher.acked, op.id); // the request does not block acknowledgements
      if (reentered) {
        f.submit("a", op.owner);
        f.server.respond(() => results(["acquire", granted(1n, { index: 12n, depth: 2 })]));
        await settle();
      }
      f.emitOutcome(op, granted(1n, { index: 11n }));
      f.emitOutcome(op, granted(1n, { index: 11n }));
      await settle();
      assert.deepEqual(released(f), [1n]);
      assert.equal(f.session.holds.size, reentered ? 1 : 0);
    });
  }

  test("the wait continues if the event stream has no gap", async () => {
    const f = new SessionFixture();
    f.restartStream(5n);
    const op = f.submit();
    f.server.respond(() => results(["acquire", queued()]));
    await settle();
    f.session.batcher.enqueue(op);
    f.server.respond(stale);
    await settle();
    assert.equal(f.server.batches.length, 2);
    assert.equal(op.done, false);
    f.emitOutcome(op, granted(1n, { index: 21n }));
    assert.equal(op.hold?.id, 1n);
  });

  for (const abandoned of [false, true]) {
    const variant = abandoned ? " when the acquire was abandoned" : "";
    test(`the grant is released as an orphan after 10 failed streams${variant}`, async (t) => {
      const f = new SessionFixture();
      const { events, context } = f.session;
      f.restartStream(5n);
      const op = f.submit();
      f.server.respond(() => results(["acquire", queued()]));
      await settle();
      const orphan = { sessionId: 7n, owner: op.owner!.key, grant: { id: 1n } };
      t.mock.method(events, "readLock", () => Promise.resolve(create(LockSchema, { holders: [orphan] })));
      const streams = t.mock.method(context.transport, "stream", () => {
        throw new HoldfastError("RATE_LIMITED");
      });
      if (abandoned) {
        f.session.batcher.abandon(op);
        f.server.respond(stale);
        await settle();
      }
      void events.run();
      for (let i = 0; i < 10; i++) {
        assert.deepEqual([op.done, released(f)], [abandoned, []]);
        if (!abandoned) f.server.respond(stale);
        await until(() => streams.mock.callCount() > i + 1);
      }
      assert.equal(op.error?.reason, "STALE_REQUEST");
      await sleep(2000);
      assert.deepEqual(released(f), [1n]);
    });
  }

  test("the wait fails if the stream has restarted, and a late grant is released", async () => {
    const f = new SessionFixture();
    f.restartStream(5n);
    const op = f.submit();
    f.server.respond(() => results(["acquire", queued()]));
    await settle();
    f.restartStream(20n);
    f.server.respond(stale);
    await settle();
    assert.equal(op.error?.reason, "STALE_REQUEST");
    f.emitOutcome(op, granted(1n, { index: 21n }));
    await settle();
    assert.deepEqual(released(f), [1n]);
    assert.equal(op.hold, undefined);
  });

  test("a late upgrade is not rolled back, because it no longer has the conversion lock", async () => {
    const f = new SessionFixture();
    const hold = await f.hold(1n, { mode: "shared" });
    const params = { waitMs: 1000, priority: 0, onDeadlock: "abort-wait" } as const;
    const op = convertOp(hold, "a", "exclusive", params);
    op.previousMode = "shared";
    f.session.batcher.submit(op);
    f.server.respond(() => results(["convert", queued()]));
    await settle();
    f.session.batcher.abandon(op);
    f.server.respond(stale);
    await settle();
    const before = f.server.batches.length;
    f.emitOutcome(op, granted(1n, { index: 11n, mode: "exclusive" }));
    await settle();
    assert.equal(f.server.batches.length, before);
    assert.equal(hold.mode("a"), "exclusive");
  });
});
