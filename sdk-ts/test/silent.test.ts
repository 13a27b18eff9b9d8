/** A node that takes calls and says nothing, on a virtual clock. */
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

/** What the first node does. Unless it is frozen it lets an acquire wait; the second answers everything. */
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
  core.clusterCheck.passed = true; // its initial probe (HF-11.13) would be counted as a liveness check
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

/** What has come of a call so far. */
function begin(call: Promise<unknown>): { state: string } {
  const seen = { state: "waits" };
  call.then(
    () => (seen.state = "answered"),
    (e: unknown) => (seen.state = e instanceof HoldfastError ? e.reason : String(e)),
  );
  return seen;
}

/** When a node was asked something. */
const asked = (base: string, what: string): number[] =>
  calls.filter((call) => call.base === base && call.what === what).map((call) => call.at);

/** Make a call, and go after half a second. */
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

/** How long an attempt that begins now may take at the frozen node. */
async function patience(): Promise<number> {
  const begun = now;
  const seen = begin(attempt());
  while (seen.state === "waits") await pass(100);
  return now - begun;
}

describe("HF-11.7: a silent node", () => {
  beforeEach(() => {
    [first, now, calls, nonces] = ["frozen", 0, [], []];
    mock.timers.enable({ apis: ["setTimeout", "setInterval"] });
  });

  afterEach(async () => {
    await core.close();
    await settle();
    mock.timers.reset();
  });

  test("is left by a detached acquire, which keeps its nonce and makes nothing slower", async () => {
    const seen = begin(connect().acquireDetached("a"));
    await pass(4100);
    assert.equal(seen.state, "answered");
    assert.deepEqual(asked(ONE, "check"), [1000]);
    assert.deepEqual(nonces, [nonces[0], nonces[0]]);
    assert.equal(await patience(), 3000);
  });

  test("is left by an operator's call", async () => {
    const seen = begin(connect().admin.status());
    await pass(4100);
    assert.equal(seen.state, "answered");
  });

  test("is left by callers with little patience", async () => {
    const client = connect();
    const seen: string[] = [];
    for (let i = 0; i < 8; i++) seen.push(await impatient((signal) => client.getLock("a", { signal })));
    assert.deepEqual(seen, [...Array<string>(7).fill("CANCELLED"), "answered"]);
    assert.deepEqual(asked(ONE, "check"), [500]);
  });

  test("is checked when the last who waits for a session has gone", async () => {
    const client = connect();
    await impatient((signal) => client.lock("a").acquire({ signal }));
    assert.deepEqual(asked(ONE, "check"), [500]);
  });

  test("is not checked if there is no other", async () => {
    const client = connect([ONE]);
    const seen = begin(client.acquireDetached("a"));
    await impatient((signal) => client.getLock("a", { signal }));
    await pass(15_000);
    assert.deepEqual([seen.state, asked(ONE, "check"), asked(ONE, "acquire")], ["waits", [], [0]]);
  });

  test("is not checked for the calls that a close ends", async () => {
    const client = connect();
    begin(client.getLock("a"));
    begin(client.lock("a").acquire());
    begin(client.acquireDetached("a"));
    await pass(500);
    await client.close();
    await pass(2000);
    assert.deepEqual(asked(ONE, "check"), []);
  });

  test("is not one that lets many wait for long: that is checked every 10 s", async () => {
    first = "healthy";
    const client = connect();
    const waits = ["a", "b", "c"].map((name) => begin(client.acquireDetached(name)));
    await pass(25_000);
    assert.deepEqual(asked(ONE, "check"), [1000, 11_000, 21_000]);
    assert.ok(waits.every(({ state }) => state === "waits"));
    assert.equal(nonces.length, 3);
  });

  test("is not one that refuses connections: calls go elsewhere, and waits stay", async () => {
    first = "draining";
    const client = connect();
    const seen = begin(client.acquireDetached("a"));
    await pass(5000);
    await client.getLock("a");
    assert.deepEqual([seen.state, nonces.length, asked(ONE, "read")], ["waits", 1, []]);
  });

  test("doubles the time once for attempts that run out of it together", async () => {
    connect();
    for (let i = 0; i < 3; i++) begin(attempt());
    await pass(3000);
    assert.equal(await patience(), 6000);
  });

  test("loses a stream after 20 s", async () => {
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

test("HF-11.7: the timer of a check keeps no process alive", async () => {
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
