/** Exponential backoff with full jitter, from 50 ms up to 2 s (HF-11.7), and the retry budget (HF-11.35). */
import { HoldfastError } from "../errors.js";

const INITIAL_BACKOFF_MS = 50;
const MAX_BACKOFF_MS = 2000;
/** The figures of the retry budget, in successful attempts. They are those of gRPC's retry throttling. */
const FAILURE_COST = 10;
const MAX_DEBT = 10 * FAILURE_COST;

/** Returns the upper bound of the backoff after `failures` consecutive failures, counting from 1. */
export function maxBackoff(failures: number): number {
  return Math.min(MAX_BACKOFF_MS, INITIAL_BACKOFF_MS * 2 ** Math.min(Math.max(0, failures - 1), 16));
}

/** Returns a random backoff in milliseconds. */
export function backoff(failures: number): number {
  return Math.random() * maxBackoff(failures);
}

/** Returns the backoff, or the retry delay that the server recommended, plus up to 25%, if that is longer. */
export function retryDelay(failures: number, e: unknown): number {
  const wait = backoff(failures);
  return e instanceof HoldfastError ? Math.max(wait, withJitter(e.retryAfterMs)) : wait;
}

/** Adds up to 25% to a delay. */
export function withJitter(ms: number): number {
  return ms * (1 + Math.random() / 4);
}

/** Limits the retries of all calls together. Backoff alone does not, because it starts again with each call. */
export class RetryBudget {
  #debt = 0;

  recordSuccess(): void {
    this.#debt = Math.max(0, this.#debt - 1);
  }

  /** Charges an attempt that the cluster could not complete in time, and delays its retry if the budget is exhausted. */
  recordFailure(e: HoldfastError, timedOut: boolean): void {
    if (!timedOut && e.reason !== "NO_QUORUM" && e.reason !== "OUTCOME_UNKNOWN") return;
    this.#debt = Math.min(MAX_DEBT, this.#debt + FAILURE_COST);
    if (this.#debt > MAX_DEBT / 2) e.retryAfterMs = Math.max(e.retryAfterMs, MAX_BACKOFF_MS);
  }
}
