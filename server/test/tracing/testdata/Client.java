import dev.holdfast.AcquireOptions;
import dev.holdfast.Handle;
import dev.holdfast.Holdfast;
import dev.holdfast.HoldfastClient;
import io.opentelemetry.api.trace.Span;
import io.opentelemetry.api.trace.SpanContext;
import io.opentelemetry.api.trace.TraceFlags;
import io.opentelemetry.api.trace.TraceState;
import io.opentelemetry.exporter.otlp.http.trace.OtlpHttpSpanExporter;
import io.opentelemetry.sdk.OpenTelemetrySdk;
import io.opentelemetry.sdk.trace.SdkTracerProvider;
import io.opentelemetry.sdk.trace.export.BatchSpanProcessor;
import java.time.Duration;

/** The Java equivalent of runGoClient. Arguments: endpoint and lock name. */
class Client {
  public static void main(String[] args) {
    var exporter = OtlpHttpSpanExporter.builder()
        .setEndpoint(System.getenv("OTEL_EXPORTER_OTLP_ENDPOINT") + "/v1/traces").build();
    var provider = SdkTracerProvider.builder().addSpanProcessor(BatchSpanProcessor.builder(exporter).build()).build();
    OpenTelemetrySdk.builder().setTracerProvider(provider).buildAndRegisterGlobal();
    String[] parent = System.getenv("TRACEPARENT").split("-");
    String[] state = System.getenv("TRACESTATE").split("=");
    Span.wrap(SpanContext.createFromRemoteParent(parent[1], parent[2], TraceFlags.getSampled(),
        TraceState.builder().put(state[0], state[1]).build())).makeCurrent();

    // The asynchronous API creates the handle on a thread that has no current span.
    AcquireOptions options = AcquireOptions.defaults().lease(Duration.ofMinutes(10));
    try (HoldfastClient client = Holdfast.builder().endpoint(args[0]).followLeader(false).build();
        Handle handle = client.lock(args[1]).shared().acquireAsync(options).join()) {
      handle.upgrade();
      handle.renew();
    }
    try (HoldfastClient client = Holdfast.builder().endpoint(args[0]).traceLockNames(false).build()) {
      client.lock(args[1]).acquire().release();
    }
    provider.close();
  }
}
