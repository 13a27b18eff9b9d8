/** When to try again: full jitter over 50 ms, doubling to 2 s (HF-11.7). */
import { HoldfastError } from "./errors.js";

const FIRST = 50;
const MOST = 2000;
const TIMER_MOST = 2 ** 31 - 1;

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

/** Wait, unless and until the signal is aborted; false if it was. */
export function sleep(ms: number, signal?: AbortSignal): Promise<boolean> {
  return new Promise((resolve) => {
    if (signal?.aborted) {
      resolve(false);
      return;
    }
    const done = (slept: boolean): void => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", aborted);
      resolve(slept);
    };
    const aborted = (): void => done(false);
    const timer = setTimeout(() => done(true), Math.min(Math.max(0, ms), TIMER_MOST));
    signal?.addEventListener("abort", aborted);
  });
}

/** Let a process end although a timer is set. The timers of browsers are numbers, and keep nothing alive. */
export function unref(timer: number | { unref(): unknown }): void {
  if (typeof timer !== "number") timer.unref();
}

/** A promise, unless the signal is aborted first. */
export function unless<T>(signal: AbortSignal, promise: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const aborted = (): void => reject(new HoldfastError("CANCELLED", "", { cause: signal.reason }));
    if (signal.aborted) aborted();
    else signal.addEventListener("abort", aborted);
    promise.then(resolve, reject).finally(() => signal.removeEventListener("abort", aborted));
  });
}

let unlimited: (signal: AbortSignal) => void = () => undefined;

/** Have a platform told of signals that many wait for, where that looks like a leak to it. */
export function whenFollowed(tell: (signal: AbortSignal) => void): void {
  unlimited = tell;
}

/** Abort a controller when a signal is aborted. Returns how to stop that. */
export function follow(signal: AbortSignal | undefined, controller: AbortController): () => void {
  if (signal === undefined) return () => undefined;
  unlimited(signal);
  const abort = (): void => controller.abort(signal.reason);
  if (signal.aborted) abort();
  else signal.addEventListener("abort", abort);
  return () => signal.removeEventListener("abort", abort);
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
  readonly #cut = new AbortController();
  readonly #timer: ReturnType<typeof setTimeout> | undefined;
  readonly #unfollow: (() => void)[];
  /** Whether the time is over. */
  late = false;

  constructor(
    ms: number,
    private readonly signals: readonly (AbortSignal | undefined)[],
  ) {
    const expire = (): void => {
      this.late = true;
      this.#cut.abort();
    };
    if (ms <= TIMER_MOST) this.#timer = setTimeout(expire, ms);
    this.#unfollow = signals.map((signal) => follow(signal, this.#cut));
  }

  get signal(): AbortSignal {
    return this.#cut.signal;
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
