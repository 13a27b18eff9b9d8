/** Endpoint selection and failure handling against fake nodes. */
import assert from "node:assert/strict";
import { beforeEach, describe, test } from "node:test";

import { create } from "@bufbuild/protobuf";
import { Code, ConnectError, createRouterTransport, type HandlerContext } from "@connectrpc/connect";

import { HoldfastError, type Reason, SERVER_REASONS } from "../../src/errors.js";
import { ErrorReason, ErrorSchema } from "../../src/gen/holdfast/v1/errors_pb.js";
import {
  GetLockRequestSchema,
  type GetLockResponse,
  GetLockResponseSchema,
  LockService,
} from "../../src/gen/holdfast/v1/lock_pb.js";
import { shuffleAddresses } from "../../src/platform/node.js";
import type { Channel, Platform } from "../../src/platform/platform.js";
import { AdaptiveTimeout } from "../../src/transport/adaptive_timeout.js";
import { type Call, parseEndpoint } from "../../src/transport/endpoint.js";
import { BATCH, type CallPolicy, CONTROL, READ, STREAM, WAIT } from "../../src/transport/policy.js";
import { type Timing, Transport } from "../../src/transport/transport.js";
import { elapsed, settle, SuspendableClock, time } from "../support/virtual_time.js";

type Handler = (context: HandlerContext) => GetLockResponse | Promise<GetLockResponse>;

const ok =
  (options: { epoch?: number; leader?: string; clusterId?: string } = {}): Handler =>
  () => {
    const { epoch = 1, leader = "", clusterId = "c" } = options;
    return create(GetLockResponseSchema, { cluster: { clusterId, epoch, leader } });
  };

const rejectWith =
  (reason: ErrorReason, leader = ""): Handler =>
  () => {
    const value = create(ErrorSchema, { reason, leader, message: "no" });
    throw new ConnectError("no", Code.Unavailable, undefined, [{ desc: ErrorSchema, value }]);
  };

const refuseConnection: Handler = () => {
  throw new ConnectError("refused", Code.Unavailable);
};

const hang: Handler = ({ signal }) =>
  new Promise((_, reject) => signal.addEventListener("abort", () => reject(new Error("aborted"))));

/** A transport configured with two fake nodes. */
class TransportFixture extends SuspendableClock {
  readonly urls = ["http://one:1", "http://two:2"] as const;
  readonly handlers = new Map<string, Handler>(this.urls.map((url) => [url, ok()]));
  readonly calls: string[] = [];
  readonly redialled: string[] = [];
  connecting = Promise.resolve();
  readonly platform: Platform = {
    clock: () => this.now,
    defer: time.defer,
    connect: (baseUrl) => ({
      transport: (channel: Channel) =>
        createRouterTransport(({ service }) => {
          service(LockService, {
            getLock: (_, context) => {
              this.calls.push(`${baseUrl} ${channel}`);
              return this.handlers.get(baseUrl)!(context);
            },
          });
        }),
      connected: () => this.connecting,
      redial: (channel) => void this.redialled.push(`${baseUrl} ${channel}`),
      close: () => undefined,
    }),
    createContext: () => ({ get: () => undefined, run: (_, fn) => fn() }),
  };
  transport = this.newTransport(this.urls);

  newTransport(urls: readonly string[]): Transport {
    return new Transport(urls, this.platform, {}, true);
  }

  async get(policy = READ, signal?: AbortSignal): Promise<Timing> {
    const request = create(GetLockRequestSchema, { name: "a" });
    const call: Call<object> = (s, callSignal) => s.lock.getLock(request, { signal: callSignal });
    return (await this.transport.callOnce(policy, call, signal))[1];
  }

  /** The number of calls that each node has received. */
  get callCounts(): number[] {
    return this.urls.map((url) => this.calls.filter((call) => call.startsWith(url)).length);
  }
}

let f: TransportFixture;
beforeEach(() => (f = new TransportFixture()));

const hasReason =
  (...reasons: Reason[]) =>
  (e: unknown) =>
    HoldfastError.is(e, ...reasons);

