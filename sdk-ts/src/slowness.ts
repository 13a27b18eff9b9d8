/** Per-attempt timeouts that grow while the server is slow (HF-11.7). */
import type { Kind } from "./transport.js";

const SLOWEST = 2;

/**
 * Multiplies attempt timeouts by 2^level, because timing out and retrying only adds load to a slow
 * server. The level rises when an attempt uses more than 1/4 of its timeout, and falls when it uses
 * less than 1/16. For example, an 800 ms response raises a 3 s timeout to 6 s, and a later 300 ms
 * response restores it.
 *
 * An attempt is ignored if the level differs from the one at which it started, so a burst of slow
 * attempts counts once.
 */
export class Slowness {
  #level = 0;

  get level(): number {
    return this.#level;
  }

  /** Returns the timeout in milliseconds for an attempt that starts now. */
  patience(kind: Kind): number {
    return Math.min(kind.timeoutMs * 2 ** this.#level, kind.longestMs ?? Infinity);
  }

  /** Records the timeout of an attempt that started at `level`. */
  late(level: number): void {
    if (level === this.#level) this.#level = Math.min(SLOWEST, level + 1);
  }

  /** Records the round-trip time of an attempt that started at `level`. */
  answered(level: number, kind: Kind, took: number): void {
    if (level !== this.#level) return;
    const limit = this.patience(kind);
    if (took > limit / 4) this.late(level);
    else if (took < limit / 16) this.#level = Math.max(0, level - 1);
  }
}
