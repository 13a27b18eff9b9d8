/**
 * Client-side concurrency limits. Without them, a burst of thousands of calls would all time out
 * together (HF-11.12).
 */
import { onAbort } from "../platform/abort.js";

/** Maximum number of attempts in flight for each named limiter. */
export const MAX_CONCURRENT_CALLS = 100;
/** Maximum number of long-running calls and watches started, or watches stopped, per event loop iteration. */
export const MAX_STARTS_PER_TICK = 16;

/** A group of calls that share a limiter. `detached` covers renewals and releases of detached grants. */
export type LimiterName = "reads" | "detached";

/** A FIFO counting semaphore. */
export class Limiter {
  #available: number;
  readonly #waiters = new Set<() => void>();

  constructor(permits: number) {
    this.#available = permits;
  }

  /** Waits for a permit. Resolves to false if the signal is aborted while no permit is available. */
  acquire(signal?: AbortSignal): Promise<boolean> {
    if (this.#available > 0) {
      this.#available--;
      return Promise.resolve(true);
    }
    return new Promise((resolve) => {
      const grant = (): void => {
        unsubscribe();
        resolve(true);
      };
      this.#waiters.add(grant);
      const unsubscribe = onAbort(signal, () => {
        this.#waiters.delete(grant);
        resolve(false);
      });
    });
  }

  /** Returns a permit, passing it to the oldest waiter if there is one. */
  release(): void {
    const [next] = this.#waiters;
    if (next === undefined) {
      this.#available++;
      return;
    }
    this.#waiters.delete(next);
    next();
  }
}
