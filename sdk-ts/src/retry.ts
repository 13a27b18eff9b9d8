/** When to try again: full jitter over 50 ms, doubling to 2 s (HF-11.7). */
import { HoldfastError } from "./errors.js";
import { MAX_TIMER_MS, startTimer, type Timer } from "./timers.js";

const FIRST = 50;
const MOST = 2000;

/** The longest wait after so many failures in a row, from 1 on. */
export function ceiling(failures: number): number {
  return Math.min(MOST, FIRST * 2 ** Math.min(Math.max(0, failures - 1), 16));
}

/** How long to wait before the next attempt, in milliseconds. */
export function backoff(failures: number): number {
  return Math.random() * ceiling(failures);
}

/** The wait before the next attempt after an error: the server's advice if that is longer. */
export function pause(failures: number, e: unknown): number {
  const wait = backoff(failures);
  return e instanceof HoldfastError ? Math.max(wait, e.retryAfterMs) : wait;
}

/** All who wait for one signal, as one listener of it. */
class Followers extends Set<() => void> {
  readonly tell = (): void => {
    for (const aborted of this) aborted();
  };
}

const followers = new WeakMap<AbortSignal, Followers>();

const nothing = (): void => undefined;

/**
 * Call back when a signal is aborted, at once if it is. Returns how to stop that.
 *
 * Thousands may wait for one signal. It has one listener for them all: to add or remove one it goes through
 * those that it has, and Node takes more than ten for a leak.
 */
export function onAbort(signal: AbortSignal | undefined, aborted: () => void): () => void {
  if (signal?.aborted) aborted();
  if (!signal || signal.aborted) return nothing;
  const all = followers.get(signal) ?? new Followers();
  if (all.size === 0) {
    followers.set(signal, all);
    signal.addEventListener("abort", all.tell);
  }
  all.add(aborted);
  return () => {
    if (all.delete(aborted) && all.size === 0) signal.removeEventListener("abort", all.tell);
  };
}

/** Wait, unless and until the signal is aborted; false if it was. */
export function sleep(ms: number, signal?: AbortSignal): Promise<boolean> {
  if (signal?.aborted) return Promise.resolve(false);
  return new Promise((resolve) => {
    const done = (slept: boolean): void => {
      clearTimeout(timer);
      stop();
      resolve(slept);
    };
    const timer = startTimer(() => done(true), Math.min(Math.max(0, ms), MAX_TIMER_MS));
    const stop = onAbort(signal, () => done(false));
  });
}

/** A promise, unless the signal is aborted first. */
export function unless<T>(signal: AbortSignal, promise: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const stop = onAbort(signal, () => reject(new HoldfastError("CANCELLED", "", { cause: signal.reason })));
    promise.then(resolve, reject).finally(stop);
  });
}

/** Abort a controller when a signal is aborted. Returns how to stop that. */
export function follow(signal: AbortSignal | undefined, controller: AbortController): () => void {
  return onAbort(signal, () => controller.abort(signal?.reason));
}

/**
 * The error of something whose signal was aborted. Its reason is passed on if the client itself aborts with it; any other
 * may be the outcome of another call, and must not pass for that of this one.
 */
export function cancellation(aborted: AbortSignal, what: string): HoldfastError {
  const reason: unknown = aborted.reason;
  if (HoldfastError.is(reason, "LOST", "RELEASED", "CLOSED", "SESSION_EXPIRED")) return reason;
  return new HoldfastError("CANCELLED", `${what} was cancelled`, { cause: reason });
}

/** A limit in time, none if it is infinite, for something that may also be cancelled. */
export class Limit {
  /** Made when it is asked for: it is dear, and most operations do without. */
  #controller: AbortController | undefined;
  #cut: { reason: unknown } | undefined;
  #onCut = nothing;
  readonly #timer: Timer | undefined;
  readonly #unfollow: (() => void)[];
  /** Whether the time is over. */
  late = false;

  constructor(
    ms: number,
    private readonly signals: readonly (AbortSignal | undefined)[],
  ) {
    const expire = (): void => {
      this.late = true;
      this.#cutOff(undefined);
    };
    if (ms <= MAX_TIMER_MS) this.#timer = startTimer(expire, ms);
    this.#unfollow = signals.map((signal) => onAbort(signal, () => this.#cutOff(signal?.reason)));
  }

  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.#cut !== undefined) this.#controller.abort(this.#cut.reason);
    return this.#controller.signal;
  }

  /** Call one back when the time is over or a signal is aborted, at once if that has happened. */
  whenCut(told: () => void): void {
    this.#onCut = told;
    if (this.#cut !== undefined) told();
  }

  #cutOff(reason: unknown): void {
    this.#cut ??= { reason };
    this.#controller?.abort(reason);
    this.#onCut();
  }

  /**
   * The error of something that was done within the limit: why it was cut off, if it was. `last` is what went
   * wrong before.
   */
  blame(e: unknown, what: string, last: unknown): unknown {
    const aborted = this.signals.find((signal) => signal?.aborted);
    if (aborted !== undefined) return cancellation(aborted, what);
    if (!this.late) return e;
    const why = last instanceof Error ? `: ${last.message}` : "";
    return new HoldfastError("UNAVAILABLE", `${what}: no answer in time${why}`, { cause: last });
  }

  done(): void {
    clearTimeout(this.#timer);
    for (const stop of this.#unfollow) stop();
  }
}