describe("an attempt", () => {
  for (const code of [Code.NotFound, Code.PermissionDenied, Code.Unauthenticated]) {
    test(`HF-11.7: switches endpoints after a proxy rejects it with ${Code[code]}`, async () => {
      f.handlers.set(f.urls[0], () => Promise.reject(new ConnectError("rejected by proxy", code)));
      // The leader hint points back to the rejecting endpoint.
      f.handlers.set(f.urls[1], ok({ leader: f.urls[0] }));
      await assert.rejects(f.get(CONTROL));
      await f.get(CONTROL);
      await f.get(CONTROL);
    });
  }

  test("HF-11.7: switches endpoints after an unimplemented stream", async () => {
    const watch = f.transport.stream(
      "data",
      (s, signal) => s.lock.watchLocks({}, { signal }),
      new AbortController().signal,
    );
    await assert.rejects(watch.next(), hasReason("INTERNAL"));
    await f.get(CONTROL);
    assert.deepEqual(f.callCounts, [0, 1]);
  });

  test("HF-11.7: keeps a shared connection through two timeouts if there is another endpoint", async () => {
    const endpoint = f.transport.endpoint(f.urls[0]);
    const redials = async (handler: Handler): Promise<number> => {
      f.handlers.set(f.urls[0], handler);
      const call: Call<object> = (s, signal) => s.lock.getLock({ name: "a" }, { signal });
      await f.transport.attempt(endpoint, { ...READ, timeoutMs: 30 }, call).catch(() => undefined);
      return f.redialled.length;
    };
    const seen: number[] = [];
    for (const handler of [hang, hang, ok(), hang, hang, hang]) seen.push(await redials(handler));
    assert.deepEqual(seen, [0, 0, 0, 0, 0, 1]);
  });

  test("times out and redials the only endpoint", async () => {
    f.transport = f.newTransport([f.urls[0]]);
    f.handlers.set(f.urls[0], hang);
    await assert.rejects(f.get({ ...READ, timeoutMs: 30 }), (e) => {
      assert.ok(HoldfastError.is(e, "UNAVAILABLE"));
      return /attempt timed out/.test(e.message);
    });
    assert.deepEqual(f.redialled, ["http://one:1 data"]);
  });

  test("does not count against the endpoint when it is cancelled", async () => {
    for (let i = 0; i < 10; i++) {
      const controller = new AbortController();
      f.handlers.set(f.urls[0], hang);
      const call = f.get(READ, controller.signal);
      void settle().then(() => controller.abort());
      await assert.rejects(call, hasReason("CANCELLED"));
    }
    f.handlers.set(f.urls[0], ok());
    await f.get();
    assert.deepEqual(f.callCounts, [12, 0]);
    assert.equal(f.calls.filter((call) => call.endsWith("control")).length, 1); // the probe
    f.transport.close();
  });

  test("HF-11.2: excludes connection setup from the round-trip time", async () => {
    let connected: () => void = () => undefined;
    f.connecting = new Promise((resolve) => (connected = resolve));
    const call = f.get();
    await settle();
    assert.deepEqual(f.calls, []);
    f.now += 700;
    connected();
    const { sentAt, rttMs } = await call;
    assert.deepEqual([sentAt, rttMs], [f.now, 0]);
    f.connecting = new Promise(() => undefined);
    await assert.rejects(f.get({ ...READ, timeoutMs: 30 }), hasReason("UNAVAILABLE"));
  });

  test("uses the channel of its policy", async () => {
    await f.get(READ);
    await f.get(CONTROL);
    assert.deepEqual(f.calls, ["http://one:1 data", "http://one:1 control"]);
  });

  test("takes its error reason from the error detail", async () => {
    for (const name of SERVER_REASONS) {
      if (name === "NOT_LEADER") continue;
      f.transport = f.newTransport([f.urls[0]]);
      f.handlers.set(f.urls[0], rejectWith(ErrorReason[name]));
      await assert.rejects(f.get(), hasReason(name));
    }
  });
});

describe("an overloaded node", () => {
  const measureTimeout = (policy: CallPolicy): Promise<number> =>
    elapsed(() => assert.rejects(f.get(policy), hasReason("UNAVAILABLE")));

  test("timeouts double the attempt timeout up to a cap", async () => {
    f.handlers.set(f.urls[0], hang);
    f.handlers.set(f.urls[1], hang);
    const policy = { ...READ, timeoutMs: 20 };
    // The timeout is shared by all endpoints.
    for (const ms of [20, 40, 80, 80]) assert.equal(await measureTimeout(policy), ms);
  });

  test("the attempt timeout adapts to response times", () => {
    const timeouts = new AdaptiveTimeout();
    for (const [rttMs, next] of [
      [750, 3000],
      [751, 6000],
      [1500, 6000],
      [1501, 12_000],
      [12_000, 12_000],
      [750, 12_000],
      [749, 6000],
      [374, 3000],
    ]) {
      timeouts.recordResponse(timeouts.level, BATCH, rttMs!);
      assert.equal(timeouts.timeoutFor(BATCH), next, `after ${rttMs} ms`);
    }
  });

  test("lock waits do not lower the attempt timeout", async () => {
    const policy = { ...READ, timeoutMs: 20 };
    f.handlers.set(f.urls[0], hang);
    f.handlers.set(f.urls[1], hang);
    await measureTimeout(policy);
    for (const url of f.urls) f.handlers.set(url, ok());
    await f.get(WAIT);
    for (const url of f.urls) f.handlers.set(url, hang);
    assert.equal(await measureTimeout(policy), 40);
  });

  test("renewal and read timeouts are capped to leave time for another endpoint", () => {
    const timeouts = new AdaptiveTimeout();
    for (let i = 0; i < 3; i++) timeouts.recordTimeout(timeouts.level);
    assert.equal(timeouts.timeoutFor(BATCH), 12_000);
    assert.equal(timeouts.timeoutFor(READ), 5000); // half of the default call timeout
    assert.equal(timeouts.timeoutFor(STREAM), 20_000);
    assert.equal(timeouts.timeoutFor({ ...CONTROL, maxTimeoutMs: 4000 }), 4000);
  });

  test("redials back off exponentially until the node responds", async () => {
    f.transport = f.newTransport([f.urls[0]]);
    f.handlers.set(f.urls[0], refuseConnection);
    const redials = async (afterMs: number): Promise<number> => {
      f.now += afterMs;
      await assert.rejects(f.get({ ...READ, bypassBreaker: true }), hasReason("UNAVAILABLE"));
      return f.redialled.length;
    };
    const seen: number[] = [];
    for (const after of [0, 999, 1, 1999, 1, 3999, 1]) seen.push(await redials(after));
    assert.deepEqual(seen, [1, 1, 2, 2, 3, 3, 4]);
    f.handlers.set(f.urls[0], ok());
    await f.get({ ...READ, bypassBreaker: true });
    f.handlers.set(f.urls[0], refuseConnection);
    assert.equal(await redials(1000), 5);
  });
});

