/** How long an attempt may take while the service is slow (HF-11.7). */
import type { Kind } from "./transport.js";

const SLOWEST = 2;

/**
 * How often the time of an attempt is doubled. A service that is only slow is not helped by clients that
 * give up and ask the same again: each such question costs it as much as the first. So an attempt gets more time
 * before others run out of theirs, once answers take long.
 *
 * An attempt counts against the level at which it began: those that were under way beside it say the same, and
 * count once.
 */
export class Slowness {
  #level = 0;

  get level(): number {
    return this.#level;
  }

  /** How long an attempt may take that begins now. */
  patience(kind: Kind): number {
    return Math.min(kind.timeoutMs * 2 ** this.#level, kind.longestMs ?? Infinity);
  }

  /** Note an attempt that began at a level and ran out of time. */
  late(level: number): void {
    if (level === this.#level) this.#level = Math.min(SLOWEST, level + 1);
  }

  /** Note the answer to an attempt that began at a level, and how long it took. */
  answered(level: number, kind: Kind, took: number): void {
    if (level !== this.#level) return;
    const limit = this.patience(kind);
    if (took > limit / 4) this.late(level);
    else if (took < limit / 16) this.#level = Math.max(0, level - 1);
  }
}
