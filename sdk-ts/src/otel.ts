/**
 * OpenTelemetry tracing and metrics. Only this entry point requires the optional peer dependency
 * `@opentelemetry/api`.
 *
 * @module
 */
import { type MeterProvider, metrics, SpanKind, SpanStatusCode, trace, type TracerProvider } from "@opentelemetry/api";

import type { Telemetry } from "./telemetry.js";
import { formatClaims } from "./types.js";
import { checkOptions, withMethods } from "./validate.js";

export type { AcquireSpan, Telemetry } from "./telemetry.js";

const INSTRUMENTATION = "holdfast";

/**
 * Returns hooks for the client's `telemetry` option. The providers default to the global ones. Span
 * and metric names are the same in every Holdfast SDK.
 */
export function openTelemetry(
  providers: { tracerProvider?: TracerProvider; meterProvider?: MeterProvider } = {},
): Telemetry {
  checkOptions(providers, {
    tracerProvider: withMethods("a TracerProvider", "getTracer"),
    meterProvider: withMethods("a MeterProvider", "getMeter"),
  });
  const tracer = (providers.tracerProvider ?? trace.getTracerProvider()).getTracer(INSTRUMENTATION);
  const meter = (providers.meterProvider ?? metrics.getMeterProvider()).getMeter(INSTRUMENTATION);
  const acquires = meter.createCounter("holdfast.client.acquires", {
    description: "Acquires by outcome",
  });
  const losses = meter.createCounter("holdfast.client.losses", {
    description: "Locks lost while they were held, by reason",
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
      const start = performance.now();
      const span = tracer.startSpan("holdfast acquire", {
        kind: SpanKind.CLIENT,
        attributes: { "holdfast.lock": formatClaims(claims), "holdfast.mode": claims[0]?.mode ?? "" },
      });
      return {
        end(result) {
          let outcome = "GRANTED";
          if ("error" in result) {
            outcome = result.error?.reason ?? "CANCELLED";
            span.setStatus({ code: SpanStatusCode.ERROR, message: outcome });
          } else {
            span.setAttribute("holdfast.token", String(result.token));
          }
          const attributes = { "holdfast.outcome": outcome };
          acquires.add(1, attributes);
          waits.record((performance.now() - start) / 1000, attributes);
          span.end();
        },
      };
    },
    lost: (reason) => losses.add(1, { "holdfast.reason": reason }),
    released: (seconds) => held.record(seconds),
  };
}
