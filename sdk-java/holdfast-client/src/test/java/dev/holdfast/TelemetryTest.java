package dev.holdfast;

import static dev.holdfast.TestServer.eventually;
import static dev.holdfast.TestServer.name;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.opentelemetry.api.common.AttributeKey;
import io.opentelemetry.sdk.OpenTelemetrySdk;
import io.opentelemetry.sdk.metrics.SdkMeterProvider;
import io.opentelemetry.sdk.metrics.data.LongPointData;
import io.opentelemetry.sdk.metrics.data.MetricData;
import io.opentelemetry.sdk.testing.exporter.InMemoryMetricReader;
import io.opentelemetry.sdk.testing.exporter.InMemorySpanExporter;
import io.opentelemetry.sdk.trace.SdkTracerProvider;
import io.opentelemetry.sdk.trace.data.SpanData;
import io.opentelemetry.sdk.trace.export.SimpleSpanProcessor;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;
import org.junit.jupiter.api.Test;

/** Tests the spans and metrics that are reported to OpenTelemetry. */
class TelemetryTest {
  @Test
  void acquiresHoldsAndLosses() {
    InMemorySpanExporter spans = InMemorySpanExporter.create();
    InMemoryMetricReader metrics = InMemoryMetricReader.create();
    OpenTelemetrySdk otel = OpenTelemetrySdk.builder()
        .setTracerProvider(SdkTracerProvider.builder()
            .addSpanProcessor(SimpleSpanProcessor.create(spans)).build())
        .setMeterProvider(SdkMeterProvider.builder().registerMetricReader(metrics).build()).build();
    String name = name();
    try (HoldfastClient client = TestServer.builder().openTelemetry(otel).build()) {
      Handle handle = client.lock(name).acquire();
      assertTrue(client.lock(name).tryAcquireAsync().join().isEmpty());
      handle.release();
      Handle lost = client.lock(name).shared().acquire();
      client.admin().revokeGrant(lost.ref(), "");
      eventually("lock is lost", () -> !lost.isHeld());
      eventually("all spans have ended", () -> spans.getFinishedSpanItems().size() == 5);
      lost.release();
    }
    List<String> recorded = spans.getFinishedSpanItems().stream()
        .map(s -> s.getName() + " " + outcome(s)).sorted().toList();
    assertEquals(List.of("holdfast acquire HELD", "holdfast acquire UNSET",
        "holdfast acquire UNSET", "holdfast hold lost: revoked", "holdfast hold released"), recorded);
    assertTrue(spans.getFinishedSpanItems().stream().allMatch(
        s -> name.equals(s.getAttributes().get(AttributeKey.stringKey("holdfast.lock")))));
    Map<String, MetricData> measured = metrics.collectAllMetrics().stream()
        .collect(Collectors.toMap(MetricData::getName, m -> m));
    assertEquals(Map.of("GRANTED", 2L, "HELD", 1L),
        counts(measured.get("holdfast.client.acquires"), "holdfast.outcome"));
    assertEquals(Map.of("revoked", 1L),
        counts(measured.get("holdfast.client.losses"), "holdfast.reason"));
    assertTrue(measured.containsKey("holdfast.client.acquire.duration"));
    assertTrue(measured.containsKey("holdfast.client.hold.duration"));
    otel.close();
  }

  private static String outcome(SpanData s) {
    String end = s.getAttributes().get(AttributeKey.stringKey("holdfast.end"));
    return end != null ? end : s.getStatus().getDescription().isEmpty() ? "UNSET"
        : s.getStatus().getDescription();
  }

  private static Map<String, Long> counts(MetricData metric, String key) {
    return metric.getLongSumData().getPoints().stream().collect(Collectors.toMap(
        p -> p.getAttributes().get(AttributeKey.stringKey(key)), LongPointData::getValue));
  }
}
