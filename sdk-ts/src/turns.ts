/**
 * Client-side concurrency limits. Without them, a burst of thousands of calls would all time out
 * together (HF-11.12).
 */
import { onAbort } from "./retry.js";

/** Maximum number of attempts in flight for each named limiter. */
export const TURNS = 100;
/**
 * Maximum number of long-running calls and watches started, or watches stopped, per event loop
 * iteration.
 */
export const STARTS = 16;

/**
 * A group of calls that share a limiter. `detached` covers renewals and releases of detached
 * grants.
 */
export type Lane = "reads" | "detached";

/** A FIFO counting semaphore. */
export class Turns {
  #free: number;
  readonly #waiting = new Set<() => void>();

  constructor(atOnce: number) {
    this.#free = atOnce;
  }

  /** Waits for a permit. Resolves to false if the signal is aborted while no permit is available. */
  take(signal?: AbortSignal): Promise<boolean> {
    if (this.#free > 0) {
      this.#free--;
      return Promise.resolve(true);
    }
    return new Promise((resolve) => {
      const given = (): void => {
        stop();
        resolve(true);
      };
      this.#waiting.add(given);
      const stop = onAbort(signal, () => {
        this.#waiting.delete(given);
        resolve(false);
      });
    });
  }

  /** Returns a permit, passing it to the oldest waiter if there is one. */
  leave(): void {
    const [next] = this.#waiting;
    if (next === undefined) {
      this.#free++;
      return;
    }
    this.#waiting.delete(next);
    next();
  }
}
