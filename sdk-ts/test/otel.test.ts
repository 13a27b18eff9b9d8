/** Checks the exported spans and metrics with the OpenTelemetry SDK. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import {
  AggregationTemporality,
  InMemoryMetricExporter,
  MeterProvider,
  PeriodicExportingMetricReader,
} from "@opentelemetry/sdk-metrics";
import { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } from "@opentelemetry/sdk-trace";

import { openTelemetry } from "../src/otel.js";
import { connectTo, eventually, HANG_MS, Server, uniqueName } from "./support/server.js";

let server: Server;
before(async () => (server = await Server.start()));
after(() => server.stop());

test("acquires, losses and releases produce spans and metrics", async () => {
  const spans = new InMemorySpanExporter();
  const tracerProvider = new TracerProvider({
    spanProcessors: [new SimpleSpanProcessor({ exporter: spans })],
  });
  const metrics = new InMemoryMetricExporter(AggregationTemporality.CUMULATIVE);
  const reader = new PeriodicExportingMetricReader({ exporter: metrics, exportIntervalMillis: 3_600_000, exportTimeoutMillis: HANG_MS });
  const meterProvider = new MeterProvider({ readers: [reader] });
  const telemetry = openTelemetry({ tracerProvider, meterProvider });
  const n = uniqueName();
  {
    await using client = connectTo(server, { telemetry });
    const h = await client.lock(n).shared().acquire();
    assert.equal(await client.lock(n).tryAcquire(), undefined);
    await client.admin.revokeGrant(h.ref);
    await eventually(() => h.lost !== undefined);
    await h.release();
    telemetry.cacheHit?.();
    telemetry.cacheHit?.();
    telemetry.cacheRecall?.();
  }
  const [granted, held, hold, ...others] = spans.getFinishedSpans();
  assert.deepEqual([hold?.name, hold?.attributes["holdfast.end"], others], ["holdfast hold", "lost: revoked", []]);
  assert.equal(granted?.name, "holdfast acquire");
  assert.equal(granted.attributes["holdfast.lock"], n);
  assert.equal(granted.attributes["holdfast.mode"], "shared");
  assert.match(String(granted.attributes["holdfast.token"]), /^\d+$/);
  assert.equal(held?.status.message, "HELD");

  await reader.forceFlush();
  const points = new Map(
    metrics
      .getMetrics()
      .flatMap((m) => m.scopeMetrics)
      .flatMap((m) => m.metrics)
      .map((m) => [m.descriptor.name, m.dataPoints]),
  );
  const outcomes = points.get("holdfast.client.acquires")!;
  assert.deepEqual(outcomes.map((p) => p.attributes["holdfast.outcome"]).sort(), ["GRANTED", "HELD"]);
  assert.equal(points.get("holdfast.client.losses")?.[0]?.attributes["holdfast.reason"], "revoked");
  assert.deepEqual(["hits", "recalls"].map((kind) => points.get(`holdfast.client.cache.${kind}`)?.[0]?.value), [2, 1]);
  for (const kind of ["acquire", "hold"]) {
    assert.ok(points.has(`holdfast.client.${kind}.duration`), kind);
  }
  await meterProvider.shutdown();
});

test("openTelemetry works without registered providers", async () => {
  await using client = connectTo(server, { telemetry: openTelemetry() });
  await client.lock(uniqueName()).using((h) => h.check());
});
