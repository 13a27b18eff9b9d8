/**
 * OpenTelemetry tracing and metrics. Only this entry point requires the optional peer dependency
 * `@opentelemetry/api`.
 *
 * @module
 */
import {
  context,
  type MeterProvider,
  metrics,
  type Span,
  SpanKind,
  SpanStatusCode,
  trace,
  TraceFlags,
  type TracerProvider,
} from "@opentelemetry/api";

import { real } from "./platform/timers.js";
import type { HoldSpan, Telemetry, TraceContext } from "./telemetry.js";
import { formatClaims } from "./types.js";
import { BOOLEAN, checkOptions, withMethods } from "./validate.js";

export type { AcquireSpan, HoldSpan, Telemetry, TraceContext } from "./telemetry.js";

const INSTRUMENTATION = "holdfast";
/** The server's limit. */
const MAX_TRACESTATE_BYTES = 512;

/**
 * Returns hooks for the client's `telemetry` option. The providers default to the global ones. Span
 * and metric names are the same in every Holdfast SDK. Spans contain lock names unless
 * `traceLockNames` is false (HF-22.5).
 */
export function openTelemetry(
  options: { tracerProvider?: TracerProvider; meterProvider?: MeterProvider; traceLockNames?: boolean } = {},
): Telemetry {
  checkOptions(options, {
    tracerProvider: withMethods("a TracerProvider", "getTracer"),
    meterProvider: withMethods("a MeterProvider", "getMeter"),
    traceLockNames: BOOLEAN,
  });
  const tracer = (options.tracerProvider ?? trace.getTracerProvider()).getTracer(INSTRUMENTATION);
  const meter = (options.meterProvider ?? metrics.getMeterProvider()).getMeter(INSTRUMENTATION);
  const acquires = meter.createCounter("holdfast.client.acquires", {
    description: "Acquires by outcome",
  });
  const losses = meter.createCounter("holdfast.client.losses", {
    description: "Locks lost while they were held, by reason",
  });
  const hits = meter.createCounter("holdfast.client.cache.hits", {
    description: "Acquires that reused a cached grant",
  });
  const recalls = meter.createCounter("holdfast.client.cache.recalls", {
    description: "Cached grants that the server recalled",
  });
  const waits = meter.createHistogram("holdfast.client.acquire.duration", {
    unit: "s",
    description: "Time from the call to the outcome of an acquire",
  });
  const held = meter.createHistogram("holdfast.client.hold.duration", {
    unit: "s",
    description: "Time from the grant to the release by its holder",
  });
  return {
    acquire(claims) {
      const start = real.monotonicNow();
      const parent = context.active();
      const name = options.traceLockNames === false ? {} : { "holdfast.lock": formatClaims(claims) };
      const span = tracer.startSpan("holdfast acquire", {
        kind: SpanKind.CLIENT,
        attributes: { ...name, "holdfast.mode": claims[0]?.mode ?? "" },
      });
      return {
        trace: traceContext(span),
        hold(grantId) {
          const attributes = { ...name, "holdfast.grant": Number(grantId) };
          return holdSpan(tracer.startSpan("holdfast hold", { attributes }, parent));
        },
        end(result) {
          let outcome = "GRANTED";
          if ("error" in result) {
            outcome = result.error?.reason ?? "CANCELLED";
            span.setStatus({ code: SpanStatusCode.ERROR, message: outcome });
          } else {
            span.setAttribute("holdfast.token", Number(result.token));
          }
          const attributes = { "holdfast.outcome": outcome };
          acquires.add(1, attributes);
          waits.record((real.monotonicNow() - start) / 1000, attributes);
          span.end();
        },
      };
    },
    lost: (reason) => losses.add(1, { "holdfast.reason": reason }),
    released: (seconds) => held.record(seconds),
    cacheHit: () => hits.add(1),
    cacheRecall: () => recalls.add(1),
  };
}

function holdSpan(span: Span): HoldSpan | undefined {
  const sampled = traceContext(span);
  if (sampled === undefined && !span.isRecording()) return undefined;
  return {
    trace: sampled,
    run: (fn) => context.with(trace.setSpan(context.active(), span), fn),
    end(lost) {
      if (span.isRecording()) span.setAttribute("holdfast.end", lost === undefined ? "released" : `lost: ${lost}`).end();
    },
  };
}

function traceContext(span: Span): TraceContext | undefined {
  const { traceId, spanId, traceFlags, traceState } = span.spanContext();
  if ((traceFlags & TraceFlags.SAMPLED) === 0) return undefined;
  const state = traceState?.serialize() ?? "";
  return {
    traceparent: `00-${traceId}-${spanId}-${traceFlags.toString(16).padStart(2, "0")}`,
    tracestate: state.length <= MAX_TRACESTATE_BYTES ? state : "",
  };
}