describe("endpoint selection", () => {
  test("a failure moves to the next endpoint", async () => {
    f.handlers.set(f.urls[0], refuseConnection);
    await assert.rejects(f.get(), (e) => {
      assert.ok(HoldfastError.is(e, "UNAVAILABLE"));
      return e.cause instanceof ConnectError;
    });
    await f.get();
    assert.deepEqual(f.callCounts, [1, 1]);
  });

  test("HF-11.7: a NOT_LEADER redirect is followed immediately and remembered", async () => {
    f.handlers.set(f.urls[0], rejectWith(ErrorReason.NOT_LEADER, f.urls[1]));
    await f.get();
    assert.deepEqual(f.callCounts, [1, 1]);
    await f.get();
    assert.deepEqual(f.callCounts, [1, 2]);
  });

  test("an unreachable leader is not followed during its cooldown", async () => {
    f.handlers.set(f.urls[0], rejectWith(ErrorReason.NOT_LEADER, f.urls[1]));
    f.handlers.set(f.urls[1], refuseConnection);
    await assert.rejects(f.get(), hasReason("UNAVAILABLE"));
    await assert.rejects(f.get(), hasReason("NOT_LEADER"));
    assert.deepEqual(f.callCounts, [2, 1]);
    f.now += 11_000;
    f.handlers.set(f.urls[1], ok());
    await f.get();
    await f.get();
    assert.ok(f.callCounts[1]! >= 2);
  });

  test("the leader hint of a successful response is followed", async () => {
    f.handlers.set(f.urls[0], ok({ leader: f.urls[1] }));
    await f.get();
    await f.get();
    assert.deepEqual(f.callCounts, [1, 1]);
  });

  test("HF-11.7: an unknown leader address is probed before use", async () => {
    f.transport = f.newTransport([f.urls[0]]);
    f.handlers.set(f.urls[0], ok({ leader: f.urls[1] }));
    const countsAfterTwoCalls = async (): Promise<number[]> => {
      await f.get().then(settle);
      await f.get().then(settle);
      return f.callCounts;
    };
    f.handlers.set(f.urls[1], refuseConnection);
    assert.deepEqual(await countsAfterTwoCalls(), [2, 1]);
    f.now += 10_000;
    f.handlers.set(f.urls[1], ok({ clusterId: "another" }));
    assert.deepEqual(await countsAfterTwoCalls(), [4, 2]);
    f.now += 10_000;
    f.handlers.set(f.urls[1], ok());
    assert.deepEqual(await countsAfterTwoCalls(), [6, 3]);
    assert.deepEqual(await countsAfterTwoCalls(), [6, 5]);
  });

  test("close aborts a running probe", async () => {
    let probeSignal: AbortSignal | undefined;
    f.transport = f.newTransport([f.urls[0]]);
    f.handlers.set(f.urls[0], ok({ leader: f.urls[1] }));
    f.handlers.set(f.urls[1], (context) => ((probeSignal = context.signal), hang(context)));
    await f.get().then(settle);
    assert.equal(probeSignal?.aborted, false);
    f.transport.close();
    assert.equal(probeSignal.aborted, true);
  });

  test("a leader hint from HTTPS to HTTP is ignored", async () => {
    f.handlers.set("https://a:1", ok({ leader: "http://one:1" }));
    f.transport = f.newTransport(["https://a:1", "http://one:1", "https://b:1"]);
    await f.get();
    assert.equal(f.transport.leader, "");
    f.handlers.set("https://a:1", ok({ leader: "https://b:1" }));
    await f.get();
    assert.equal(f.transport.leader, "https://b:1");
  });

  test("HF-11.7: responses from an older epoch or another cluster are rejected", async () => {
    f.handlers.set(f.urls[0], ok({ epoch: 2 }));
    await f.get();
    for (const other of [ok({ epoch: 1 }), ok({ epoch: 2, clusterId: "d" })]) {
      for (const url of f.urls) f.handlers.set(url, other);
      await assert.rejects(f.get(), hasReason("FORKED"));
    }
  });
});

