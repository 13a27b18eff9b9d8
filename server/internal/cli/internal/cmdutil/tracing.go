package cmdutil

import (
	"context"
	"net/http"
	"os"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

// WithTraceFromEnvironment makes a command's requests part of the trace in TRACEPARENT and TRACESTATE.
// The CLI records no spans of its own.
func WithTraceFromEnvironment(ctx context.Context) context.Context {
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
