/** Endpoint selection and failure handling against fake nodes. */
import assert from "node:assert/strict";
import { beforeEach, describe, test } from "node:test";

import { create } from "@bufbuild/protobuf";
import { Code, ConnectError, createRouterTransport, type HandlerContext } from "@connectrpc/connect";

import { HoldfastError, type Reason, SERVER_REASONS } from "../src/errors.js";
import { ErrorReason, ErrorSchema } from "../src/gen/holdfast/v1/errors_pb.js";
import {
  GetLockRequestSchema,
  type GetLockResponse,
  GetLockResponseSchema,
  LockService,
} from "../src/gen/holdfast/v1/lock_pb.js";
import { shuffled } from "../src/node.js";
import type { Platform, Via } from "../src/platform.js";
import { Slowness } from "../src/slowness.js";
import {
  BATCH,
  type Call,
  CONTROL,
  type Kind,
  parseEndpoint,
  READ,
  STREAM,
  type Timing,
  Transport,
  WAIT,
} from "../src/transport.js";
import "./keepalive.js";

type Answer = (context: HandlerContext) => GetLockResponse | Promise<GetLockResponse>;

const ok =
  (o: { epoch?: number; leader?: string; clusterId?: string } = {}): Answer =>
  () => {
    const { epoch = 1, leader = "", clusterId = "c" } = o;
    return create(GetLockResponseSchema, { cluster: { clusterId, epoch, leader } });
  };

const refused =
  (reason: ErrorReason, leader = ""): Answer =>
  () => {
    const value = create(ErrorSchema, { reason, leader, message: "no" });
    throw new ConnectError("no", Code.Unavailable, undefined, [{ desc: ErrorSchema, value }]);
  };

const drop: Answer = () => {
  throw new ConnectError("refused", Code.Unavailable);
};

const hang: Answer = ({ signal }) =>
  new Promise((_, reject) => signal.addEventListener("abort", () => reject(new Error("aborted"))));

/** A transport configured with two fake nodes. */
class World {
  now = 1e6;
  readonly urls = ["http://one:1", "http://two:2"] as const;
  readonly answers = new Map<string, Answer>(this.urls.map((url) => [url, ok()]));
  readonly calls: string[] = [];
  readonly redialled: string[] = [];
  connecting = Promise.resolve();
  readonly platform: Platform = {
    clock: () => this.now,
    soon: (fn) => void setImmediate(fn),
    connect: (base) => ({
      transport: (via: Via) =>
        createRouterTransport(({ service }) => {
          service(LockService, {
            getLock: (_, context) => {
              this.calls.push(`${base} ${via}`);
              return this.answers.get(base)!(context);
            },
          });
        }),
      connected: () => this.connecting,
      redial: (via) => void this.redialled.push(`${base} ${via}`),
      close: () => undefined,
    }),
    ambient: () => ({ get: () => undefined, run: (_, fn) => fn() }),
  };
  t = this.transport(this.urls);

  transport(urls: readonly string[]): Transport {
    return new Transport(urls, this.platform, {}, true);
  }

  async get(kind: Kind = READ, signal?: AbortSignal): Promise<Timing> {
    const request = create(GetLockRequestSchema, { name: "a" });
    const call: Call<object> = (s, cut) => s.lock.getLock(request, { signal: cut });
    return (await this.t.once(kind, call, signal))[1];
  }

  /** The number of calls that each node has received. */
  get asked(): number[] {
    return this.urls.map((url) => this.calls.filter((call) => call.startsWith(url)).length);
  }
}

let w: World;
beforeEach(() => (w = new World()));

const reason =
  (...reasons: Reason[]) =>
  (e: unknown) =>
    HoldfastError.is(e, ...reasons);

/** Waits until breakers and background probes have processed their results. */
const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

