/** Client logic on a virtual clock, against a fake server. */
import assert from "node:assert/strict";
import { EventEmitter } from "node:events";
import { AsyncResource } from "node:async_hooks";
import { afterEach, beforeEach, describe, test } from "node:test";

import { create } from "@bufbuild/protobuf";
import { Code, ConnectError } from "@connectrpc/connect";

import { ErrorReason, ErrorSchema } from "../src/gen/holdfast/v1/errors_pb.js";
import { AcquireResponseSchema } from "../src/gen/holdfast/v1/lock_pb.js";
import { EventsResponseSchema, SessionEventKind } from "../src/gen/holdfast/v1/session_pb.js";
import { EndReason, Outcome } from "../src/gen/holdfast/v1/types_pb.js";
import { type Handle, HoldfastError, type Mode, type Reason } from "../src/index.js";
import { granted, queued, settle } from "./fakes.js";
import { type Results, World } from "./world.js";

const is =
  (...reasons: Reason[]) =>
  (e: unknown): boolean =>
    HoldfastError.is(e, ...reasons);

const victim: Results[number] = [
  "acquire",
  create(AcquireResponseSchema, { outcome: Outcome.DEADLOCK_VICTIM, stamp: { index: 9n } }),
];

let world: World;
beforeEach(() => (world = new World()));
afterEach(() => world.core.close());

test("HF-11.2: a session that expires while opening is replaced", async () => {
  world.took.push(2500, 10);
  assert.equal((await world.core.session()).id, 2n);
  await world.core.close();
  assert.deepEqual(world.closed, [[1n, true], [2n, false]]);
});

for (const what of ["acquire", "convert"]) {
  test(`${what} is cancelled if its retry is rejected after a lost response`, async (t) => {
    t.mock.method(Math, "random", () => 0);
    const h = await world.client.lock("b").shared().acquire();
    const asked = what === "acquire" ? "acquire a" : what;
    world.answers.set(asked, () => {
      world.slow.set(what, Promise.reject(new ConnectError("response lost", Code.Unavailable)));
      world.answers.set(asked, () => {
        throw new ConnectError("rejected by proxy", Code.PermissionDenied);
      });
    });
    const grant = { id: what === "acquire" ? 2n : h.grantId };
    world.answers.set("cancel", ["cancel", { outcome: Outcome.GRANTED, grant }]);
    let answer: () => void = () => undefined;
    world.slow.set("cancel", new Promise((resolve) => (answer = resolve)));
    const refused = what === "acquire" ? world.acquire("a") : h.upgrade();
    await assert.rejects(refused, is("PERMISSION_DENIED"));
    world.answers.delete(asked);
    world.slow.delete(what);
    answer();
    await settle(20);
    const undone = what === "acquire" ? "release a" : "convert";
    assert.deepEqual(world.asked.slice(1), [asked, asked, "cancel", undone]);
  });
}

