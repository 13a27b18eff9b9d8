package dev.holdfast.internal.api;

import dev.holdfast.Claim;
import dev.holdfast.LostReason;
import dev.holdfast.errors.Reason;
import dev.holdfast.internal.common.Labels;
import dev.holdfast.internal.common.Platform;
import dev.holdfast.internal.common.TraceContext;
import dev.holdfast.internal.session.Hold;
import io.opentelemetry.api.GlobalOpenTelemetry;
import io.opentelemetry.api.OpenTelemetry;
import io.opentelemetry.api.common.AttributeKey;
import io.opentelemetry.api.common.Attributes;
import io.opentelemetry.api.metrics.DoubleHistogram;
import io.opentelemetry.api.metrics.LongCounter;
import io.opentelemetry.api.metrics.Meter;
import io.opentelemetry.api.trace.Span;
import io.opentelemetry.api.trace.SpanKind;
import io.opentelemetry.api.trace.StatusCode;
import io.opentelemetry.api.trace.Tracer;
import io.opentelemetry.api.trace.propagation.W3CTraceContextPropagator;
import io.opentelemetry.context.Context;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletionStage;
import java.util.function.Supplier;

/** Reports spans and metrics to OpenTelemetry. This class fails to load if that optional dependency is absent. */
final class OpenTelemetryHooks implements Telemetry {
  private static final String NAME = "dev.holdfast.client";
  private static final int MAX_TRACESTATE_BYTES = 512; // the server's limit
  private static final AttributeKey<String> LOCK = AttributeKey.stringKey("holdfast.lock");
  private static final AttributeKey<String> MODE = AttributeKey.stringKey("holdfast.mode");
  private static final AttributeKey<String> OUTCOME = AttributeKey.stringKey("holdfast.outcome");
  private static final AttributeKey<String> REASON = AttributeKey.stringKey("holdfast.reason");
  private static final AttributeKey<String> END = AttributeKey.stringKey("holdfast.end");
  private static final AttributeKey<Long> TOKEN = AttributeKey.longKey("holdfast.token");
  private static final AttributeKey<Long> GRANT = AttributeKey.longKey("holdfast.grant");

  private final Platform platform;
  private final boolean lockNames;
  private final Tracer tracer;
  private final LongCounter acquires;
  private final LongCounter losses;
  private final LongCounter cacheHits;
  private final LongCounter cacheRecalls;
  private final DoubleHistogram wait;
  private final DoubleHistogram held;

  private OpenTelemetryHooks(Platform platform, OpenTelemetry otel, boolean lockNames) {
    this.platform = platform;
    this.lockNames = lockNames;
    tracer = otel.getTracer(NAME);
    Meter meter = otel.getMeter(NAME);
    acquires = meter.counterBuilder("holdfast.client.acquires")
        .setDescription("Acquires by outcome").build();
    losses = meter.counterBuilder("holdfast.client.losses")
        .setDescription("Locks lost while they were held, by reason").build();
    cacheHits = meter.counterBuilder("holdfast.client.cache.hits")
        .setDescription("Acquires that reused a cached grant").build();
    cacheRecalls = meter.counterBuilder("holdfast.client.cache.recalls")
        .setDescription("Cached grants that the server recalled").build();
    wait = meter.histogramBuilder("holdfast.client.acquire.duration").setUnit("s")
        .setDescription("Time from the call to the outcome of an acquire").build();
    held = meter.histogramBuilder("holdfast.client.hold.duration").setUnit("s")
        .setDescription("Time from the grant to the release by its holder").build();
  }

  /** Uses the given OpenTelemetry instance, or the global one if it is null. */
  static Telemetry of(Platform platform, Object supplied, boolean lockNames) {
    return new OpenTelemetryHooks(
        platform, supplied == null ? GlobalOpenTelemetry.get() : (OpenTelemetry) supplied, lockNames);
  }

  @Override
  public AcquireSpan startAcquire(List<Claim> claims) {
    long startedAt = platform.nanoTime();
    Context parent = Context.current();
    Span span = tracer.spanBuilder("holdfast acquire").setSpanKind(SpanKind.CLIENT).startSpan();
    if (span.isRecording() && !claims.isEmpty()) {
      setLockName(span, Labels.of(claims));
      span.setAttribute(MODE, claims.get(0).mode().toString());
    }
    return new AcquireSpan() {
      @Override
      public TraceContext trace() {
        return traceContext(span);
      }

      @Override
      public HoldSpan startHold(Hold hold, Supplier<CompletionStage<LostReason>> loss) {
        return holdSpan(parent, hold, loss.get());
      }

      @Override
      public void granted(long token) {
        span.setAttribute(TOKEN, token);
        end("GRANTED");
      }

      @Override
      public void failed(Reason reason) {
        span.setStatus(StatusCode.ERROR, reason.name());
        end(reason.name());
      }

      private void end(String outcome) {
        Attributes attributes = Attributes.of(OUTCOME, outcome);
        acquires.add(1, attributes);
        wait.record(seconds(platform.nanoTime() - startedAt), attributes);
        span.end();
      }
    };
  }

  private HoldSpan holdSpan(Context parent, Hold hold, CompletionStage<LostReason> loss) {
    Span span = tracer.spanBuilder("holdfast hold").setParent(parent).setAttribute(GRANT, hold.id).startSpan();
    if (span.isRecording()) {
      setLockName(span, hold.name);
      loss.thenAccept(reason -> {
        span.setAttribute(END, "lost: " + reason);
        span.end();
      });
    }
    long acquiredAt = platform.nanoTime();
    return new HoldSpan(traceContext(span), () -> {
      span.setAttribute(END, "released"); // ignored if a loss has already ended the span
      span.end();
      held.record(seconds(platform.nanoTime() - acquiredAt));
    });
  }

  private void setLockName(Span span, String name) {
    if (lockNames) {
      span.setAttribute(LOCK, name);
    }
  }

  private static TraceContext traceContext(Span span) {
    if (!span.getSpanContext().isSampled()) {
      return TraceContext.NONE;
    }
    Map<String, String> headers = new HashMap<>();
    W3CTraceContextPropagator.getInstance().inject(Context.root().with(span), headers, Map::put);
    String state = headers.getOrDefault("tracestate", "");
    return new TraceContext(headers.getOrDefault("traceparent", ""),
        state.length() <= MAX_TRACESTATE_BYTES ? state : "");
  }

  @Override
  public void lost(LostReason reason) {
    losses.add(1, Attributes.of(REASON, reason.toString()));
  }

  @Override
  public void cacheHit() {
    cacheHits.add(1);
  }

  @Override
  public void cacheRecall() {
    cacheRecalls.add(1);
  }

  private static double seconds(long nanos) {
    return nanos / 1e9;
  }
}
