// The TypeScript SDK's equivalent of runGoClient. Arguments: endpoint and lock name.
const load = require("node:module").createRequire(require.resolve("../../../../sdk-ts/package.json"));
const { createClient } = load("@holdfast/client");
const { openTelemetry } = load("@holdfast/client/otel");
const { context, createTraceState, trace } = load("@opentelemetry/api");
const { AsyncLocalStorageContextManager } = load("@opentelemetry/context-async-hooks");
const { OTLPTraceExporter } = load("@opentelemetry/exporter-trace-otlp-proto");
const { TracerProvider, BatchSpanProcessor } = load("@opentelemetry/sdk-trace");

const provider = new TracerProvider({ spanProcessors: [new BatchSpanProcessor({ exporter: new OTLPTraceExporter() })] });
trace.setGlobalTracerProvider(provider);
context.setGlobalContextManager(new AsyncLocalStorageContextManager());
const [, traceId, spanId] = process.env.TRACEPARENT.split("-");
const parent = { traceId, spanId, traceFlags: 1, traceState: createTraceState(process.env.TRACESTATE) };

context.with(trace.setSpanContext(context.active(), parent), async () => {
  const [endpoints, name] = process.argv.slice(2);
  const client = createClient({ endpoints, followLeader: false, telemetry: openTelemetry() });
  const handle = await client.lock(name).shared().acquire({ leaseMs: 600_000 });
  handle.within(() => provider.getTracer("test").startSpan("work").end());
  await handle.upgrade();
  await handle.renew();
  await handle.release();
  await client.close();

  const nameless = createClient({ endpoints, telemetry: openTelemetry({ traceLockNames: false }) });
  await nameless.lock(name).using(() => undefined);
  await nameless.close();
  await provider.shutdown();
});