describe("run", () => {
  test("releases the remaining locks when one release fails", async () => {
    const refusal = create(ErrorSchema, { reason: ErrorReason.NOT_HOLDER });
    world.answers.set("release b", ["error", refusal]);
    const both = world.client.run(async () => {
      await world.acquire("a");
      await world.acquire("b");
    });
    await assert.rejects(both, is("NOT_HOLDER"));
    assert.deepEqual([...world.held.values()], ["b"]);
  });

  test("cancels pending acquires when it ends", async () => {
    world.answers.set("acquire a", ["acquire", queued()]);
    let wait: Promise<unknown> = Promise.resolve();
    await world.client.run(async () => {
      wait = assert.rejects(world.acquire("a"), is("CANCELLED"));
      await settle();
    });
    await settle();
    assert.deepEqual(world.asked, ["acquire a", "cancel"]);
    await wait;
  });

  test("releases a grant that races with its end", async () => {
    for (let turns = 0; turns < 100; turns++) {
      const name = `${turns}`;
      const asked = new Promise<void>((resolve) => world.answers.set(`acquire ${name}`, resolve));
      let wait: Promise<unknown> = Promise.resolve();
      await world.client.run(async () => {
        wait = world.acquire(name).catch((e: unknown) => assert.ok(is("CANCELLED")(e)));
        await asked;
        for (let i = 0; i < turns; i++) await Promise.resolve();
      });
      await wait;
      await settle();
      assert.deepEqual([...world.held.values()], []);
    }
  });

  test("causes no unhandled rejection for an acquire that was not awaited", async () => {
    world.answers.set("acquire b", ["acquire", queued()]);
    const failed = world.client.run(async () => {
      void world.client.lock("b").acquire();
      await settle();
      throw new Error("application error");
    });
    await assert.rejects(failed, /application error/);
    await settle(); // an unhandled rejection would fail the test here
  });

  test("lets a callback that outlives it call using", async () => {
    let later = (): Promise<string> => Promise.reject(new Error("never set"));
    await world.client.run(async () => {
      later = AsyncResource.bind(() => world.client.lock("a").using(() => "done"));
      await settle();
    });
    assert.equal(await later(), "done");
    assert.deepEqual([...world.held.values()], []);
  });

  test("HF-11.7: cancels pending acquires before retrying a deadlock victim", async () => {
    world.answers.set("acquire a", victim);
    world.answers.set("acquire b", ["acquire", queued()]);
    let attempts = 0;
    await world.client.run(async () => {
      if (++attempts === 2) {
        await settle();
        assert.equal(world.asked.at(-1), "cancel");
        world.answers.clear();
      }
      await Promise.all([world.acquire("a"), world.acquire("b")]);
    });
    assert.equal(attempts, 2);
  });

  test("HF-11.7: does not retry a deadlock victim inside a handle's scope", async () => {
    world.answers.set("acquire b", victim);
    const a = await world.acquire("a");
    let attempts = 0;
    const run = a.within(() =>
      world.client.run(async () => {
        if (++attempts === 2) throw new Error("again");
        await world.acquire("b");
      }),
    );
    await assert.rejects(run, is("DEADLOCK_VICTIM"));
  });

  test("HF-11.3: fails pending and later acquires after losing a lock", async () => {
    world.answers.set("acquire b", ["acquire", queued()]);
    const run = world.client.run(async () => {
      const a = await world.acquire("a");
      const lost = (e: unknown): boolean => e === a.lost;
      const wait = assert.rejects(world.acquire("b"), lost);
      await settle();
      await world.end(a);
      assert.equal(world.asked.at(-1), "cancel");
      await wait;
      await assert.rejects(world.client.run(() => world.acquire("c")), lost);
      await world.acquire("c");
    });
    await assert.rejects(run, is("LOST"));
    assert.ok(!world.asked.includes("acquire c"));
  });

  test("HF-11.3: does not continue in a new session after its session expires", async () => {
    const run = world.client.run(async () => {
      await world.acquire("a");
      world.now += 31_000;
      await world.acquire("b");
    });
    await assert.rejects(run, is("LOST"));
    assert.deepEqual(world.asked, ["acquire a"]);
  });

  test("HF-11.7: retries after its locks are released to break a deadlock", async () => {
    let attempts = 0;
    await world.client.run(async () => {
      const a = await world.acquire("a");
      if (++attempts === 1) await world.end(a, EndReason.DEADLOCK_VICTIM);
      await world.acquire("b");
    });
    assert.equal(attempts, 2);
  });
});

describe("an upgrade that is granted after cancellation", () => {
  let h: Handle;
  let leave: () => Promise<void>;

  beforeEach(async () => {
    h = await world.client.lock("a").shared().acquire();
    h.hold.reentered = true; // an earlier re-entry must not prevent the rollback
    const cut = new AbortController();
    world.answers.set("convert", ["convert", queued()]);
    const upgrade = assert.rejects(h.upgrade({ signal: cut.signal }), is("CANCELLED"));
    leave = () => {
      cut.abort();
      return upgrade;
    };
    await settle();
    world.asked.length = 0;
    world.answers.set("cancel", ["cancel", granted(1n, { index: 11n, mode: "exclusive" })]);
    world.answers.set("acquire a", ["acquire", granted(1n, { index: 12n, mode: "exclusive" })]);
    world.answers.set("convert", ["convert", granted(1n, { index: 13n, mode: "shared" })]);
  });

  /** Cancels the upgrade and delays the rollback's response until the returned function is called. */
  async function undoing(): Promise<() => void> {
    let answer: () => void = () => undefined;
    world.slow.set("convert", new Promise((resolve) => (answer = resolve)));
    await leave();
    await settle();
    world.now += 10;
    assert.deepEqual(world.asked.splice(0), ["cancel", "convert"]);
    return answer;
  }

  for (const released of [false, true]) {
    const what = released ? " after the handle is released" : "";
    test(`is rolled back, and a racing reentrant acquire is retried${what}`, async () => {
      const answer = await undoing();
      if (released) void h.release();
      const inner = world.acquire("a", { owner: h.owner });
      await settle();
      world.now += 10; // make the rollback's batch overdue
      h.hold.session.batcher.pump();
      await settle();
      const asked = released ? ["release a", "acquire a", "release nothing"] : ["acquire a", "release a"];
      assert.deepEqual(world.asked.splice(0), asked);
      world.answers.delete("acquire a");
      answer();
      assert.equal((await inner).grantId, 2n);
      assert.deepEqual(world.asked, ["acquire a"]);
    });
  }

  test("is rolled back before the next upgrade starts", async () => {
    const answer = await undoing();
    const upgrade = h.upgrade();
    await settle();
    world.answers.set("convert", ["convert", granted(1n, { index: 14n, mode: "exclusive" })]);
    answer();
    await upgrade;
    assert.deepEqual(world.asked, ["convert"]);
    assert.equal(h.claims[0]?.mode, "exclusive");
  });

  test("is kept if another acquire has re-entered the grant", async () => {
    const inner = await world.acquire("a", { owner: h.owner });
    await leave();
    await settle();
    assert.equal(inner.claims[0]?.mode, "exclusive");
    assert.deepEqual(world.asked, ["acquire a", "cancel"]);
  });
});

