package cli

import (
	"context"
	"net/http"
	"os"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/holdfast-dev/holdfast/server/internal/config"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
	"github.com/holdfast-dev/holdfast/server/internal/telemetry/tracing"
	"github.com/holdfast-dev/holdfast/server/internal/telemetry/tracing/otlp"
)

// withTraceFromEnvironment makes a command's requests part of the trace in TRACEPARENT and TRACESTATE.
// The CLI records no spans of its own.
func withTraceFromEnvironment(ctx context.Context) context.Context {
	return propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier{
		"traceparent": os.Getenv("TRACEPARENT"), "tracestate": os.Getenv("TRACESTATE"),
	})
}

func withTraceHeaders(req *http.Request) *http.Request {
	if ctx := req.Context(); trace.SpanContextFromContext(ctx).IsValid() {
		req = req.Clone(ctx)
		propagation.TraceContext{}.Inject(ctx, propagation.HeaderCarrier(req.Header))
	}
	return req
}

// configureTracing gives a node its exporter, if tracing is on.
func configureTracing(node *serve.Config, settings config.Tracing) error {
	t, err := settings.Resolve(os.Getenv)
	if t == nil || err != nil {
		return err
	}
	node.Tracing = tracing.Config{SampleRatio: *t.SampleRatio, MaxRate: t.MaxRate, LockNames: t.LockNames}
	node.OpenTracing = otlp.Config{Endpoint: t.Endpoint, GRPC: t.Protocol == "grpc", Version: node.Version, Logger: node.Logger}.Open
	return nil
}