describe("an attempt", () => {
  for (const code of [Code.NotFound, Code.PermissionDenied, Code.Unauthenticated]) {
    test(`HF-11.7: switches endpoints after a proxy rejects it with ${Code[code]}`, async () => {
      w.answers.set(w.urls[0], () => Promise.reject(new ConnectError("rejected by proxy", code)));
      // The leader hint points back to the rejecting endpoint.
      w.answers.set(w.urls[1], ok({ leader: w.urls[0] }));
      await assert.rejects(w.get(CONTROL));
      await w.get(CONTROL);
      await w.get(CONTROL);
    });
  }

  test("HF-11.7: switches endpoints after an unimplemented stream", async () => {
    const watch = w.t.stream("data", (s, signal) => s.lock.watchLocks({}, { signal }), new AbortController().signal);
    await assert.rejects(watch.next(), reason("INTERNAL"));
    await w.get(CONTROL);
    assert.deepEqual(w.asked, [0, 1]);
  });

  test("times out and redials", async () => {
    w.answers.set(w.urls[0], hang);
    await assert.rejects(w.get({ ...READ, timeoutMs: 30 }), (e) => {
      assert.ok(HoldfastError.is(e, "UNAVAILABLE"));
      return /attempt timed out/.test(e.message);
    });
    assert.deepEqual(w.redialled, ["http://one:1 data"]);
  });

  test("does not count against the endpoint when it is cancelled", async () => {
    for (let i = 0; i < 10; i++) {
      const cut = new AbortController();
      w.answers.set(w.urls[0], hang);
      const call = w.get(READ, cut.signal);
      setImmediate(() => cut.abort());
      await assert.rejects(call, reason("CANCELLED"));
    }
    w.answers.set(w.urls[0], ok());
    await w.get();
    assert.deepEqual(w.asked, [12, 0]);
    assert.equal(w.calls.filter((call) => call.endsWith("control")).length, 1); // the probe
    w.t.close();
  });

  test("HF-11.2: excludes connection setup from the round-trip time", async () => {
    let connected: () => void = () => undefined;
    w.connecting = new Promise((resolve) => (connected = resolve));
    const call = w.get();
    await turn();
    assert.deepEqual(w.calls, []);
    w.now += 700;
    connected();
    const { sent, took } = await call;
    assert.deepEqual([sent, took], [w.now, 0]);
    w.connecting = new Promise(() => undefined);
    await assert.rejects(w.get({ ...READ, timeoutMs: 30 }), reason("UNAVAILABLE"));
  });

  test("uses the channel of its policy", async () => {
    await w.get(READ);
    await w.get(CONTROL);
    assert.deepEqual(w.calls, ["http://one:1 data", "http://one:1 control"]);
  });

  test("takes its error reason from the error detail", async () => {
    for (const name of SERVER_REASONS) {
      if (name === "NOT_LEADER") continue;
      w.t = w.transport([w.urls[0]]);
      w.answers.set(w.urls[0], refused(ErrorReason[name]));
      await assert.rejects(w.get(), reason(name));
    }
  });
});

describe("an overloaded node", () => {
  const late = async (kind: Kind): Promise<number> => {
    const begun = performance.now();
    await assert.rejects(w.get(kind), reason("UNAVAILABLE"));
    return performance.now() - begun;
  };

  test("timeouts double the attempt timeout up to a cap", async () => {
    w.answers.set(w.urls[0], hang);
    w.answers.set(w.urls[1], hang);
    const kind = { ...READ, timeoutMs: 20 };
    // The timeout is shared by all endpoints.
    for (const least of [20, 40, 80, 80]) assert.ok((await late(kind)) >= least - 1);
  });

  test("the attempt timeout adapts to response times", () => {
    const slowness = new Slowness();
    for (const [took, next] of [
      [750, 3000],
      [751, 6000],
      [1500, 6000],
      [1501, 12_000],
      [12_000, 12_000],
      [750, 12_000],
      [749, 6000],
      [374, 3000],
    ]) {
      slowness.answered(slowness.level, BATCH, took!);
      assert.equal(slowness.patience(BATCH), next, `after ${took} ms`);
    }
  });

  test("lock waits do not lower the attempt timeout", async () => {
    const kind = { ...READ, timeoutMs: 20 };
    w.answers.set(w.urls[0], hang);
    w.answers.set(w.urls[1], hang);
    await late(kind);
    for (const url of w.urls) w.answers.set(url, ok());
    await w.get(WAIT);
    for (const url of w.urls) w.answers.set(url, hang);
    assert.ok((await late(kind)) >= 39);
  });

  test("renewal and read timeouts are capped to leave time for another endpoint", () => {
    const slowness = new Slowness();
    for (let i = 0; i < 3; i++) slowness.late(slowness.level);
    assert.equal(slowness.patience(BATCH), 12_000);
    assert.equal(slowness.patience(READ), 5000); // half of the default call timeout
    assert.equal(slowness.patience(STREAM), 20_000);
    assert.equal(slowness.patience({ ...CONTROL, longestMs: 4000 }), 4000);
  });

  test("redials back off exponentially until the node responds", async () => {
    w.t = w.transport([w.urls[0]]);
    w.answers.set(w.urls[0], drop);
    const redials = async (afterMs: number): Promise<number> => {
      w.now += afterMs;
      await assert.rejects(w.get({ ...READ, bypass: true }), reason("UNAVAILABLE"));
      return w.redialled.length;
    };
    const seen: number[] = [];
    for (const after of [0, 999, 1, 1999, 1, 3999, 1]) seen.push(await redials(after));
    assert.deepEqual(seen, [1, 1, 2, 2, 3, 3, 4]);
    w.answers.set(w.urls[0], ok());
    await w.get({ ...READ, bypass: true });
    w.answers.set(w.urls[0], drop);
    assert.equal(await redials(1000), 5);
  });
});