describe("HF-11.7: the event stream", () => {
  /** Opens an event stream on the first node that never delivers a message. */
  function openIdleStream(): { done: Promise<unknown>; aborted: () => boolean } {
    let streamSignal: AbortSignal | undefined;
    const idleStream = (_: unknown, signal: AbortSignal): AsyncIterable<object> => {
      streamSignal = signal;
      const next = (): Promise<never> =>
        new Promise((_, reject) => signal.addEventListener("abort", () => reject(new Error("aborted"))));
      return { [Symbol.asyncIterator]: () => ({ next }) };
    };
    const done = f.transport.stream("control", idleStream, new AbortController().signal).next();
    return { done, aborted: () => streamSignal!.aborted };
  }

  async function respondFrom(responder: 0 | 1, leader: 0 | 1): Promise<void> {
    f.handlers.set(f.urls[responder], ok({ leader: f.urls[leader] }));
    await f.transport.attempt(f.transport.endpoint(f.urls[responder]), READ, (s) => s.lock.getLock({ name: "a" }));
    f.transport.moveEventStream();
  }

  test("moves to a responding leader at most once every 10 s", async () => {
    let stream = openIdleStream();
    await respondFrom(0, 1); // a hint alone does not prove that the leader is reachable
    await respondFrom(1, 0);
    assert.equal(stream.aborted(), false);
    await respondFrom(1, 1);
    assert.equal(stream.aborted(), true);
    await stream.done;
    assert.ok(f.transport.endpoint(f.urls[0]).healthy(f.now));

    await respondFrom(0, 0);
    stream = openIdleStream();
    await respondFrom(1, 1);
    assert.equal(stream.aborted(), false);
    f.now += 10_000;
    await respondFrom(1, 1);
    assert.equal(stream.aborted(), true);
    await stream.done;
  });

  test("moves from a failed node to a responding one", async () => {
    const stream = openIdleStream();
    f.handlers.set(f.urls[0], refuseConnection);
    await assert.rejects(f.get(), hasReason("UNAVAILABLE"));
    assert.equal(stream.aborted(), false);
    await respondFrom(1, 0);
    assert.equal(stream.aborted(), true);
    await stream.done;
  });
});

describe("breakers", () => {
  test("HF-11.8: control calls bypass open breakers and are not counted", async () => {
    for (const url of f.urls) f.handlers.set(url, refuseConnection);
    for (let i = 0; i < 20; i++) await assert.rejects(f.get(CONTROL), hasReason("UNAVAILABLE"));
    for (let i = 0; i < 10; i++) {
      await assert.rejects(f.get(), hasReason("UNAVAILABLE"));
      await settle();
    }
    await assert.rejects(f.get(), hasReason("CIRCUIT_OPEN"));
    const before = f.calls.length;
    for (const url of f.urls) f.handlers.set(url, ok());
    await f.get(CONTROL);
    assert.equal(f.calls.length, before + 1);
    f.now += 2001;
    await f.get();
  });
});

test("HF-11.7: shuffleAddresses randomizes the order within the preferred family", () => {
  const found = ["a4", "b6", "c4"].map((address) => ({ address, family: Number(address[1]) }));
  const order = (): string => shuffleAddresses(found).reduce((text, { address }) => text + address, "");
  assert.deepEqual(new Set(Array.from({ length: 100 }, order)), new Set(["a4c4b6", "c4a4b6"]));
});

test("parseEndpoint normalizes addresses", () => {
  assert.equal(parseEndpoint("localhost:7480"), "http://localhost:7480");
  assert.equal(parseEndpoint(" https://h/holdfast/ "), "https://h/holdfast");
  assert.equal(parseEndpoint("[::1]:7480"), "http://[::1]:7480");
});

test("RATE_LIMITED is recorded as the last error without switching endpoints", async () => {
  f.handlers.set(f.urls[0], rejectWith(ErrorReason.RATE_LIMITED));
  for (let i = 0; i < 2; i++) await assert.rejects(f.get(), hasReason("RATE_LIMITED"));
  assert.equal(f.transport.lastError?.reason, "RATE_LIMITED");
  assert.deepEqual(f.callCounts, [2, 0]);
});
