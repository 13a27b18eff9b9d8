/** The instrumentation interface, which `@holdfast/client/otel` implements. */
import type { HoldfastError, LostReason } from "./errors.js";
import type { Claim } from "./types.js";

/** Hooks for tracing and metrics. They are called synchronously and must not throw. */
export interface Telemetry {
  /** Called when an acquire starts. The client ends the returned span when the acquire finishes. */
  acquire(claims: readonly Claim[]): AcquireSpan;
  /** Called when a held lock is lost. */
  lost(reason: LostReason): void;
  /** Called when a handle is released, with the time for which it was held. */
  released(heldSeconds: number): void;
}

/** Tracks one acquire in progress. */
export interface AcquireSpan {
  /** Called once, with the fencing token on success or the error on failure. */
  end(result: { token: bigint } | { error: HoldfastError | undefined }): void;
}
