/** A virtual clock for the SDK's tests and the scripted conformance driver. The package does not include it. */
import { AsyncLocalStorage } from "node:async_hooks";

import { defer as nextTurn } from "../platform/exit.js";
import { real, type Timer } from "../platform/timers.js";

/** The wall clock at time 0. */
export const WALL_ORIGIN_MS = Date.UTC(2000, 0, 1);
/** Code that needs more turns of the event loop at one instant is taken to be in an endless loop. */
const MAX_TURNS = 100_000;

/** Has the methods of Node's `Timeout` that the SDK calls. */
class VirtualTimer {
  constructor(
    public dueUs: number,
    readonly fn: () => void,
    readonly periodUs: number | undefined,
  ) {}

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }
}

/** A positive delay never rounds to 0, so a timer that is restarted until a deadline has passed makes progress. */
const toMicroseconds = (ms: number): number => (ms > 0 ? Math.max(1, Math.round(ms * 1000)) : 0);

/** Returns a substitute for `Math.random` that always yields the same sequence (Park and Miller's generator). */
function seededRandom(): () => number {
  let state = 20_000_101;
  return () => (state = (state * 48_271) % 0x7fff_ffff) / 0x7fff_ffff;
}

/** Time that moves only on request. As in Node, a callback runs in the async context that scheduled it. */
export class VirtualTime {
  nowUs = 0;
  /** In the order in which they were started, which breaks ties. */
  readonly #timers = new Set<VirtualTimer>();
  readonly #deferred: (() => void)[] = [];

  /** Returns the time in milliseconds. */
  readonly now = (): number => this.nowUs / 1000;
  readonly wallNow = (): number => WALL_ORIGIN_MS + Math.floor(this.now());
  /** Like `setImmediate`, but `fn` runs in `settle`. */
  readonly defer = (fn: () => void): void => void this.#deferred.push(AsyncLocalStorage.bind(fn));
  readonly sleep = (ms: number): Promise<void> => new Promise((resolve) => this.#start(resolve, ms, false));

  /** Replaces the timers, clocks and jitter of all clients in the process. Returns a function that restores them. */
  install(): () => void {
    const [timers, random] = [{ ...real }, Math.random.bind(Math)];
    const clear = (timer: VirtualTimer | Timer | undefined): void => {
      if (timer instanceof VirtualTimer) this.#timers.delete(timer);
      else clearTimeout(timer); // it was started earlier
    };
    Object.assign(real, {
      setTimeout: (fn: () => void, ms: number) => this.#start(fn, ms, false),
      setInterval: (fn: () => void, ms: number) => this.#start(fn, ms, true),
      clearTimeout: clear,
      clearInterval: clear,
      monotonicNow: this.now,
      wallNow: this.wallNow,
    });
    Math.random = seededRandom();
    return () => {
      Object.assign(real, timers);
      Math.random = random;
    };
  }

  #start(fn: () => void, ms: number, repeats: boolean): VirtualTimer {
    const delayUs = toMicroseconds(ms);
    const timer = new VirtualTimer(this.nowUs + delayUs, AsyncLocalStorage.bind(fn), repeats ? delayUs : undefined);
    this.#timers.add(timer);
    return timer;
  }

  #earliest(): VirtualTimer | undefined {
    let earliest: VirtualTimer | undefined;
    for (const timer of this.#timers) if (timer.dueUs < (earliest?.dueUs ?? Infinity)) earliest = timer;
    return earliest;
  }

  /** Runs one deferred callback, or else one timer that is due. Returns false if there is neither. */
  #runNext(): boolean {
    const deferred = this.#deferred.shift();
    if (deferred !== undefined) {
      deferred();
      return true;
    }
    const timer = this.#earliest();
    if (timer === undefined || timer.dueUs > this.nowUs) return false;
    if (timer.periodUs === undefined) this.#timers.delete(timer);
    else timer.dueUs = this.nowUs + timer.periodUs;
    timer.fn();
    return true;
  }

  /**
   * Runs everything that can run without moving the clock. This is exact for code that does no I/O, because Node
   * empties its queues of microtasks before each turn of the event loop.
   */
  async settle(): Promise<void> {
    for (let turns = 0; turns < MAX_TURNS; turns++) {
      await new Promise<void>((resolve) => nextTurn(resolve));
      if (!this.#runNext()) return;
    }
    throw new Error(`still busy after ${MAX_TURNS} turns of the event loop at ${this.now()} ms`);
  }

  /** Moves the clock to the next timer, if there is one. The next `settle` fires it. */
  skipToNextTimer(): void {
    this.nowUs = this.#earliest()?.dueUs ?? this.nowUs;
  }

  /** Moves the clock by `ms` and fires timers in order. Stops early once everything has settled and `done` is true. */
  async advance(ms: number, done: () => boolean = () => false): Promise<void> {
    const endUs = this.nowUs + toMicroseconds(ms);
    await this.settle();
    while (this.nowUs < endUs && !done()) {
      this.nowUs = Math.min(endUs, this.#earliest()?.dueUs ?? Infinity);
      await this.settle();
    }
  }
}
