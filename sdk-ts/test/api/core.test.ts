/** Client logic on a virtual clock, against a fake server. */
import assert from "node:assert/strict";
import { AsyncResource } from "node:async_hooks";
import { EventEmitter } from "node:events";
import { afterEach, beforeEach, describe, test } from "node:test";

import { create } from "@bufbuild/protobuf";
import { Code, ConnectError } from "@connectrpc/connect";

import { ErrorReason, ErrorSchema } from "../../src/gen/holdfast/v1/errors_pb.js";
import { AcquireResponseSchema } from "../../src/gen/holdfast/v1/lock_pb.js";
import { EventsResponseSchema, SessionEventKind } from "../../src/gen/holdfast/v1/session_pb.js";
import { EndReason, Outcome } from "../../src/gen/holdfast/v1/types_pb.js";
import { type Handle, HoldfastError, type Mode, type Reason } from "../../src/index.js";
import { ClientFixture, type Results } from "../support/client_fixture.js";
import { granted, queued } from "../support/session_fixture.js";
import { settle, until } from "../support/virtual_time.js";

const hasReason =
  (...reasons: Reason[]) =>
  (e: unknown): boolean =>
    HoldfastError.is(e, ...reasons);

const victim: Results[number] = [
  "acquire",
  create(AcquireResponseSchema, { outcome: Outcome.DEADLOCK_VICTIM, stamp: { index: 9n } }),
];

let f: ClientFixture;
beforeEach(() => (f = new ClientFixture()));
afterEach(() => f.core.close({ release: true }));

test("HF-11.2: a session that expires while opening is replaced", async () => {
  f.openDelays.push(2500, 10);
  assert.equal((await f.core.session()).id, 2n);
  await f.core.close();
  assert.deepEqual(f.closed, [
    [1n, true],
    [2n, false],
  ]);
});

for (const variant of ["acquire", "convert"]) {
  test(`${variant} is cancelled if its retry is rejected after a lost response`, async () => {
    const h = await f.client.lock("b").shared().acquire();
    const requested = variant === "acquire" ? "acquire a" : variant;
    f.overrides.set(requested, () => {
      f.responseGates.set(variant, Promise.reject(new ConnectError("response lost", Code.Unavailable)));
      f.overrides.set(requested, () => {
        throw new ConnectError("rejected by proxy", Code.PermissionDenied);
      });
    });
    const grant = { id: variant === "acquire" ? 2n : h.grantId };
    f.overrides.set("cancel", ["cancel", { outcome: Outcome.GRANTED, grant }]);
    let respond: () => void = () => undefined;
    f.responseGates.set("cancel", new Promise((resolve) => (respond = resolve)));
    const rejected = variant === "acquire" ? f.acquire("a") : h.upgrade();
    await assert.rejects(rejected, hasReason("PERMISSION_DENIED"));
    f.overrides.delete(requested);
    f.responseGates.delete(variant);
    respond();
    await until(() => f.requests.length === 5);
    const rollback = variant === "acquire" ? "release a" : "convert";
    assert.deepEqual(f.requests.slice(1), [requested, requested, "cancel", rollback]);
  });
}

