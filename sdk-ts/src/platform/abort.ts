/** Cancellation and timeout helpers built on `AbortSignal`. */
import { HoldfastError } from "../errors.js";
import { MAX_TIMER_MS, real, startTimer, type Timer } from "./timers.js";

/** The callbacks registered for one signal. */
class AbortCallbacks extends Set<() => void> {
  readonly dispatch = (): void => {
    for (const callback of this) callback();
  };
}

const callbacksBySignal = new WeakMap<AbortSignal, AbortCallbacks>();

const noop = (): void => undefined;

/**
 * Calls `callback` when the signal is aborted, or immediately if it already is. Returns a function
 * that unsubscribes.
 *
 * Thousands of calls may share a signal, so all callbacks share one event listener. Adding or
 * removing a listener takes linear time, and Node warns about a leak above 10 listeners.
 */
export function onAbort(signal: AbortSignal | undefined, callback: () => void): () => void {
  if (signal?.aborted) callback();
  if (!signal || signal.aborted) return noop;
  const callbacks = callbacksBySignal.get(signal) ?? new AbortCallbacks();
  if (callbacks.size === 0) {
    callbacksBySignal.set(signal, callbacks);
    signal.addEventListener("abort", callbacks.dispatch);
  }
  callbacks.add(callback);
  return () => {
    if (!callbacks.delete(callback) || callbacks.size > 0) return;
    try {
      signal.removeEventListener("abort", callbacks.dispatch);
    } catch {
      // The caller's signal may be an incomplete polyfill. Failing here would discard a grant.
    }
  };
}

/** Resolves to true after `ms`, or to false as soon as the signal is aborted. */
export function sleep(ms: number, signal?: AbortSignal): Promise<boolean> {
  if (signal?.aborted) return Promise.resolve(false);
  return new Promise((resolve) => {
    const done = (slept: boolean): void => {
      real.clearTimeout(timer);
      unsubscribe();
      resolve(slept);
    };
    const timer = startTimer(() => done(true), Math.min(Math.max(0, ms), MAX_TIMER_MS));
    const unsubscribe = onAbort(signal, () => done(false));
  });
}

/** Settles like `promise`, or rejects with `CANCELLED` if the signal is aborted first. */
export function raceAbort<T>(signal: AbortSignal, promise: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const unsubscribe = onAbort(signal, () => reject(new HoldfastError("CANCELLED", "", { cause: signal.reason })));
    promise.then(resolve, reject).finally(unsubscribe);
  });
}

/** Aborts `controller` when `signal` is aborted. Returns a function that unlinks them. */
export function linkAbort(signal: AbortSignal | undefined, controller: AbortController): () => void {
  return onAbort(signal, () => controller.abort(signal?.reason));
}

/**
 * Returns the error for a call whose signal was aborted. Reasons that the client itself aborts with
 * are returned unchanged. Any other reason is wrapped in `CANCELLED`, so that the error of an
 * unrelated call is not mistaken for this call's outcome.
 */
export function cancellationError(aborted: AbortSignal, description: string): HoldfastError {
  const reason: unknown = aborted.reason;
  if (HoldfastError.is(reason, "LOST", "RELEASED", "CLOSED", "SESSION_EXPIRED")) return reason;
  return new HoldfastError("CANCELLED", `${description} was cancelled`, { cause: reason });
}

/** Combines a timeout, which may be Infinity, with abort signals. The caller must call `dispose`. */
export class Deadline {
  /** Created lazily, because an `AbortController` is expensive and most operations need none. */
  #controller: AbortController | undefined;
  #aborted: { reason: unknown } | undefined;
  #callback = noop;
  readonly #timer: Timer | undefined;
  readonly #unlink: (() => void)[];
  timedOut = false;

  constructor(
    ms: number,
    private readonly signals: readonly (AbortSignal | undefined)[],
  ) {
    const expire = (): void => {
      this.timedOut = true;
      this.#abort(undefined);
    };
    if (ms <= MAX_TIMER_MS) this.#timer = startTimer(expire, ms);
    this.#unlink = signals.map((signal) => onAbort(signal, () => this.#abort(signal?.reason)));
  }

  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.#aborted !== undefined) this.#controller.abort(this.#aborted.reason);
    return this.#controller.signal;
  }

  /** Sets the single callback for timeout or abort. It runs immediately if either has happened. */
  whenAborted(callback: () => void): void {
    this.#callback = callback;
    if (this.#aborted !== undefined) callback();
  }

  #abort(reason: unknown): void {
    this.#aborted ??= { reason };
    this.#controller?.abort(reason);
    this.#callback();
  }

  /**
   * Returns the error to report: a cancellation if a signal was aborted, `UNAVAILABLE` caused by
   * `lastError` after a timeout, and otherwise `e`.
   */
  toError(e: unknown, description: string, lastError: unknown): unknown {
    const aborted = this.signals.find((signal) => signal?.aborted);
    if (aborted !== undefined) return cancellationError(aborted, description);
    if (!this.timedOut) return e;
    const detail = lastError instanceof Error ? `: ${lastError.message}` : "";
    return new HoldfastError("UNAVAILABLE", `${description}: timed out${detail}`, { cause: lastError });
  }

  dispose(): void {
    real.clearTimeout(this.#timer);
    for (const unsubscribe of this.#unlink) unsubscribe();
  }
}
