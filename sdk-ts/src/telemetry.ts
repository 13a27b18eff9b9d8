/** The instrumentation interface, which `@holdfast/client/otel` implements. */
import type { HoldfastError, LostReason } from "./errors.js";
import type { Claim } from "./types.js";

/** Hooks for tracing and metrics. They are called synchronously, and their exceptions are ignored. */
export interface Telemetry {
  /** Called when an acquire starts. The client ends the returned span when the acquire finishes. */
  acquire(claims: readonly Claim[]): AcquireSpan;
  /** Called when a held lock is lost. */
  lost(reason: LostReason): void;
  /** Called when a handle is released, with the time for which it was held. */
  released(heldSeconds: number): void;
  /** Called when an acquire reuses a cached grant (HF-32.17). */
  cacheHit?(): void;
  /** Called when the server recalls a cached grant. */
  cacheRecall?(): void;
}

/** Tracks one acquire in progress. */
export interface AcquireSpan {
  /** The context to send with the acquire, if it is sampled. */
  readonly trace?: TraceContext | undefined;
  /** Called after a successful acquire. It may return a span for the time that the lock is held. */
  hold?(grantId: bigint): HoldSpan | undefined;
  /** Called once, with the fencing token on success or the error on failure. */
  end(result: { token: bigint } | { error: HoldfastError | undefined }): void;
}

/** Tracks one handle from its grant to its release or loss. */
export interface HoldSpan {
  /** The context to send with the handle's conversions, renewals and release, if it is sampled. */
  readonly trace: TraceContext | undefined;
  /** Calls a function that was passed to `using` or `within`, with this span as the active one. */
  run<T>(fn: () => T): T;
  /** Called when the lock is lost, and when it is released. Only the first call counts. */
  end(lost: LostReason | undefined): void;
}

/** The W3C trace context of one operation (HF-22.1). */
export interface TraceContext {
  /** The value of a `traceparent` header. */
  readonly traceparent: string;
  /** The value of a `tracestate` header. It may be empty, and has at most 512 characters. */
  readonly tracestate: string;
}

/** Wraps the hooks to swallow their exceptions, which could otherwise leak a grant or interrupt a loss notification. */
export function safeTelemetry(telemetry: Telemetry): Telemetry {
  return {
    acquire: (claims) => {
      const span = guarded(() => telemetry.acquire(claims));
      return {
        trace: guarded(() => span?.trace),
        hold: (grantId) => guarded(() => safeHoldSpan(span?.hold?.(grantId))),
        end: (result) => guarded(() => span?.end(result)),
      };
    },
    lost: (reason) => guarded(() => telemetry.lost(reason)),
    released: (heldSeconds) => guarded(() => telemetry.released(heldSeconds)),
    cacheHit: () => guarded(() => telemetry.cacheHit?.()),
    cacheRecall: () => guarded(() => telemetry.cacheRecall?.()),
  };
}

/** An exception from `run` counts as one from the block's function, so it is passed on. */
function safeHoldSpan(span: HoldSpan | undefined): HoldSpan | undefined {
  return span && { trace: span.trace, run: (fn) => span.run(fn), end: (lost) => guarded(() => span.end(lost)) };
}

function guarded<T>(hook: () => T): T | undefined {
  try {
    return hook();
  } catch {
    return undefined;
  }
}