describe("run", () => {
  test("releases the remaining locks when one release fails", async () => {
    const rejection = create(ErrorSchema, { reason: ErrorReason.NOT_HOLDER });
    f.overrides.set("release b", ["error", rejection]);
    const both = f.client.run(async (owner) => {
      await owner.lock("a").acquire();
      await owner.lock("b").acquire();
    });
    await assert.rejects(both, hasReason("NOT_HOLDER"));
    assert.deepEqual([...f.held.values()], ["b"]);
  });

  test("cancels pending acquires when it ends", async () => {
    f.overrides.set("acquire a", ["acquire", queued()]);
    let wait: Promise<unknown> = Promise.resolve();
    await f.client.run(async () => {
      wait = assert.rejects(f.acquire("a"), hasReason("CANCELLED"));
      await settle();
    });
    await settle();
    assert.deepEqual(f.requests, ["acquire a", "cancel"]);
    await wait;
  });

  test("releases a grant that races with its end", async () => {
    for (let ticks = 0; ticks < 100; ticks++) {
      const name = `${ticks}`;
      const requested = new Promise<void>((resolve) => f.overrides.set(`acquire ${name}`, resolve));
      let wait: Promise<unknown> = Promise.resolve();
      await f.client.run(async (owner) => {
        wait = owner.lock(name).acquire().catch((e: unknown) => assert.ok(hasReason("CANCELLED")(e)));
        await requested;
        for (let i = 0; i < ticks; i++) await Promise.resolve();
      });
      await wait;
      await settle();
      assert.deepEqual([...f.held.values()], []);
    }
  });

  test("causes no unhandled rejection for an acquire that was not awaited", async () => {
    f.overrides.set("acquire b", ["acquire", queued()]);
    const failed = f.client.run(async () => {
      void f.client.lock("b").acquire();
      await settle();
      throw new Error("application error");
    });
    await assert.rejects(failed, /application error/);
    await settle(); // an unhandled rejection would fail the test here
  });

  test("lets a callback that outlives it acquire locks", async () => {
    let later = (): Promise<string> => Promise.reject(new Error("never set"));
    await f.client.run(async () => {
      later = AsyncResource.bind(() => f.acquire("a").then((h) => h.release().then(() => "done")));
      await settle();
    });
    assert.equal(await later(), "done");
    assert.deepEqual([...f.held.values()], []);
  });

  test("HF-11.7: cancels pending acquires before retrying a deadlock victim", async () => {
    f.overrides.set("acquire a", victim);
    f.overrides.set("acquire b", ["acquire", queued()]);
    let attempts = 0;
    await f.client.run(async () => {
      if (++attempts === 2) {
        await settle();
        assert.equal(f.requests.at(-1), "cancel");
        f.overrides.clear();
      }
      await Promise.all([f.acquire("a"), f.acquire("b")]);
    });
    assert.equal(attempts, 2);
  });

  test("HF-11.7: does not retry a deadlock victim inside a handle's scope", async () => {
    f.overrides.set("acquire b", victim);
    const a = await f.acquire("a");
    let attempts = 0;
    const run = a.within(() =>
      f.client.run(async () => {
        if (++attempts === 2) throw new Error("again");
        await f.acquire("b");
      }),
    );
    await assert.rejects(run, hasReason("DEADLOCK_VICTIM"));
  });

  test("HF-11.3: fails pending and later acquires after losing a lock", async () => {
    f.overrides.set("acquire b", ["acquire", queued()]);
    const run = f.client.run(async () => {
      const a = await f.acquire("a");
      const lost = (e: unknown): boolean => e === a.lost;
      const wait = assert.rejects(f.acquire("b"), lost);
      await settle();
      await f.emitLoss(a);
      assert.equal(f.requests.at(-1), "cancel");
      await wait;
      await assert.rejects(
        f.client.run(() => f.acquire("c")),
        lost,
      );
      await f.acquire("c");
    });
    await assert.rejects(run, hasReason("LOST"));
    assert.ok(!f.requests.includes("acquire c"));
  });

  test("HF-11.3: does not continue in a new session after its session expires", async () => {
    const run = f.client.run(async () => {
      await f.acquire("a");
      f.now += 31_000;
      await f.acquire("b");
    });
    await assert.rejects(run, hasReason("LOST"));
    assert.deepEqual(f.requests, ["acquire a"]);
  });

  test("HF-11.7: retries after its locks are released to break a deadlock", async () => {
    let attempts = 0;
    await f.client.run(async () => {
      const a = await f.acquire("a");
      if (++attempts === 1) await f.emitLoss(a, EndReason.DEADLOCK_VICTIM);
      await f.acquire("b");
    });
    assert.equal(attempts, 2);
  });
});

