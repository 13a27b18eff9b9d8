/** Holds a lock for one term after another, for the leader of an election and the members of a group. */
import { HoldfastError, type Reason } from "../errors.js";
import { cancellationError, Deadline, sleep } from "../platform/abort.js";
import { retryDelay } from "../transport/retry.js";
import type { Claim } from "../types.js";
import type { Core } from "./core.js";
import type { AcquireOptions, Handle } from "./interfaces.js";
import { withLock } from "./scope.js";

const MIN_CONSOLE_INTERVAL_MS = 60_000;

const FINAL_REASONS: Reason[] = [
  "INVALID_NAME",
  "INVALID_MODE",
  "INVALID_TTL",
  "INVALID_ARGUMENT",
  "PERMITS_MISMATCH",
  "LOCK_ORDER_VIOLATED",
  "DECLARATION_VIOLATED",
  "UNAUTHENTICATED",
  "PERMISSION_DENIED",
  "CLOSED",
  "RELEASED",
  "HELD",
  "WAIT_LIMIT_REACHED",
  "SUSPENDED",
];

/** Reports whether a request that failed with `e` must not be repeated. */
export function isFinal(e: unknown): boolean {
  return !HoldfastError.is(e) || FINAL_REASONS.includes(e.reason);
}

/** Returns a function that warns about a retry. A logger gets every message, and the console one a minute. */
export function retryWarner(core: Core): (message: string) => void {
  let quietUntil = -Infinity;
  return (message) => {
    const now = core.platform.clock();
    if (core.config.logger === undefined && now < quietUntil) return;
    quietUntil = now + MIN_CONSOLE_INTERVAL_MS;
    core.warn(message);
  };
}

/** Warns about the error of a function whose signal was aborted, unless that error only reports the abort. */
export function warnAboutLateFailure(core: Core, handle: Handle, e: unknown): void {
  if (HoldfastError.is(e, "LOST", "CANCELLED", "CLOSED")) return;
  const reason: unknown = handle.signal.reason;
  if (e === reason || (e instanceof Error && (e.cause === reason || e.name === "AbortError"))) return;
  core.warn(`the function of ${handle.name} failed while stopping: ${String(e)}`);
}

/**
 * Runs a function as the block of a background acquire, and starts again if the acquire fails transiently or the lock
 * is lost before the function ends. `options.signal` and a close also abort the signal of the handle.
 */
export async function holdAcrossLosses<T>(
  core: Core,
  claim: Claim,
  options: AcquireOptions,
  fn: (handle: Handle) => T | Promise<T>,
): Promise<T> {
  const stop = new Deadline(Infinity, [options.signal, core.closing.signal]);
  const { signal } = stop;
  const warnAboutRetry = retryWarner(core);
  try {
    for (let failures = 1; !signal.aborted; failures++) {
      const term = { began: false, lost: false };
      try {
        return await withLock(core, { claims: [claim] }, { ...options, background: true, signal }, async (handle) => {
          const unlink = handle.abortWith(signal);
          handle.signal.throwIfAborted(); // the function may only be listening for the event
          term.began = true;
          try {
            return await fn(handle);
          } catch (e) {
            if (HoldfastError.is(handle.validityError(), "LOST")) warnAboutLateFailure(core, handle, e);
            throw e;
          } finally {
            unlink();
            // The handle decides, because the function may also fail with the loss of one of its own locks.
            term.lost = HoldfastError.is(handle.validityError(), "LOST");
          }
        });
      } catch (e) {
        if (term.began ? !term.lost : isFinal(e)) throw e;
        if (term.lost) failures = 1;
        if (signal.aborted) break;
        if (term.lost) core.log.warn?.(`lost ${claim.name}; retrying: ${String(e)}`);
        else warnAboutRetry(`failed to acquire ${claim.name}; retrying: ${String(e)}`);
        await core.processRef.until(sleep(retryDelay(failures, term.lost ? undefined : e), signal));
      }
    }
    throw cancellationError(signal, `the wait for ${claim.name}`);
  } finally {
    stop.dispose();
  }
}
