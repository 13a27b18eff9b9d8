/** Concurrency limits, tested with calls that never complete. The clock stands still, and the event loop is real. */
import assert from "node:assert/strict";
import { beforeEach, describe, test } from "node:test";
import { setImmediate as nextTick } from "node:timers/promises";

import { nodePlatform } from "../../src/platform/node.js";
import { scriptedPlatform } from "../../src/scripted/network.js";
import { VirtualTime } from "../../src/scripted/virtual_time.js";
import type { Call } from "../../src/transport/endpoint.js";
import { MAX_CONCURRENT_CALLS, MAX_STARTS_PER_TICK } from "../../src/transport/limiter.js";
import { type CallPolicy, CONTROL, DETACHED, READ, WAIT } from "../../src/transport/policy.js";
import { Transport } from "../../src/transport/transport.js";

const ENDPOINT = "http://one:1";
const CANCELLED = { reason: "CANCELLED" };

describe("HF-11.12: concurrency limits", () => {
  let started: number;
  let transport: Transport;
  beforeEach(() => {
    started = 0;
    const time = new VirtualTime();
    time.install();
    const platform = scriptedPlatform(nodePlatform(), time, () => undefined);
    transport = new Transport([ENDPOINT], { ...platform, defer: (fn) => void setImmediate(fn) }, {}, true);
  });

  const hang: Call<object> = (_, signal) => {
    started++;
    return new Promise((_, reject) => signal.addEventListener("abort", () => reject(new Error("aborted"))));
  };
  const idleStream = async function* (...args: Parameters<typeof hang>): AsyncGenerator<object> {
    yield await hang(...args);
  };
  const call = (policy: CallPolicy) => (signal: AbortSignal) => transport.callWithRetry(policy, hang, signal);
  const watch = (signal: AbortSignal): Promise<unknown> => transport.stream("data", idleStream, signal).next();

  /** Starts `length` calls and returns a function that cancels them. */
  function burst(length: number, start: (signal: AbortSignal) => Promise<unknown>): () => Promise<unknown> {
    const controller = new AbortController();
    const all = Array.from({ length }, () => assert.rejects(start(controller.signal), CANCELLED));
    return () => {
      controller.abort();
      return Promise.all(all);
    };
  }

  for (const [policy, other] of [
    [READ, DETACHED],
    [DETACHED, READ],
  ] as const) {
    test(`the ${policy.limiter} limiter caps its own calls and does not block others`, async (t) => {
      const cancels = [1, 2, 3].map(() => burst(MAX_CONCURRENT_CALLS, call(policy)));
      cancels.push(burst(1, call(other)), burst(1, call(CONTROL)));
      t.after(() => Promise.all(cancels.map((cancel) => cancel())));
      for (const [i, want] of [
        [1, MAX_CONCURRENT_CALLS],
        [0, 2 * MAX_CONCURRENT_CALLS],
        [2, 2 * MAX_CONCURRENT_CALLS],
      ] as const) {
        await nextTick();
        await cancels[i]!(); // the first group to be cancelled has no permits
        await nextTick();
        assert.equal(started, want + 2);
      }
      cancels.push(burst(2 * MAX_CONCURRENT_CALLS, call(policy)));
      await nextTick();
      assert.equal(started, 3 * MAX_CONCURRENT_CALLS + 2, "the number of permits changed");
    });
  }

  for (const [description, start] of Object.entries({ waits: call(WAIT), watches: watch })) {
    test(`${description} start at a limited rate`, async (t) => {
      t.after(burst(10 * MAX_STARTS_PER_TICK, start));
      for (let round = 1; round <= 10; round++) {
        await nextTick();
        assert.ok(started <= (round + 1) * MAX_STARTS_PER_TICK, `${started} in round ${round}`);
      }
      assert.equal(started, 10 * MAX_STARTS_PER_TICK);
    });
  }

  test("watches stop at a limited rate", async () => {
    let ended = 0;
    const cancel = burst(10 * MAX_STARTS_PER_TICK, (signal) => watch(signal).finally(() => ended++));
    while (started < 10 * MAX_STARTS_PER_TICK) await nextTick();
    const all = cancel();
    for (let round = 1; round <= 10; round++) {
      await nextTick();
      assert.ok(ended <= (round + 1) * MAX_STARTS_PER_TICK, `${ended} in round ${round}`);
    }
    assert.equal(ended, 10 * MAX_STARTS_PER_TICK);
    await all;
  });

  test("a cancelled watch delivers no more messages", async () => {
    const controller = new AbortController();
    const lateMessage = async function* (): AsyncGenerator<object> {
      controller.abort();
      yield await Promise.resolve({});
    };
    await assert.rejects(transport.stream("data", lateMessage, controller.signal).next(), CANCELLED);
  });

  test("a call that is cancelled as it receives its permit does not connect", async (t) => {
    const node = transport.endpoint(ENDPOINT);
    const [connected, services] = [t.mock.method(node, "connected"), t.mock.method(node, "services")];
    for (const start of [call(READ), call(WAIT), watch]) await burst(1, start)();
    assert.equal(connected.mock.callCount() + services.mock.callCount(), 0);
  });
});
