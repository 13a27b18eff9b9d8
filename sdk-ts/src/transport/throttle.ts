/** The pause that an overloaded cluster has requested (HF-11.18). */
import type { Clock } from "../platform/clock.js";
import { withJitter } from "./retry.js";

/** Bounds the pause that a server can impose. */
const MAX_THROTTLE_TIME_MS = 60_000;
/** For this long after a pause, a slow node is taken to be busy rather than frozen. */
const BUSY_PERIOD_MS = 30_000;

export class Throttle {
  #until = Number.NEGATIVE_INFINITY;

  constructor(private readonly clock: Clock) {}

  /** Makes the pause last at least `ms`, plus up to 25% of jitter. */
  extend(ms: number): void {
    if (ms > 0) this.#until = Math.max(this.#until, this.clock() + withJitter(Math.min(ms, MAX_THROTTLE_TIME_MS)));
  }

  /** The rest of the pause, or 0. */
  get remainingMs(): number {
    return Math.max(0, this.#until - this.clock());
  }

  /** Whether a pause is in effect or has ended recently. */
  get busy(): boolean {
    return this.clock() < this.#until + BUSY_PERIOD_MS;
  }
}