test("an acquire that races with a downgrade is retried", async () => {
  const session = await world.core.session();
  const h = await world.acquire("a");
  world.answers.set("acquire a", ["acquire", queued()]);
  const inner = world.acquire("a", { owner: h.owner, leaseMs: 1000 }); // request ID 2
  await settle();
  world.answers.delete("acquire a");
  world.answers.set("convert", ["convert", granted(1n, { index: 12n, mode: "shared" })]);
  await h.downgrade();
  const { grant, stamp } = granted(1n, { index: 11n, mode: "exclusive" });
  const outcome = { kind: SessionEventKind.OUTCOME, requestId: 2n, outcome: Outcome.GRANTED };
  session.listener.take(create(EventsResponseSchema, { ...outcome, grant: grant!, stamp: stamp! }), false);
  assert.equal((await inner).grantId, 2n);
  assert.deepEqual(world.asked.slice(-2), ["release a", "acquire a"]);
});

test("a grant is not downgraded while another handle shares it", async () => {
  const both = world.client.lockAll(["a", "b"]);
  const outer = await both.acquire();
  const { claims } = outer;
  const inner = await both.acquire({ owner: outer.owner });
  await inner.downgrade();
  await inner.convert("a", "shared");
  await inner.drop("b");
  assert.deepEqual(inner.claims, claims);
  await inner.release();
  assert.deepEqual(world.asked, ["acquire a"]);
  world.answers.set("convert", ["convert", granted(1n, { index: 11n, mode: "exclusive" })]);
  await outer.drop("b");
  assert.deepEqual(world.asked, ["acquire a", "convert"]);
  assert.deepEqual(outer.claims, [{ name: "a", mode: "exclusive" }]);
});

test("HF-11.5: reacquiring after a local expiry does not inherit the old lease", async () => {
  const owner = world.client.owner();
  world.answers.set("acquire a", ["acquire", granted(9n, { leaseMs: 2000n })]);
  const lost = await world.acquire("a", { owner, leaseMs: 1000 });
  world.now = 945;
  assert.equal(lost.held, false);
  world.asked.length = 0;
  world.answers.set("acquire a", ["acquire", granted(9n, { leaseMs: 2000n, depth: 2 })]);
  world.answers.set("release nothing", () => world.answers.delete("acquire a"));
  const again = await Promise.all([1, 2].map(() => world.acquire("a", { owner })));
  const back = ["release nothing", "release nothing", "release nothing"];
  assert.deepEqual(world.asked, ["acquire a", "acquire a", ...back, "acquire a", "acquire a"]);
  world.now += 1000; // past the old lease, even with the updated anchor
  assert.deepEqual(again.map((h) => h.held), [true, true]);
});

test("a wait is granted by polling when the event stream cannot be opened", { timeout: 10_000 }, async (t) => {
  t.mock.method(Math, "random", () => 0);
  world.mute = true;
  world.answers.set("acquire a", ["acquire", queued()]);
  const wait = world.acquire("a");
  while (world.asked.length < 3) await settle();
  world.answers.delete("acquire a");
  assert.ok((await wait).held);
});

