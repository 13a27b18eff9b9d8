/** Thousands of attempts that begin together would run out of time together, so they take turns (HF-11.12). */
import { onAbort } from "./retry.js";

/** How many attempts of a lane are under way at most. */
export const TURNS = 100;
/** How many long attempts and watches begin in one round of the event loop, and how many watches end. */
export const STARTS = 16;

/** Calls that take turns with each other; "detached" are renewals and releases of grants without a session. */
export type Lane = "reads" | "detached";

/** So many turns at a time, given in the order in which they are asked for. */
export class Turns {
  #free: number;
  readonly #waiting = new Set<() => void>();

  constructor(atOnce: number) {
    this.#free = atOnce;
  }

  /** Wait for a turn; false if the signal is aborted while none is free. */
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

  /** Give a turn to the next. */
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
