/** Keeps work that resolves only microtasks from starving the event loop. */
import type { Platform } from "./platform.js";

/** Timers and I/O wait about this long for such work. A turn of an idle event loop costs under 1% of it. */
const SLICE_MS = 1;

/** Measures how long the event loop has not turned. It costs one deferred callback for each turn in which it is used. */
export class TimeSlice {
  #endsAt = 0;
  #turn: Promise<void> | undefined;

  constructor(private readonly platform: Pick<Platform, "defer">) {}

  /** Starts a slice if none is running. If the running one is used up, returns a promise for the loop's next turn. */
  overrun(now: number): Promise<void> | undefined {
    if (this.#turn !== undefined) return now < this.#endsAt ? undefined : this.#turn;
    this.#endsAt = now + SLICE_MS;
    this.#turn = new Promise((resolve) => {
      this.platform.defer(() => {
        this.#turn = undefined;
        resolve();
      });
    });
    return undefined;
  }
}