describe("Handle.signal", () => {
  test("HF-11.2: checks its own and enclosing deadlines when it is read", async () => {
    const a = await world.acquire("a");
    const { signal } = await a.within(() => world.acquire("b"));
    const b = await a.within(() => world.acquire("c"));
    assert.ok(!signal.aborted);
    world.now += 31_000;
    assert.ok(a.signal.aborted && b.signal.aborted);
    assert.equal(a.signal.reason, a.lost);
  });

  test("HF-11.2: is aborted by the loss of an outer lock after an intermediate lock is released", async () => {
    const a = await world.acquire("a");
    const b = await a.within(() => world.acquire("b"));
    const c = await b.within(() => world.acquire("c"));
    const { signal } = c;
    await b.release();
    assert.ok(!signal.aborted);
    await world.end(a);
    assert.equal(signal.reason, a.lost);
  });
});

test("event listeners run outside any scope", async () => {
  const tokens: Promise<bigint>[] = [];
  const again = (): void => void tokens.push(world.acquire("a").then((h) => h.token));
  await world.client.run(async () => {
    const a = await world.acquire("a"); // opens the session inside the run's scope
    const [b, c] = await Promise.all([world.acquire("b"), world.acquire("c")]);
    b.addEventListener("lost", again);
    b.signal.addEventListener("abort", again);
    c.signal.addEventListener("abort", again);
    await c.release();
    await world.end(b);
    assert.equal(new Set([a.token, ...(await Promise.all(tokens))]).size, 4);
  });
});

test("a polyfilled AbortSignal cancels a wait", async () => {
  const emitter = new EventEmitter(); // like many polyfills, it accepts only function listeners
  const foreign = {
    aborted: false,
    addEventListener: (type: string, f: () => void) => void emitter.on(type, f),
    removeEventListener: (type: string, f: () => void) => void emitter.off(type, f),
  } as AbortSignal;
  await world.core.session();
  await (await world.acquire("a", { signal: foreign })).release();
  world.answers.set("acquire b", ["acquire", queued()]);
  const wait = assert.rejects(world.acquire("b", { signal: foreign }), is("CANCELLED"));
  await settle();
  Object.assign(foreign, { aborted: true });
  emitter.emit("abort");
  await wait;
});

test("lockAll merges the defaults of its locks", () => {
  const { client } = world;
  const owner = client.owner();
  const a = owner.lock("a", { leaseMs: 1000, priority: 1 });
  const all = client.lockAll([a, "b", client.lock("c", { priority: 2, waitMs: 5 })], { waitMs: 7 });
  assert.deepEqual(all.defaults, { owner, leaseMs: 1000, priority: 2, waitMs: 7 });
});

test("HF-11.3: a grant that arrives already lost still dispatches the lost event", async () => {
  world.answers.set("acquire a", ["acquire", { ...granted(1n), ended: EndReason.REVOKED }]);
  const h = await world.client.election("a").campaign();
  let told = 0;
  h.addEventListener("lost", () => told++);
  await settle();
  assert.equal(told, 1);
});

test("HF-11.1: the session is renewed immediately after a suspend", async () => {
  const { session } = (await world.acquire("a")).hold;
  world.now += 2000;
  session.inspectOnce();
  await settle();
  assert.equal(world.renewals, 1);
});

test("HF-11.5: a handle that inherited its token expires with its parent, before any timer fires", async () => {
  world.answers.set("acquire a", ["acquire", granted(9n, { leaseMs: 2000n })]);
  const parent = await world.acquire("a", { leaseMs: 1000 });
  const nested = granted(10n);
  nested.grant!.token = parent.token;
  world.answers.set("acquire a", ["acquire", nested]);
  world.held.set(10n, "child");
  const child = await world.acquire("a", { parent });
  assert.equal(child.remainingMs, parent.remainingMs);
  world.now = 945;
  assert.equal(child.held, false);
  await settle();
  assert.equal(world.asked.at(-1), "release child");
});

test("HF-11.5: a conversion from S to IX succeeds if it is cancelled during the downgrade from SIX", async () => {
  const h = await world.client.lock("a").shared().acquire();
  const cancel = new AbortController();
  const response = (index: bigint, mode: Mode): Results[number] => ["convert", granted(1n, { index, mode })];
  world.answers.set("convert", response(11n, "shared-intention-exclusive"));
  const conversion = h.convert("a", "intention-exclusive", { signal: cancel.signal });
  while (!world.asked.includes("convert")) await settle(1);
  let respond = (): void => undefined;
  world.slow.set("convert", new Promise((resolve) => (respond = resolve)));
  world.answers.set("convert", response(12n, "intention-exclusive"));
  await settle();
  cancel.abort();
  await conversion;
  assert.equal(h.claims[0]?.mode, "shared-intention-exclusive");
  respond();
  await settle();
  assert.deepEqual([h.claims[0].mode, world.asked], ["intention-exclusive", ["acquire a", "convert", "convert"]]);
});
