/**
 * A per-endpoint circuit breaker (HF-11.8).
 *
 * Cockatiel provides the state machine and the failure count. This wrapper adds a two-step
 * `allow`/`report` API, admits one probe at a time while half-open, ignores attempts that started
 * before the last state change, and uses a monotonic clock.
 */
import { circuitBreaker, type CircuitBreakerPolicy, CircuitState, ConsecutiveBreaker, handleWhen } from "cockatiel";

import { HoldfastError } from "../errors.js";
import type { Clock } from "../platform/clock.js";

/** Number of consecutive failures that open the breaker. */
export const FAILURE_THRESHOLD = 5;
/** How long the breaker stays open before it admits a probe. */
export const OPEN_DURATION_MS = 2000;

/**
 * How an attempt counts towards its endpoint's breaker.
 *
 * - `success`: the endpoint responded, even if it reported contention or rejected the request.
 * - `failure`: the endpoint is unreachable or unhealthy.
 * - `excluded`: not counted, because the caller cancelled or exceeded a limit.
 */
export type Verdict = "success" | "failure" | "excluded";

export type BreakerState = "closed" | "open" | "half-open";

const STATES: Record<CircuitState, BreakerState> = {
  [CircuitState.Closed]: "closed",
  [CircuitState.Open]: "open",
  [CircuitState.HalfOpen]: "half-open",
  [CircuitState.Isolated]: "open",
};

class Failure extends Error {}
class Excluded extends Error {}

/** An admitted attempt. It must be passed to `Breaker.report` exactly once. */
export interface Attempt {
  readonly generation: number;
  readonly settle: (verdict: Verdict) => void;
}

export class Breaker {
  readonly #policy: CircuitBreakerPolicy;
  readonly #clock: Clock;
  #generation = 0;
  #openedAt = 0;
  /** Completes cockatiel's half-open call. If a probe is excluded, the next probe reuses that call. */
  #settleProbe: ((verdict: Verdict) => void) | undefined;
  #probing = false;

  constructor(clock: Clock, onStateChange?: (from: BreakerState, to: BreakerState) => void) {
    this.#clock = clock;
    this.#policy = circuitBreaker(
      handleWhen((e) => e instanceof Failure),
      {
        // Cockatiel uses the wall clock, which can jump, so `allow` enforces the open duration
        // instead.
        halfOpenAfter: Number.NEGATIVE_INFINITY,
        breaker: new ConsecutiveBreaker(FAILURE_THRESHOLD),
      },
    );
    let state: BreakerState = "closed";
    this.#policy.onStateChange((next) => {
      const previous = state;
      state = STATES[next];
      this.#generation++;
      if (state === "open") this.#openedAt = clock();
      if (state !== "half-open") this.#settleProbe = undefined;
      this.#probing = false;
      onStateChange?.(previous, state);
    });
  }

  get state(): BreakerState {
    return STATES[this.#policy.state];
  }

  /** Admits an attempt. Returns undefined if the breaker is open or a probe is already in flight. */
  allow(): Attempt | undefined {
    const state = this.state;
    if (state === "open" && this.#clock() - this.#openedAt < OPEN_DURATION_MS) return undefined;
    if (state === "closed") return { generation: this.#generation, settle: this.#startCall() };
    if (this.#probing) return undefined;
    const settle = this.#settleProbe ?? this.#startCall();
    this.#settleProbe = settle;
    this.#probing = true;
    return { generation: this.#generation, settle };
  }

  /** Records the result of an attempt. The state changes a few microtasks later. */
  report(attempt: Attempt, verdict: Verdict): void {
    const stale = attempt.generation !== this.#generation;
    if (!stale && attempt.settle === this.#settleProbe) {
      this.#probing = false;
      if (verdict === "excluded") return; // stay half-open for the next probe
    }
    attempt.settle(stale ? "excluded" : verdict);
  }

  /** Starts a call through the cockatiel policy and returns a function that completes it. */
  #startCall(): (verdict: Verdict) => void {
    const { promise: verdict, resolve: settle } = Promise.withResolvers<Verdict>();
    this.#policy
      .execute(async () => {
        const result = await verdict;
        if (result === "failure") throw new Failure();
        if (result === "excluded") throw new Excluded();
      })
      .catch(() => undefined);
    return settle;
  }
}

/** Classifies the error of an attempt for the breaker. `undefined` means that the attempt succeeded. */
export function classify(e: unknown): Verdict {
  if (e === undefined) return "success";
  if (!(e instanceof HoldfastError)) return "failure";
  switch (e.reason) {
    case "UNAVAILABLE":
    case "NO_QUORUM":
    case "OUTCOME_UNKNOWN":
    case "SHUTTING_DOWN":
    case "INTERNAL":
    case "FORKED":
      return "failure";
    case "RATE_LIMITED":
    case "QUEUE_FULL":
    case "QUOTA_EXCEEDED":
    case "CANCELLED":
      return "excluded";
    default:
      return "success";
  }
}