describe("an upgrade that is granted after cancellation", () => {
  let h: Handle;
  let cancelUpgrade: () => Promise<void>;

  beforeEach(async () => {
    h = await f.client.lock("a").shared().acquire();
    h.hold.reentered = true; // an earlier re-entry must not prevent the rollback
    const controller = new AbortController();
    f.overrides.set("convert", ["convert", queued()]);
    const upgrade = assert.rejects(h.upgrade({ signal: controller.signal }), hasReason("CANCELLED"));
    cancelUpgrade = () => {
      controller.abort();
      return upgrade;
    };
    await settle();
    f.requests.length = 0;
    f.overrides.set("cancel", ["cancel", granted(1n, { index: 11n, mode: "exclusive" })]);
    f.overrides.set("acquire a", ["acquire", granted(1n, { index: 12n, mode: "exclusive" })]);
    f.overrides.set("convert", ["convert", granted(1n, { index: 13n, mode: "shared" })]);
  });

  /** Cancels the upgrade and delays the rollback's response until the returned function is called. */
  async function startRollback(): Promise<() => void> {
    let respond: () => void = () => undefined;
    f.responseGates.set("convert", new Promise((resolve) => (respond = resolve)));
    await cancelUpgrade();
    await settle();
    f.now += 10;
    assert.deepEqual(f.requests.splice(0), ["cancel", "convert"]);
    return respond;
  }

  for (const released of [false, true]) {
    const variant = released ? " after the handle is released" : "";
    test(`is rolled back, and a racing reentrant acquire is retried${variant}`, async () => {
      const session = await f.core.session();
      const respond = await startRollback();
      if (released) void h.release();
      const inner = f.acquire("a", { owner: h.owner });
      await settle();
      f.now += 10; // make the rollback's batch overdue
      session.batcher.scheduleFlush();
      await settle();
      const requested = released ? ["release a", "acquire a", "release nothing"] : ["acquire a", "release a"];
      assert.deepEqual(f.requests.splice(0), requested);
      f.overrides.delete("acquire a");
      respond();
      assert.equal((await inner).grantId, 2n);
      assert.deepEqual(f.requests, ["acquire a"]);
    });
  }

  test("is rolled back before the next upgrade starts", async () => {
    const respond = await startRollback();
    const upgrade = h.upgrade();
    await settle();
    f.overrides.set("convert", ["convert", granted(1n, { index: 14n, mode: "exclusive" })]);
    respond();
    await upgrade;
    assert.deepEqual(f.requests, ["convert"]);
    assert.equal(h.claims[0]?.mode, "exclusive");
  });

  test("is kept if another acquire has re-entered the grant", async () => {
    const inner = await f.acquire("a", { owner: h.owner });
    await cancelUpgrade();
    await settle();
    assert.equal(inner.claims[0]?.mode, "exclusive");
    assert.deepEqual(f.requests, ["acquire a", "cancel"]);
  });
});

test("an acquire that races with a downgrade is retried", async () => {
  const session = await f.core.session();
  const h = await f.acquire("a");
  f.overrides.set("acquire a", ["acquire", queued()]);
  const inner = f.acquire("a", { owner: h.owner, leaseMs: 1000 }); // request ID 2
  await settle();
  f.overrides.delete("acquire a");
  f.overrides.set("convert", ["convert", granted(1n, { index: 12n, mode: "shared" })]);
  await h.downgrade();
  const { grant, stamp } = granted(1n, { index: 11n, mode: "exclusive" });
  const outcome = { kind: SessionEventKind.OUTCOME, requestId: 2n, outcome: Outcome.GRANTED };
  session.events.handleEvent(create(EventsResponseSchema, { ...outcome, grant: grant!, stamp: stamp! }), false);
  assert.equal((await inner).grantId, 2n);
  assert.deepEqual(f.requests.slice(-2), ["release a", "acquire a"]);
});

