/** HF-11.7: a node freezes at 0 ms of virtual time, and the witness reports its own election at 850 ms. */
import assert from "node:assert/strict";
import { afterEach, beforeEach, test } from "node:test";

import type { ConnectRouter } from "@connectrpc/connect";

import { ClusterService } from "../../src/gen/holdfast/v1/cluster_pb.js";
import { LockService } from "../../src/gen/holdfast/v1/lock_pb.js";
import { SessionService } from "../../src/gen/holdfast/v1/session_pb.js";
import { BATCH, type CallPolicy, READ, WAIT } from "../../src/transport/policy.js";
import { Transport } from "../../src/transport/transport.js";
import { routedPlatform } from "../support/fake_client.js";
import { sleep, time } from "../support/virtual_time.js";

const [FROZEN, WITNESS, OTHER] = ["http://one:1", "http://two:2", "https://unrelated:3"];

/** The leader that FROZEN names in its last response, and how long that response takes. */
let last: { leader: string; rttMs: number };
/** Whether FROZEN still responds to polls, as after a leadership transfer. */
let confirms: boolean;
let confirmationPolls: number;
let elect: () => void;
let elected: Promise<void>;
let transport: Transport;

const cluster = (term: bigint, leader = "") => ({ cluster: { clusterId: "c", term, leader } });
const hang = (signal: AbortSignal): Promise<never> =>
  new Promise((_, reject) => signal.addEventListener("abort", () => reject(new Error("aborted"))));

function serve({ service }: ConnectRouter, baseUrl: string): void {
  service(LockService, {
    getLock: async () => {
      await time.sleep(last.rttMs);
      return cluster(1n, last.leader);
    },
    execute: (_, { signal }) => hang(signal),
  });
  service(SessionService, {
    async *events(_, { signal }) {
      yield await hang(signal);
    },
  });
  service(ClusterService, {
    awaitLeader: async (_, { signal }) => {
      if (baseUrl === WITNESS) return await elected.then(() => cluster(2n));
      confirmationPolls++;
      return confirms ? cluster(2n, WITNESS) : await hang(signal);
    },
  });
}

beforeEach(() => {
  [last, confirms, confirmationPolls] = [{ leader: "", rttMs: 0 }, false, 0];
  elected = new Promise((resolve) => (elect = resolve));
  transport = new Transport([FROZEN, WITNESS], routedPlatform(serve), {}, true);
});

afterEach(() => transport.close());

/** Starts a call at `startMs`, and returns when and how it ended, or undefined if it was still open at 2 s. */
async function run(call: () => Promise<unknown>, startMs = 0): Promise<string | undefined> {
  await transport.callOnce({ ...READ, sticky: true }, (s, signal) => s.lock.getLock({}, { signal }));
  await sleep(1000); // lets the monitor of that call stop
  const origin = time.now();
  void sleep(850).then(elect);
  await sleep(startMs);
  let ended: string | undefined;
  call().then(
    () => (ended = `moved at ${time.now() - origin}`),
    () => (ended = `aborted at ${time.now() - origin}`),
  );
  await sleep(2000 - startMs);
  return ended;
}

const unary = (policy: CallPolicy) => () => transport.callOnce(policy, (s, signal) => s.lock.execute({}, { signal }));
const events = (): Promise<unknown> =>
  transport.stream("control", (s, signal) => s.session.events({}, { signal }), new AbortController().signal, () => true).next();

test("an old call leaves a deposed leader at the election", async () => {
  assert.deepEqual([await run(unary(BATCH)), confirmationPolls], ["aborted at 850", 0]);
});

test("a young call gets the rest of the grace period", async () => {
  assert.equal(await run(unary(BATCH), 400), "aborted at 900");
});

test("a follower gets the full grace period", async () => {
  last.leader = OTHER;
  assert.equal(await run(unary(BATCH)), "aborted at 1350");
});

test("a slow leader gets the full grace period", async () => {
  last.rttMs = 1000;
  assert.equal(await run(unary(BATCH)), "aborted at 1350");
});

test("a long-running call gets the full grace period", async () => {
  assert.equal(await run(unary(WAIT)), "aborted at 1350");
});

test("a waiter leaves a deposed leader at the election", async () => {
  assert.equal(await run(events), "moved at 850");
});

test("a waiter stays at a follower for the grace period", async () => {
  last.leader = OTHER;
  assert.equal(await run(events), "aborted at 1350");
});

test("a leadership transfer aborts nothing", async () => {
  confirms = true;
  assert.deepEqual([await run(unary(WAIT)), confirmationPolls], [undefined, 1]);
});
