/** Concurrency limits, tested with calls that never complete. */
import assert from "node:assert/strict";
import { beforeEach, describe, test } from "node:test";
import { setImmediate as turn } from "node:timers/promises";

import { createRouterTransport } from "@connectrpc/connect";

import { nodePlatform } from "../src/node.js";
import type { Wire } from "../src/platform.js";
import { type Call, CONTROL, DETACHED, type Kind, READ, Transport, WAIT } from "../src/transport.js";
import { STARTS, TURNS } from "../src/turns.js";
import "./keepalive.js";

const ENDPOINT = "http://one:1";
const CANCELLED = { reason: "CANCELLED" };

const nowhere: Wire = {
  transport: () => createRouterTransport(() => undefined),
  connected: () => Promise.resolve(),
  redial: () => undefined,
  close: () => undefined,
};

describe("HF-11.12: concurrency limits", () => {
  let begun: number;
  let transport: Transport;
  beforeEach(() => {
    begun = 0;
    transport = new Transport([ENDPOINT], { ...nodePlatform(), connect: () => nowhere }, {}, true);
  });

  const never: Call<object> = (_, signal) => {
    begun++;
    return new Promise((_, reject) => signal.addEventListener("abort", () => reject(new Error("aborted"))));
  };
  const silent = async function* (...asked: Parameters<typeof never>): AsyncGenerator<object> {
    yield await never(...asked);
  };
  const call = (kind: Kind) => (signal: AbortSignal) => transport.retrying(kind, never, signal);
  const watch = (signal: AbortSignal): Promise<unknown> => transport.stream("data", silent, signal).next();

  /** Starts `length` calls and returns a function that cancels them. */
  function burst(length: number, one: (signal: AbortSignal) => Promise<unknown>): () => Promise<unknown> {
    const cut = new AbortController();
    const all = Array.from({ length }, () => assert.rejects(one(cut.signal), CANCELLED));
    return () => {
      cut.abort();
      return Promise.all(all);
    };
  }

  for (const [kind, other] of [[READ, DETACHED], [DETACHED, READ]] as const) {
    test(`the ${kind.lane} limiter caps its own calls and does not block others`, async (t) => {
      const ends = [1, 2, 3].map(() => burst(TURNS, call(kind)));
      ends.push(burst(1, call(other)), burst(1, call(CONTROL)));
      t.after(() => Promise.all(ends.map((end) => end())));
      for (const [i, want] of [[1, TURNS], [0, 2 * TURNS], [2, 2 * TURNS]] as const) {
        await turn();
        await ends[i]!(); // the first group to be cancelled has no permits
        await turn();
        assert.equal(begun, want + 2);
      }
      ends.push(burst(2 * TURNS, call(kind)));
      await turn();
      assert.equal(begun, 3 * TURNS + 2, "the number of permits changed");
    });
  }

  for (const [what, one] of Object.entries({ waits: call(WAIT), watches: watch })) {
    test(`${what} start at a limited rate`, async (t) => {
      t.after(burst(10 * STARTS, one));
      for (let round = 1; round <= 10; round++) {
        await turn();
        assert.ok(begun <= (round + 1) * STARTS, `${begun} in round ${round}`);
      }
      assert.equal(begun, 10 * STARTS);
    });
  }

  test("watches stop at a limited rate", async () => {
    let ended = 0;
    const end = burst(10 * STARTS, (signal) => watch(signal).finally(() => ended++));
    while (begun < 10 * STARTS) await turn();
    const all = end();
    for (let round = 1; round <= 10; round++) {
      await turn();
      assert.ok(ended <= (round + 1) * STARTS, `${ended} in round ${round}`);
    }
    assert.equal(ended, 10 * STARTS);
    await all;
  });

  test("a cancelled watch delivers no more messages", async () => {
    const cut = new AbortController();
    const late = async function* (): AsyncGenerator<object> {
      cut.abort();
      yield await Promise.resolve({});
    };
    await assert.rejects(transport.stream("data", late, cut.signal).next(), CANCELLED);
  });

  test("a call that is cancelled as it receives its permit does not connect", async (t) => {
    const node = transport.node(ENDPOINT);
    const [connected, services] = [t.mock.method(node, "connected"), t.mock.method(node, "services")];
    for (const one of [call(READ), call(WAIT), watch]) await burst(1, one)();
    assert.equal(connected.mock.callCount() + services.mock.callCount(), 0);
  });
});