test("a grant is not downgraded while another handle shares it", async () => {
  const both = f.client.lockAll(["a", "b"]);
  const outer = await both.acquire();
  const { claims } = outer;
  const inner = await both.acquire({ owner: outer.owner });
  await inner.downgrade();
  await inner.convert("a", "shared");
  await inner.drop("b");
  assert.deepEqual(inner.claims, claims);
  await inner.release();
  assert.deepEqual(f.requests, ["acquire a"]);
  f.overrides.set("convert", ["convert", granted(1n, { index: 11n, mode: "exclusive" })]);
  await outer.drop("b");
  assert.deepEqual(f.requests, ["acquire a", "convert"]);
  assert.deepEqual(outer.claims, [{ name: "a", mode: "exclusive" }]);
});

test("HF-11.5: reacquiring after a local expiry does not inherit the old lease", async () => {
  const owner = f.client.owner();
  f.overrides.set("acquire a", ["acquire", granted(9n, { leaseMs: 2000n })]);
  const lost = await f.acquire("a", { owner, leaseMs: 1000 });
  f.now = 945;
  assert.equal(lost.held, false);
  f.requests.length = 0;
  f.overrides.set("acquire a", ["acquire", granted(9n, { leaseMs: 2000n, depth: 2 })]);
  f.overrides.set("release nothing", () => f.overrides.delete("acquire a"));
  const again = await Promise.all([1, 2].map(() => f.acquire("a", { owner })));
  const releases = ["release nothing", "release nothing", "release nothing"];
  assert.deepEqual(f.requests, ["acquire a", "acquire a", ...releases, "acquire a", "acquire a"]);
  f.now += 1000; // past the old lease, even with the updated anchor
  assert.deepEqual(
    again.map((h) => h.held),
    [true, true],
  );
});

test("a wait is granted by polling when the event stream cannot be opened", async () => {
  f.streamsFail = true;
  f.overrides.set("acquire a", ["acquire", queued()]);
  const wait = f.acquire("a");
  await until(() => f.requests.length >= 3);
  f.overrides.delete("acquire a");
  assert.ok((await wait).held);
});

describe("Handle.signal", () => {
  test("HF-11.2: checks its own and enclosing deadlines when it is read", async () => {
    const a = await f.acquire("a");
    const { signal } = await a.within(() => f.acquire("b"));
    const b = await a.within(() => f.acquire("c"));
    assert.ok(!signal.aborted);
    f.now += 31_000;
    assert.ok(a.signal.aborted && b.signal.aborted);
    assert.equal(a.signal.reason, a.lost);
  });

  test("HF-11.2: is aborted by the loss of an outer lock after an intermediate lock is released", async () => {
    const a = await f.acquire("a");
    const { signal } = await a.within(() => f.client.lock("b").using(() => f.acquire("c")));
    assert.ok(!signal.aborted);
    await f.emitLoss(a);
    assert.equal(signal.reason, a.lost);
  });
});

test("event listeners run outside any scope", async () => {
  const tokens: Promise<bigint>[] = [];
  const again = (): void => void tokens.push(f.acquire("a").then((h) => h.token));
  await f.client.run(async () => {
    const a = await f.acquire("a"); // opens the session inside the run's scope
    const [b, c] = await Promise.all([f.acquire("b"), f.acquire("c")]);
    b.addEventListener("lost", again);
    b.signal.addEventListener("abort", again);
    c.signal.addEventListener("abort", again);
    await c.release();
    await f.emitLoss(b);
    assert.equal(new Set([a.token, ...(await Promise.all(tokens))]).size, 4);
  });
});

