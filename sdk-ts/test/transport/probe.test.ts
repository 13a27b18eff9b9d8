/** Detection of a node that accepts calls but never responds, on a virtual clock. */
import assert from "node:assert/strict";
import { afterEach, beforeEach, describe, test } from "node:test";

import { Code, ConnectError, type ConnectRouter } from "@connectrpc/connect";

import { Client } from "../../src/api/client.js";
import { Core } from "../../src/api/core.js";
import { resolveConfig } from "../../src/api/options.js";
import { HoldfastError } from "../../src/errors.js";
import { ClusterService } from "../../src/gen/holdfast/v1/cluster_pb.js";
import { LockService } from "../../src/gen/holdfast/v1/lock_pb.js";
import { SessionService } from "../../src/gen/holdfast/v1/session_pb.js";
import { Outcome } from "../../src/gen/holdfast/v1/types_pb.js";
import { BATCH } from "../../src/transport/policy.js";
import { routedPlatform } from "../support/fake_client.js";
import { elapsed, settle, sleep, time } from "../support/virtual_time.js";

const [ONE, TWO] = ["http://one:1", "http://two:2"];

/** The behaviour of node ONE, where acquires always block. Node TWO responds to every call. */
let firstNodeState: "frozen" | "healthy" | "draining";
let calls: { baseUrl: string; method: string; at: number; signal: AbortSignal }[];
let nonces: string[];
let core: Core;

function serve({ service }: ConnectRouter, baseUrl: string): void {
  const respond = async <T>(method: string, signal: AbortSignal, response: T): Promise<T> => {
    calls.push({ baseUrl, method, at: time.now(), signal });
    if (baseUrl === TWO || (firstNodeState === "healthy" && method !== "acquire")) return response;
    if (firstNodeState === "draining" && method !== "acquire") throw new ConnectError("refused", Code.Unavailable);
    return await new Promise((_, reject) => signal.addEventListener("abort", () => reject(new Error("aborted"))));
  };
  service(LockService, {
    getLock: ({ stale }, { signal }) => respond(stale ? "probe" : "read", signal, {}),
    acquire: ({ nonce }, { signal }) => {
      nonces.push(nonce);
      return respond("acquire", signal, { outcome: Outcome.GRANTED, grant: { id: 1n } });
    },
  });
  service(SessionService, { openSession: (_, { signal }) => respond("open", signal, {}) });
  service(ClusterService, { getStatus: (_, { signal }) => respond("status", signal, {}) });
}

function connect(endpoints = [ONE, TWO]): Client {
  core = new Core(resolveConfig({ endpoints, followLeader: false }), routedPlatform(serve));
  core.clusterCheck.passed = true; // the cluster check (HF-11.13) would be counted as a probe
  return new Client(core);
}

/** Returns an object that reflects the current state of a call. */
function track(call: Promise<unknown>): { state: string } {
  const result = { state: "pending" };
  call.then(
    () => (result.state = "resolved"),
    (e: unknown) => (result.state = e instanceof HoldfastError ? e.reason : String(e)),
  );
  return result;
}

/** Returns the times at which a node received a method. */
const callTimes = (baseUrl: string, method: string): number[] =>
  calls.filter((call) => call.baseUrl === baseUrl && call.method === method).map((call) => call.at);

/** Starts a call, cancels it after 500 ms, and returns its final state. */
async function callAndCancel(call: (signal: AbortSignal) => Promise<unknown>): Promise<string> {
  const controller = new AbortController();
  const result = track(call(controller.signal));
  await sleep(500);
  controller.abort();
  await settle();
  return result.state;
}

function attempt(): Promise<unknown> {
  const transport = core.router.seed;
  return transport.attempt(transport.endpoint(ONE), BATCH, (s, signal) => s.lock.getLock({}, { signal }));
}

/** Measures how long a new attempt at the frozen node takes to time out. */
function measureAttemptTimeout(): Promise<number> {
  return elapsed(() => assert.rejects(attempt()));
}

