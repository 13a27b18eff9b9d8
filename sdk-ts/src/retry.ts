/** Exponential backoff with full jitter, from 50 ms up to 2 s (HF-11.7). */
import { HoldfastError } from "./errors.js";
import { MAX_TIMER_MS, startTimer, type Timer } from "./timers.js";

const FIRST = 50;
const MOST = 2000;

/** Returns the upper bound of the backoff after `failures` consecutive failures, counting from 1. */
export function ceiling(failures: number): number {
  return Math.min(MOST, FIRST * 2 ** Math.min(Math.max(0, failures - 1), 16));
}

/** Returns a random backoff in milliseconds. */
export function backoff(failures: number): number {
  return Math.random() * ceiling(failures);
}

/** Returns the backoff, or the retry delay that the server recommended if that is longer. */
export function pause(failures: number, e: unknown): number {
  const wait = backoff(failures);
  return e instanceof HoldfastError ? Math.max(wait, e.retryAfterMs) : wait;
}

/** The callbacks registered for one signal. */
class Followers extends Set<() => void> {
  readonly tell = (): void => {
    for (const aborted of this) aborted();
  };
}

const followers = new WeakMap<AbortSignal, Followers>();

const nothing = (): void => undefined;

/**
 * Calls `callback` when the signal is aborted, or immediately if it already is. Returns a function
 * that unsubscribes.
 *
 * Thousands of calls may share a signal, so all callbacks share one event listener. Adding or
 * removing a listener takes linear time, and Node warns about a leak above 10 listeners.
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

/** Resolves to true after `ms`, or to false as soon as the signal is aborted. */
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

/** Settles like `promise`, or rejects with `CANCELLED` if the signal is aborted first. */
export function unless<T>(signal: AbortSignal, promise: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const stop = onAbort(signal, () => reject(new HoldfastError("CANCELLED", "", { cause: signal.reason })));
    promise.then(resolve, reject).finally(stop);
  });
}

/** Aborts `controller` when `signal` is aborted. Returns a function that unlinks them. */
export function follow(signal: AbortSignal | undefined, controller: AbortController): () => void {
  return onAbort(signal, () => controller.abort(signal?.reason));
}

/**
 * Returns the error for a call whose signal was aborted. Reasons that the client itself aborts with
 * are returned unchanged. Any other reason is wrapped in `CANCELLED`, so that the error of an
 * unrelated call is not mistaken for this call's outcome.
 */
export function cancellation(aborted: AbortSignal, what: string): HoldfastError {
  const reason: unknown = aborted.reason;
  if (HoldfastError.is(reason, "LOST", "RELEASED", "CLOSED", "SESSION_EXPIRED")) return reason;
  return new HoldfastError("CANCELLED", `${what} was cancelled`, { cause: reason });
}

/** Combines a timeout, which may be Infinity, with abort signals. The caller must call `dispose`. */
export class Limit {
  /** Created lazily, because an `AbortController` is expensive and most operations need none. */
  #controller: AbortController | undefined;
  #cut: { reason: unknown } | undefined;
  #onCut = nothing;
  readonly #timer: Timer | undefined;
  readonly #unfollow: (() => void)[];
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

  /** Sets the single callback for timeout or abort. It runs immediately if either has happened. */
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
   * Returns the error to report: a cancellation if a signal was aborted, `UNAVAILABLE` caused by
   * `lastError` after a timeout, and otherwise `e`.
   */
  blame(e: unknown, what: string, last: unknown): unknown {
    const aborted = this.signals.find((signal) => signal?.aborted);
    if (aborted !== undefined) return cancellation(aborted, what);
    if (!this.late) return e;
    const why = last instanceof Error ? `: ${last.message}` : "";
    return new HoldfastError("UNAVAILABLE", `${what}: timed out${why}`, { cause: last });
  }

  done(): void {
    clearTimeout(this.#timer);
    for (const stop of this.#unfollow) stop();
  }
}