test("a polyfilled AbortSignal cancels a wait", async () => {
  const emitter = new EventEmitter(); // like many polyfills, it accepts only function listeners
  const polyfill = {
    aborted: false,
    addEventListener: (type: string, listener: () => void) => void emitter.on(type, listener),
    removeEventListener: (type: string, listener: () => void) => void emitter.off(type, listener),
  } as AbortSignal;
  await f.core.session();
  await (await f.acquire("a", { signal: polyfill })).release();
  f.overrides.set("acquire b", ["acquire", queued()]);
  const wait = assert.rejects(f.acquire("b", { signal: polyfill }), hasReason("CANCELLED"));
  await settle();
  Object.assign(polyfill, { aborted: true });
  emitter.emit("abort");
  await wait;
});

test("lockAll merges the defaults of its locks", () => {
  const { client } = f;
  const owner = client.owner();
  const a = owner.lock("a", { leaseMs: 1000, priority: 1 });
  const all = client.lockAll([a, "b", client.lock("c", { priority: 2, waitMs: 5 })], { waitMs: 7 });
  assert.deepEqual(all.defaults, { owner, leaseMs: 1000, priority: 2, waitMs: 7 });
});

test("HF-11.3: a grant that arrives already lost still dispatches the lost event", async () => {
  f.overrides.set("acquire a", ["acquire", { ...granted(1n), ended: EndReason.REVOKED }]);
  const h = await f.client.election("a").campaign();
  let lostEvents = 0;
  h.addEventListener("lost", () => lostEvents++);
  await settle();
  assert.equal(lostEvents, 1);
});

test("HF-11.1: the session is renewed immediately after a suspend", async () => {
  await f.acquire("a");
  const session = await f.core.session();
  f.now += 2000;
  session.checkDeadlines();
  await settle();
  assert.equal(f.renewals, 1);
});

test("HF-11.5: a handle that inherited its token expires with its parent, before any timer fires", async () => {
  f.overrides.set("acquire a", ["acquire", granted(9n, { leaseMs: 2000n })]);
  const parent = await f.acquire("a", { leaseMs: 1000 });
  const nested = granted(10n);
  nested.grant!.token = parent.token;
  f.overrides.set("acquire a", ["acquire", nested]);
  f.held.set(10n, "child");
  const child = await f.acquire("a", { parent });
  assert.equal(child.remainingMs, parent.remainingMs);
  f.now = 945;
  assert.equal(child.held, false);
  await settle();
  assert.equal(f.requests.at(-1), "release child");
});

test("HF-11.5: a conversion from S to IX succeeds if it is cancelled during the downgrade from SIX", async () => {
  const h = await f.client.lock("a").shared().acquire();
  const cancel = new AbortController();
  const response = (index: bigint, mode: Mode): Results[number] => ["convert", granted(1n, { index, mode })];
  f.overrides.set("convert", response(11n, "shared-intention-exclusive"));
  const upgraded = Promise.withResolvers<undefined>();
  f.responseGates.set("convert", upgraded.promise);
  const conversion = h.convert("a", "intention-exclusive", { signal: cancel.signal });
  await settle();
  upgraded.resolve(undefined);
  let respond = (): void => undefined;
  f.responseGates.set("convert", new Promise((resolve) => (respond = resolve)));
  f.overrides.set("convert", response(12n, "intention-exclusive"));
  await settle();
  cancel.abort();
  await conversion;
  assert.equal(h.claims[0]?.mode, "shared-intention-exclusive");
  respond();
  await settle();
  assert.deepEqual([h.claims[0].mode, f.requests], ["intention-exclusive", ["acquire a", "convert", "convert"]]);
});

test("a session that is lost without a detail is logged with its reason alone", async (t) => {
  const errors: string[] = [];
  const f = new ClientFixture({ logger: { error: (message) => void errors.push(message) } });
  t.after(() => f.client.close({ release: true }));
  (await f.core.session()).endedByServer("EXPIRED", "");
  assert.deepEqual(errors, ["holdfast: session 1 is lost: expired"]);
});