describe("HF-11.7: unresponsive nodes", () => {
  beforeEach(() => {
    [firstNodeState, calls, nonces] = ["frozen", [], []];
  });

  afterEach(() => core.close({ release: true }));

  test("a detached acquire fails over with the same nonce and does not raise timeouts", async () => {
    const result = track(connect().acquireDetached("a"));
    await sleep(4100);
    assert.equal(result.state, "resolved");
    assert.deepEqual(callTimes(ONE, "probe"), [1000]);
    assert.deepEqual(nonces, [nonces[0], nonces[0]]);
    assert.equal(await measureAttemptTimeout(), 3000);
  });

  test("an admin call fails over", async () => {
    const result = track(connect().admin.status());
    await sleep(4100);
    assert.equal(result.state, "resolved");
  });

  test("calls that are cancelled before the attempt timeout eventually fail over", async () => {
    const client = connect();
    const result: string[] = [];
    for (let i = 0; i < 8; i++) result.push(await callAndCancel((signal) => client.getLock("a", { signal })));
    assert.deepEqual(result, [...Array<string>(7).fill("CANCELLED"), "resolved"]);
    assert.deepEqual(callTimes(ONE, "probe"), [500]);
  });

  test("cancelling the last caller of a session open triggers a probe", async () => {
    const client = connect();
    await callAndCancel((signal) => client.lock("a").acquire({ signal }));
    assert.deepEqual(callTimes(ONE, "probe"), [500]);
  });

  test("a single endpoint is never probed", async () => {
    const client = connect([ONE]);
    const result = track(client.acquireDetached("a"));
    await callAndCancel((signal) => client.getLock("a", { signal }));
    await sleep(15_000);
    assert.deepEqual([result.state, callTimes(ONE, "probe"), callTimes(ONE, "acquire")], ["pending", [], [0]]);
  });

  test("calls aborted by close do not trigger a probe", async () => {
    const client = connect();
    track(client.getLock("a"));
    track(client.lock("a").acquire());
    track(client.acquireDetached("a"));
    await sleep(500);
    await client.close();
    await sleep(2000);
    assert.deepEqual(callTimes(ONE, "probe"), []);
  });

  test("a healthy node with long waits is probed every 10 s and keeps its waits", async () => {
    firstNodeState = "healthy";
    const client = connect();
    const waits = ["a", "b", "c"].map((name) => track(client.acquireDetached(name)));
    await sleep(25_000);
    assert.deepEqual(callTimes(ONE, "probe"), [1000, 11_000, 21_000]);
    assert.ok(waits.every(({ state }) => state === "pending"));
    assert.equal(nonces.length, 3);
  });

  test("a draining node keeps its waits while new calls use another endpoint", async () => {
    firstNodeState = "draining";
    const client = connect();
    const result = track(client.acquireDetached("a"));
    await sleep(5000);
    await client.getLock("a");
    assert.deepEqual([result.state, nonces.length, callTimes(ONE, "read")], ["pending", 1, []]);
  });

  test("concurrent timeouts double the attempt timeout only once", async () => {
    connect();
    for (let i = 0; i < 3; i++) track(attempt());
    await sleep(3000);
    assert.equal(await measureAttemptTimeout(), 6000);
  });

  test("an idle stream times out after 20 s", async () => {
    connect();
    async function* stallAfterOneMessage(_: unknown, signal: AbortSignal): AsyncGenerator<object> {
      yield {};
      await new Promise((_, reject) => signal.addEventListener("abort", () => reject(new Error("aborted"))));
    }
    const stream = core.router.seed.stream("data", stallAfterOneMessage, core.lifetime.signal);
    await stream.next();
    const result = track(stream.next());
    await sleep(19_900);
    assert.equal(result.state, "pending");
    await sleep(100);
    assert.equal(result.state, "UNAVAILABLE");
  });
});