describe("endpoint selection", () => {
  test("a failure moves to the next endpoint", async () => {
    w.answers.set(w.urls[0], drop);
    await assert.rejects(w.get(), (e) => {
      assert.ok(HoldfastError.is(e, "UNAVAILABLE"));
      return e.cause instanceof ConnectError;
    });
    await w.get();
    assert.deepEqual(w.asked, [1, 1]);
  });

  test("HF-11.7: a NOT_LEADER redirect is followed immediately and remembered", async () => {
    w.answers.set(w.urls[0], refused(ErrorReason.NOT_LEADER, w.urls[1]));
    await w.get();
    assert.deepEqual(w.asked, [1, 1]);
    await w.get();
    assert.deepEqual(w.asked, [1, 2]);
  });

  test("an unreachable leader is not followed during its cooldown", async () => {
    w.answers.set(w.urls[0], refused(ErrorReason.NOT_LEADER, w.urls[1]));
    w.answers.set(w.urls[1], drop);
    await assert.rejects(w.get(), reason("UNAVAILABLE"));
    await assert.rejects(w.get(), reason("NOT_LEADER"));
    assert.deepEqual(w.asked, [2, 1]);
    w.now += 11_000;
    w.answers.set(w.urls[1], ok());
    await w.get();
    await w.get();
    assert.ok(w.asked[1]! >= 2);
  });

  test("the leader hint of a successful response is followed", async () => {
    w.answers.set(w.urls[0], ok({ leader: w.urls[1] }));
    await w.get();
    await w.get();
    assert.deepEqual(w.asked, [1, 1]);
  });

  test("HF-11.7: an unknown leader address is probed before use", async () => {
    w.t = w.transport([w.urls[0]]);
    w.answers.set(w.urls[0], ok({ leader: w.urls[1] }));
    const askedAfterTwoCalls = async (): Promise<number[]> => {
      await w.get().then(turn);
      await w.get().then(turn);
      return w.asked;
    };
    w.answers.set(w.urls[1], drop);
    assert.deepEqual(await askedAfterTwoCalls(), [2, 1]);
    w.now += 10_000;
    w.answers.set(w.urls[1], ok({ clusterId: "another" }));
    assert.deepEqual(await askedAfterTwoCalls(), [4, 2]);
    w.now += 10_000;
    w.answers.set(w.urls[1], ok());
    assert.deepEqual(await askedAfterTwoCalls(), [6, 3]);
    assert.deepEqual(await askedAfterTwoCalls(), [6, 5]);
  });

  test("close aborts a running probe", async () => {
    let check: AbortSignal | undefined;
    w.t = w.transport([w.urls[0]]);
    w.answers.set(w.urls[0], ok({ leader: w.urls[1] }));
    w.answers.set(w.urls[1], (context) => ((check = context.signal), hang(context)));
    await w.get().then(turn);
    assert.equal(check?.aborted, false);
    w.t.close();
    assert.equal(check.aborted, true);
  });

  test("a leader hint from HTTPS to HTTP is ignored", async () => {
    w.answers.set("https://a:1", ok({ leader: "http://one:1" }));
    w.t = w.transport(["https://a:1", "http://one:1", "https://b:1"]);
    await w.get();
    assert.equal(w.t.leader, "");
    w.answers.set("https://a:1", ok({ leader: "https://b:1" }));
    await w.get();
    assert.equal(w.t.leader, "https://b:1");
  });

  test("HF-11.7: responses from an older epoch or another cluster are rejected", async () => {
    w.answers.set(w.urls[0], ok({ epoch: 2 }));
    await w.get();
    for (const other of [ok({ epoch: 1 }), ok({ epoch: 2, clusterId: "d" })]) {
      for (const url of w.urls) w.answers.set(url, other);
      await assert.rejects(w.get(), reason("FORKED"));
    }
  });
});

