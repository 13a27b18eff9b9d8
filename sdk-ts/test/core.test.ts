/** What a client does with its session, on a virtual clock and with a service of the test's own. */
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

test("HF-11.2: a session that took too long to open is followed by another", async () => {
  world.took.push(2500, 10);
  assert.equal((await world.core.session()).id, 2n);
  await world.core.close();
  assert.deepEqual(world.closed, [[1n, true], [2n, false]]);
});

for (const what of ["acquire", "convert"]) {
  test(`${what}: what may have been carried out before it was refused is cancelled`, async (t) => {
    t.mock.method(Math, "random", () => 0);
    const h = await world.client.lock("b").shared().acquire();
    const asked = what === "acquire" ? "acquire a" : what;
    world.answers.set(asked, () => {
      world.slow.set(what, Promise.reject(new ConnectError("the answer is lost", Code.Unavailable)));
      world.answers.set(asked, () => {
        throw new ConnectError("not this way", Code.PermissionDenied);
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
  test("a release that fails keeps no other lock", async () => {
    const refusal = create(ErrorSchema, { reason: ErrorReason.NOT_HOLDER });
    world.answers.set("release b", ["error", refusal]);
    const both = world.client.run(async () => {
      await world.acquire("a");
      await world.acquire("b");
    });
    await assert.rejects(both, is("NOT_HOLDER"));
    assert.deepEqual([...world.held.values()], ["b"]);
  });

  test("what still waits at its end is cancelled", async () => {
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

  test("whenever it ends, what is granted meanwhile is given back", async () => {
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

  test("nobody need have waited for it", async () => {
    world.answers.set("acquire b", ["acquire", queued()]);
    const failed = world.client.run(async () => {
      void world.client.lock("b").acquire();
      await settle();
      throw new Error("of its own");
    });
    await assert.rejects(failed, /of its own/);
    await settle(); // a rejection that nobody handles fails the test
  });

  test("what it leaves behind begins anew", async () => {
    let later = (): Promise<string> => Promise.reject(new Error("never set"));
    await world.client.run(async () => {
      later = AsyncResource.bind(() => world.client.lock("a").using(() => "done"));
      await settle();
    });
    assert.equal(await later(), "done");
    assert.deepEqual([...world.held.values()], []);
  });

  test("HF-11.7: the victim of a deadlock is run again, without what it still waited for", async () => {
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

  test("HF-11.7: within the scope of a handle it is not run again, which could not help", async () => {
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

  test("HF-11.3: a loss ends what is acquired within it, and nothing more is", async () => {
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

  test("HF-11.3: when its session has run out it does not go on with another", async () => {
    const run = world.client.run(async () => {
      await world.acquire("a");
      world.now += 31_000;
      await world.acquire("b");
    });
    await assert.rejects(run, is("LOST"));
    assert.deepEqual(world.asked, ["acquire a"]);
  });

  test("HF-11.7: it is run again if its locks went to resolve a deadlock", async () => {
    let attempts = 0;
    await world.client.run(async () => {
      const a = await world.acquire("a");
      if (++attempts === 1) await world.end(a, EndReason.DEADLOCK_VICTIM);
      await world.acquire("b");
    });
    assert.equal(attempts, 2);
  });
});

describe("an upgrade that is granted after its caller has gone", () => {
  let h: Handle;
  let leave: () => Promise<void>;

  beforeEach(async () => {
    h = await world.client.lock("a").shared().acquire();
    h.hold.reentered = true; // before the upgrade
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

  /** Have the caller go, and the undoing be late. Returns how to let it be answered. */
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
    const what = released ? ", also if its lock was released" : "";
    test(`is undone: an acquire that re-enters it meanwhile is asked anew${what}`, async () => {
      const answer = await undoing();
      if (released) void h.release();
      const inner = world.acquire("a", { owner: h.owner });
      await settle();
      world.now += 10; // the undoing is still late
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

  test("is undone before the next upgrade", async () => {
    const answer = await undoing();
    const upgrade = h.upgrade();
    await settle();
    world.answers.set("convert", ["convert", granted(1n, { index: 14n, mode: "exclusive" })]);
    answer();
    await upgrade;
    assert.deepEqual(world.asked, ["convert"]);
    assert.equal(h.claims[0]?.mode, "exclusive");
  });

  test("is kept if an acquire relies on it by now", async () => {
    const inner = await world.acquire("a", { owner: h.owner });
    await leave();
    await settle();
    assert.equal(inner.claims[0]?.mode, "exclusive");
    assert.deepEqual(world.asked, ["acquire a", "cancel"]);
  });
});

test("an acquire that may be older than a downgrade is asked anew", async () => {
  const session = await world.core.session();
  const h = await world.acquire("a");
  world.answers.set("acquire a", ["acquire", queued()]);
  const inner = world.acquire("a", { owner: h.owner, leaseMs: 1000 }); // which is request 2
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

test("nothing is lowered while another handle of the owner relies on it", async () => {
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

test("HF-11.5: an owner that acquires again right after a loss gets a lock that lasts", async () => {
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
  world.now += 1000; // by the anchor of that answer the lease would have lasted for a while
  assert.deepEqual(again.map((h) => h.held), [true, true]);
});

test("a wait is granted though no stream of events can begin", { timeout: 10_000 }, async (t) => {
  t.mock.method(Math, "random", () => 0);
  world.mute = true;
  world.answers.set("acquire a", ["acquire", queued()]);
  const wait = world.acquire("a");
  while (world.asked.length < 3) await settle();
  world.answers.delete("acquire a");
  assert.ok((await wait).held);
});

describe("the signal of a handle", () => {
  test("HF-11.2: looks at the clock, also for the locks around it", async () => {
    const a = await world.acquire("a");
    const { signal } = await a.within(() => world.acquire("b"));
    const b = await a.within(() => world.acquire("c"));
    assert.ok(!signal.aborted);
    world.now += 31_000;
    assert.ok(a.signal.aborted && b.signal.aborted);
    assert.equal(a.signal.reason, a.lost);
  });

  test("HF-11.2: ends with an outer lock, though one between them was released", async () => {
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

test("listeners are in nobody's scope", async () => {
  const tokens: Promise<bigint>[] = [];
  const again = (): void => void tokens.push(world.acquire("a").then((h) => h.token));
  await world.client.run(async () => {
    const a = await world.acquire("a"); // which opens the session
    const [b, c] = await Promise.all([world.acquire("b"), world.acquire("c")]);
    b.addEventListener("lost", again);
    b.signal.addEventListener("abort", again);
    c.signal.addEventListener("abort", again);
    await c.release();
    await world.end(b);
    assert.equal(new Set([a.token, ...(await Promise.all(tokens))]).size, 4);
  });
});

test("a signal that is not Node's own ends a wait like any other", async () => {
  const emitter = new EventEmitter(); // as polyfills have it: it takes no listener but a function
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

test("locks that are acquired together bring their defaults along", () => {
  const { client } = world;
  const owner = client.owner();
  const a = owner.lock("a", { leaseMs: 1000, priority: 1 });
  const all = client.lockAll([a, "b", client.lock("c", { priority: 2, waitMs: 5 })], { waitMs: 7 });
  assert.deepEqual(all.defaults, { owner, leaseMs: 1000, priority: 2, waitMs: 7 });
});

test("HF-11.3: a loss that came with the grant is told to whoever listens at once", async () => {
  world.answers.set("acquire a", ["acquire", { ...granted(1n), ended: EndReason.REVOKED }]);
  const h = await world.client.election("a").campaign();
  let told = 0;
  h.addEventListener("lost", () => told++);
  await settle();
  assert.equal(told, 1);
});

test("HF-11.1: after a suspend the renewal does not wait for its timer, which has stood still", async () => {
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

test("HF-11.5: a conversion from S to IX that is cancelled while it lowers from SIX succeeds", async () => {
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
