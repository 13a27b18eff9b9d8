/** Detection of a node that accepts calls but never responds, on a virtual clock. */
import assert from "node:assert/strict";
import { afterEach, beforeEach, describe, mock, test } from "node:test";

import { Code, ConnectError, createRouterTransport } from "@connectrpc/connect";

import { Client } from "../src/client.js";
import { Core } from "../src/core.js";
import { HoldfastError } from "../src/errors.js";
import { ClusterService } from "../src/gen/holdfast/v1/cluster_pb.js";
import { LockService } from "../src/gen/holdfast/v1/lock_pb.js";
import { SessionService } from "../src/gen/holdfast/v1/session_pb.js";
import { Outcome } from "../src/gen/holdfast/v1/types_pb.js";
import { configOf } from "../src/options.js";
import type { Platform } from "../src/platform.js";
import { BATCH } from "../src/transport.js";
import { settle } from "./fakes.js";

const [ONE, TWO] = ["http://one:1", "http://two:2"];

/** The behaviour of node ONE, where acquires always block. Node TWO responds to every call. */
let first: "frozen" | "healthy" | "draining";
let now: number;
let calls: { base: string; what: string; at: number; signal: AbortSignal }[];
let nonces: string[];
let core: Core;

function serve(base: string): ReturnType<typeof createRouterTransport> {
  const answer = async <T>(what: string, signal: AbortSignal, made: T): Promise<T> => {
    calls.push({ base, what, at: now, signal });
    if (base === TWO || (first === "healthy" && what !== "acquire")) return made;
    if (first === "draining" && what !== "acquire") throw new ConnectError("refused", Code.Unavailable);
    return await new Promise((_, reject) => signal.addEventListener("abort", () => reject(new Error("cut"))));
  };
  return createRouterTransport(({ service }) => {
    service(LockService, {
      getLock: ({ stale }, { signal }) => answer(stale ? "check" : "read", signal, {}),
      acquire: ({ nonce }, { signal }) => {
        nonces.push(nonce);
        return answer("acquire", signal, { outcome: Outcome.GRANTED, grant: { id: 1n } });
      },
    });
    service(SessionService, { openSession: (_, { signal }) => answer("open", signal, {}) });
    service(ClusterService, { getStatus: (_, { signal }) => answer("status", signal, {}) });
  });
}

const platform: Platform = {
  clock: () => now,
  soon: (fn) => void setImmediate(fn),
  connect: (base) => ({
    transport: () => serve(base),
    connected: () => Promise.resolve(),
    redial: () => undefined,
    close: () => undefined,
  }),
  ambient: () => ({ get: () => undefined, run: (_, fn) => fn() }),
};

function connect(endpoints = [ONE, TWO]): Client {
  core = new Core(configOf({ endpoints, followLeader: false }), platform);
  core.clusterCheck.passed = true; // the cluster check (HF-11.13) would be counted as a probe
  return new Client(core);
}

async function pass(ms: number): Promise<void> {
  await settle();
  for (let passed = 0; passed < ms; passed += 100) {
    now += 100;
    mock.timers.tick(100);
    await settle();
  }
}

/** Returns an object that reflects the current state of a call. */
function begin(call: Promise<unknown>): { state: string } {
  const seen = { state: "waits" };
  call.then(
    () => (seen.state = "answered"),
    (e: unknown) => (seen.state = e instanceof HoldfastError ? e.reason : String(e)),
  );
  return seen;
}

/** Returns the times at which a node received a method. */
const asked = (base: string, what: string): number[] =>
  calls.filter((call) => call.base === base && call.what === what).map((call) => call.at);

/** Starts a call, cancels it after 500 ms, and returns its final state. */
async function impatient(call: (signal: AbortSignal) => Promise<unknown>): Promise<string> {
  const cut = new AbortController();
  const seen = begin(call(cut.signal));
  await pass(500);
  cut.abort();
  await settle();
  return seen.state;
}

function attempt(): Promise<unknown> {
  const { transport } = core;
  return transport.attempt(transport.node(ONE), BATCH, (s, signal) => s.lock.getLock({}, { signal }));
}

/** Measures how long a new attempt at the frozen node takes to time out. */
async function patience(): Promise<number> {
  const begun = now;
  const seen = begin(attempt());
  while (seen.state === "waits") await pass(100);
  return now - begun;
}

