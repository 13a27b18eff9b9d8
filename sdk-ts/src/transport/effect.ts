/** Tracks whether a call that changes state may have taken effect although it failed (HF-11.7). */
import { HoldfastError } from "../errors.js";
import { callError, mayHaveApplied } from "./call_error.js";
import type { Call } from "./endpoint.js";

export class Effect {
  /** Whether a failed attempt may have taken effect. */
  possible = false;

  /** Wraps a call to observe each of its attempts. */
  track<T>(call: Call<T>): Call<T> {
    return (services, signal) =>
      call(services, signal).catch((e: unknown) => {
        this.possible ||= mayHaveApplied(callError(e, ""));
        throw e;
      });
  }

  /** Returns the error to report for the whole call, which must not suggest that it had no effect. */
  toError(e: unknown): unknown {
    if (!this.possible || !HoldfastError.is(e) || !(e.unavailable || e.reason === "RATE_LIMITED")) return e;
    return new HoldfastError("OUTCOME_UNKNOWN", `an attempt may have taken effect: ${e.message}`, { cause: e });
  }

  /** Reports whether `e` says that the target of a removal is gone, and an earlier attempt may have removed it. */
  removed(e: unknown): boolean {
    return this.possible && HoldfastError.is(e, "NOT_HOLDER", "SESSION_EXPIRED");
  }
}