describe("HF-11.7: the event stream", () => {
  /** Opens an event stream on the first node that never delivers a message. */
  function listen(): { over: Promise<unknown>; left: () => boolean } {
    let cut: AbortSignal | undefined;
    const silent = (_: unknown, signal: AbortSignal): AsyncIterable<object> => {
      cut = signal;
      const next = (): Promise<never> =>
        new Promise((_, reject) => signal.addEventListener("abort", () => reject(new Error("aborted"))));
      return { [Symbol.asyncIterator]: () => ({ next }) };
    };
    const over = w.t.stream("control", silent, new AbortController().signal).next();
    return { over, left: () => cut!.aborted };
  }

  async function answer(by: 0 | 1, leader: 0 | 1): Promise<void> {
    w.answers.set(w.urls[by], ok({ leader: w.urls[leader] }));
    await w.t.attempt(w.t.node(w.urls[by]), READ, (s) => s.lock.getLock({ name: "a" }));
    w.t.drawEvents();
  }

  test("moves to a responding leader at most once every 10 s", async () => {
    let stream = listen();
    await answer(0, 1); // a hint alone does not prove that the leader is reachable
    await answer(1, 0);
    assert.equal(stream.left(), false);
    await answer(1, 1);
    assert.equal(stream.left(), true);
    await stream.over;
    assert.ok(w.t.node(w.urls[0]).trusted(w.now));

    await answer(0, 0);
    stream = listen();
    await answer(1, 1);
    assert.equal(stream.left(), false);
    w.now += 10_000;
    await answer(1, 1);
    assert.equal(stream.left(), true);
    await stream.over;
  });

  test("moves from a failed node to a responding one", async () => {
    const stream = listen();
    w.answers.set(w.urls[0], drop);
    await assert.rejects(w.get(), reason("UNAVAILABLE"));
    assert.equal(stream.left(), false);
    await answer(1, 0);
    assert.equal(stream.left(), true);
    await stream.over;
  });
});

describe("breakers", () => {
  test("HF-11.8: control calls bypass open breakers and are not counted", async () => {
    for (const url of w.urls) w.answers.set(url, drop);
    for (let i = 0; i < 20; i++) await assert.rejects(w.get(CONTROL), reason("UNAVAILABLE"));
    for (let i = 0; i < 10; i++) {
      await assert.rejects(w.get(), reason("UNAVAILABLE"));
      await turn();
    }
    await assert.rejects(w.get(), reason("CIRCUIT_OPEN"));
    const before = w.calls.length;
    for (const url of w.urls) w.answers.set(url, ok());
    await w.get(CONTROL);
    assert.equal(w.calls.length, before + 1);
    w.now += 2001;
    await w.get();
  });
});

test("HF-11.7: shuffleAddresses randomizes the order within the preferred family", () => {
  const found = ["a4", "b6", "c4"].map((address) => ({ address, family: Number(address[1]) }));
  const order = (): string => shuffled(found).reduce((text, { address }) => text + address, "");
  assert.deepEqual(new Set(Array.from({ length: 100 }, order)), new Set(["a4c4b6", "c4a4b6"]));
});

test("endpoints", () => {
  assert.equal(parseEndpoint("localhost:7480"), "http://localhost:7480");
  assert.equal(parseEndpoint(" https://h/holdfast/ "), "https://h/holdfast");
  assert.equal(parseEndpoint("[::1]:7480"), "http://[::1]:7480");
});

test("RATE_LIMITED is recorded as the last error without switching endpoints", async () => {
  w.answers.set(w.urls[0], refused(ErrorReason.RATE_LIMITED));
  for (let i = 0; i < 2; i++) await assert.rejects(w.get(), reason("RATE_LIMITED"));
  assert.equal(w.t.last?.reason, "RATE_LIMITED");
  assert.deepEqual(w.asked, [2, 0]);
});
