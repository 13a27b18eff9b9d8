/** Exponential backoff with full jitter, from 50 ms up to 2 s (HF-11.7). */
import { HoldfastError } from "../errors.js";

const INITIAL_BACKOFF_MS = 50;
const MAX_BACKOFF_MS = 2000;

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
  return e instanceof HoldfastError ? Math.max(wait, e.retryAfterMs * (1 + Math.random() / 4)) : wait;
}
