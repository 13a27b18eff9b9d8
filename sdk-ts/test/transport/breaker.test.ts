/** Checks the circuit breaker against conformance/vectors/breaker.json, which all SDKs share. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";

import { Code, ConnectError } from "@connectrpc/connect";

import { HoldfastError, type Reason } from "../../src/errors.js";
import { type Attempt, Breaker, classify, FAILURE_THRESHOLD, OPEN_DURATION_MS } from "../../src/transport/breaker.js";
import { callError, networkError } from "../../src/transport/call_error.js";
import { readVectors } from "../support/vectors.js";

interface Step {
  at_ms: number;
  times?: number;
  allow?: string;
  call?: string;
  done?: string;
  outcome?: string;
  allowed?: boolean;
  state: string;
}

interface Vectors {
  settings: object;
  outcomes: Record<string, string>;
  cases: { name: string; steps: Step[] }[];
}

const vectors = readVectors("breaker.json") as Vectors;

/** Returns the SDK error for an outcome named in the vectors. */
function failureOf(outcome: string): unknown {
  switch (outcome) {
    case "granted":
    case "held":
    case "queued":
      return undefined;
    case "transport_error":
      return callError(ConnectError.from(new Error("refused"), Code.Unavailable), "http://one:1");
    case "attempt_timeout":
      return networkError("attempt timed out", undefined);
    case "unknown":
      return callError(new ConnectError("?", Code.Unknown), "http://one:1");
    case "unavailable":
      return callError(new ConnectError("?", Code.Unavailable), "http://one:1");
    case "caller_cancelled":
      return new HoldfastError("CANCELLED");
    case "older_epoch":
      return new HoldfastError("FORKED");
    case "not_found":
      return new HoldfastError("SESSION_NOT_FOUND");
    case "failed_precondition":
      return new HoldfastError("NOT_HOLDER");
    case "out_of_range":
      return new HoldfastError("COMPACTED");
    default:
      return new HoldfastError(outcome.toUpperCase() as Reason);
  }
}

test("breaker settings match the vectors", () => {
  assert.deepEqual(vectors.settings, {
    consecutive_failures: FAILURE_THRESHOLD,
    open_ms: OPEN_DURATION_MS,
    half_open_attempts: 1,
  });
});

describe("classify", () => {
  for (const [outcome, verdict] of Object.entries(vectors.outcomes)) {
    test(outcome, () => assert.equal(classify(failureOf(outcome)), verdict));
  }
});

/** Waits until the breaker has processed its reports. */
const nextTick = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

describe("breaker", () => {
  for (const { name, steps } of vectors.cases) {
    test(name, async () => {
      let now = 1000;
      const breaker = new Breaker(() => now);
      const attempts = new Map<string, Attempt>();
      for (const step of steps) {
        now = 1000 + step.at_ms;
        for (let i = 0; i < (step.times ?? 1); i++) await runStep(step);
        assert.equal(breaker.state, step.state, JSON.stringify(step));
      }

      async function runStep(step: Step): Promise<void> {
        if (step.done !== undefined) {
          breaker.report(attempts.get(step.done)!, classify(failureOf(step.outcome!)));
          await nextTick();
          return;
        }
        const attempt = breaker.allow();
        assert.equal(attempt !== undefined, step.allowed, JSON.stringify(step));
        if (attempt === undefined) return;
        if (step.allow !== undefined) attempts.set(step.allow, attempt);
        else breaker.report(attempt, classify(failureOf(step.call!)));
        await nextTick();
      }
    });
  }
});

test("the breaker recovers after the wall clock is set back", async (t) => {
  t.mock.timers.enable({ apis: ["Date"], now: 1e12 });
  let now = 0;
  const breaker = new Breaker(() => now);
  for (let i = 0; i < FAILURE_THRESHOLD; i++) {
    breaker.report(breaker.allow()!, "failure");
    await nextTick();
  }
  assert.equal(breaker.state, "open");
  t.mock.timers.setTime(1e12 - 3_600_000);
  now = OPEN_DURATION_MS + 1;
  breaker.report(breaker.allow()!, "success");
  await nextTick();
  assert.equal(breaker.state, "closed");
});