describe("HF-11.7: unresponsive nodes", () => {
  beforeEach(() => {
    [first, now, calls, nonces] = ["frozen", 0, [], []];
    mock.timers.enable({ apis: ["setTimeout", "setInterval"] });
  });

  afterEach(async () => {
    await core.close();
    await settle();
    mock.timers.reset();
  });

  test("a detached acquire fails over with the same nonce and does not raise timeouts", async () => {
    const seen = begin(connect().acquireDetached("a"));
    await pass(4100);
    assert.equal(seen.state, "answered");
    assert.deepEqual(asked(ONE, "check"), [1000]);
    assert.deepEqual(nonces, [nonces[0], nonces[0]]);
    assert.equal(await patience(), 3000);
  });

  test("an admin call fails over", async () => {
    const seen = begin(connect().admin.status());
    await pass(4100);
    assert.equal(seen.state, "answered");
  });

  test("calls that are cancelled before the attempt timeout eventually fail over", async () => {
    const client = connect();
    const seen: string[] = [];
    for (let i = 0; i < 8; i++) seen.push(await impatient((signal) => client.getLock("a", { signal })));
    assert.deepEqual(seen, [...Array<string>(7).fill("CANCELLED"), "answered"]);
    assert.deepEqual(asked(ONE, "check"), [500]);
  });

  test("cancelling the last caller of a session open triggers a probe", async () => {
    const client = connect();
    await impatient((signal) => client.lock("a").acquire({ signal }));
    assert.deepEqual(asked(ONE, "check"), [500]);
  });

  test("a single endpoint is never probed", async () => {
    const client = connect([ONE]);
    const seen = begin(client.acquireDetached("a"));
    await impatient((signal) => client.getLock("a", { signal }));
    await pass(15_000);
    assert.deepEqual([seen.state, asked(ONE, "check"), asked(ONE, "acquire")], ["waits", [], [0]]);
  });

  test("calls aborted by close do not trigger a probe", async () => {
    const client = connect();
    begin(client.getLock("a"));
    begin(client.lock("a").acquire());
    begin(client.acquireDetached("a"));
    await pass(500);
    await client.close();
    await pass(2000);
    assert.deepEqual(asked(ONE, "check"), []);
  });

  test("a healthy node with long waits is probed every 10 s and keeps its waits", async () => {
    first = "healthy";
    const client = connect();
    const waits = ["a", "b", "c"].map((name) => begin(client.acquireDetached(name)));
    await pass(25_000);
    assert.deepEqual(asked(ONE, "check"), [1000, 11_000, 21_000]);
    assert.ok(waits.every(({ state }) => state === "waits"));
    assert.equal(nonces.length, 3);
  });

  test("a draining node keeps its waits while new calls use another endpoint", async () => {
    first = "draining";
    const client = connect();
    const seen = begin(client.acquireDetached("a"));
    await pass(5000);
    await client.getLock("a");
    assert.deepEqual([seen.state, nonces.length, asked(ONE, "read")], ["waits", 1, []]);
  });

  test("concurrent timeouts double the attempt timeout only once", async () => {
    connect();
    for (let i = 0; i < 3; i++) begin(attempt());
    await pass(3000);
    assert.equal(await patience(), 6000);
  });

  test("an idle stream times out after 20 s", async () => {
    connect();
    async function* one(_: unknown, signal: AbortSignal): AsyncGenerator<object> {
      yield {};
      await new Promise((_, reject) => signal.addEventListener("abort", () => reject(new Error("cut"))));
    }
    const stream = core.transport.stream("data", one, core.life.signal);
    await stream.next();
    const seen = begin(stream.next());
    await pass(19_900);
    assert.equal(seen.state, "waits");
    await pass(100);
    assert.equal(seen.state, "UNAVAILABLE");
  });
});

test("HF-11.7: a probe's timer does not keep the process alive", async () => {
  [first, now, calls, nonces] = ["frozen", 0, [], []];
  const timers = (): number => process.getActiveResourcesInfo().filter((r) => r === "Timeout").length;
  const before = timers();
  await using client = connect();
  const cut = new AbortController();
  begin(client.getLock("a", { signal: cut.signal }));
  await settle();
  cut.abort();
  await settle();
  assert.equal(calls.find(({ what }) => what === "check")?.signal.aborted, false);
  assert.equal(timers(), before);
});
