package tracing

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// Forward holds the spans of one attempt to forward a call. It is empty if the call is not traced.
type Forward []operation

// StartForward starts a span for each traced operation in ctx.
func (t *Tracer) StartForward(ctx context.Context) Forward {
	var f Forward
	for _, op := range t.operations(ctx) {
		op.span = t.start(op.span.SpanContext(), "holdfast forward", trace.WithSpanKind(trace.SpanKindClient))
		f = append(f, op)
	}
	return f
}

// Contexts returns the contexts to send to the leader, which passes them to Resume.
func (f Forward) Contexts() []*peerv1.TraceContext {
	var contexts []*peerv1.TraceContext
	for _, op := range f {
		carrier := propagation.MapCarrier{}
		propagation.TraceContext{}.Inject(trace.ContextWithSpan(context.Background(), op.span), carrier)
		contexts = append(contexts, &peerv1.TraceContext{
			Operation: uint32(op.index), Traceparent: carrier["traceparent"], Tracestate: carrier["tracestate"],
		})
	}
	return contexts
}

// End ends the spans. err is nil if the attempt succeeded.
func (f Forward) End(err *v1.Error) {
	for _, op := range f {
		end(op.span, err)
	}
}

// StartForwardBatch starts the span of a Forward RPC with the given number of calls. traced is the
// concatenation of their spans. If it is empty, so is the result.
func (t *Tracer) StartForwardBatch(traced Forward, calls int) Forward {
	if len(traced) == 0 {
		return nil
	}
	span := t.start(trace.SpanContext{}, "holdfast forward batch", trace.WithAttributes(batchSize(calls)))
	for _, op := range traced {
		link(op.span, span)
	}
	return Forward{{span: span}}
}

// Resume continues the traces of a forwarded call. The forwarding node has applied the rate limit.
func (t *Tracer) Resume(ctx context.Context, contexts []*peerv1.TraceContext) context.Context {
	if t == nil || len(contexts) == 0 {
		return ctx
	}
	var ops []operation
	for _, c := range contexts {
		if parent := withTracestate(parseTraceparent(c.GetTraceparent()), c.GetTracestate()); parent.IsSampled() {
			remote := trace.SpanFromContext(trace.ContextWithSpanContext(ctx, parent))
			ops = append(ops, operation{index: int(c.GetOperation()), span: remote})
		}
	}
	return withOperations(ctx, ops)
}

func batchSize(n int) attribute.KeyValue { return attribute.Int("holdfast.batch.size", n) }
