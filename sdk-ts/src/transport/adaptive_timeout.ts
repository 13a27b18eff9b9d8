/** Per-attempt timeouts that grow while the server is slow (HF-11.7). */
import type { CallPolicy } from "./policy.js";

const MAX_LEVEL = 2;

/**
 * Multiplies attempt timeouts by 2^level, because timing out and retrying only adds load to a slow
 * server. The level rises when an attempt uses more than 1/4 of its timeout, and falls when it uses
 * less than 1/16. For example, an 800 ms response raises a 3 s timeout to 6 s, and a later 300 ms
 * response restores it.
 *
 * An attempt is ignored if the level differs from the one at which it started, so a burst of slow
 * attempts counts once.
 */
export class AdaptiveTimeout {
  #level = 0;

  get level(): number {
    return this.#level;
  }

  /** Returns the timeout in milliseconds for an attempt that starts now. */
  timeoutFor(policy: CallPolicy): number {
    return Math.min(policy.timeoutMs * 2 ** this.#level, policy.maxTimeoutMs ?? Infinity);
  }

  /** Records the timeout of an attempt that started at `level`. */
  recordTimeout(level: number): void {
    if (level === this.#level) this.#level = Math.min(MAX_LEVEL, level + 1);
  }

  /** Records the round-trip time of an attempt that started at `level`. */
  recordResponse(level: number, policy: CallPolicy, rttMs: number): void {
    if (level !== this.#level) return;
    const timeoutMs = this.timeoutFor(policy);
    if (rttMs > timeoutMs / 4) this.recordTimeout(level);
    else if (rttMs < timeoutMs / 16) this.#level = Math.max(0, level - 1);
  }
}
