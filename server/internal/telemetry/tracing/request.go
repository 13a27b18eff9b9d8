package tracing

import (
	"context"
	"math/rand/v2"
	"net/http"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// maxOperations is the size of the largest valid batch. Validation happens after StartRequest.
const maxOperations = 1024

// Request holds the spans of a unary RPC from a client.
type Request struct {
	tracer  *Tracer
	span    trace.Span
	batched []operation
}

// StartRequest decides which parts of an RPC to trace (HF-22.2), and returns a nil *Request if none.
// batch holds the operations of an Execute request.
func (t *Tracer) StartRequest(
	ctx context.Context, procedure string, header http.Header, batch []*v1.Operation,
) (context.Context, *Request) {
	if t == nil {
		return ctx, nil
	}
	var span trace.Span
	var inherited trace.SpanContext // by operations without a context of their own
	caller := parseTraceparent(header.Get("Traceparent"))
	if (caller.IsSampled() || !caller.IsValid() && rand.Float64() < t.config.SampleRatio) && t.admit() {
		span = t.startRPC(withTracestate(caller, strings.Join(header.Values("Tracestate"), ",")), procedure)
		inherited = span.SpanContext()
	}
	var batched []operation
	for i, op := range batch[:min(len(batch), maxOperations)] {
		if op.GetTraceparent() == "" && span == nil {
			continue
		}
		parent := parseTraceparent(op.GetTraceparent())
		hasOwn := parent.IsValid()
		if !hasOwn {
			parent = inherited
		}
		if !parent.IsSampled() || !t.admit() {
			continue
		}
		if hasOwn {
			parent = withTracestate(parent, op.GetTracestate())
		}
		if span == nil {
			span = t.startRPC(trace.SpanContext{}, procedure)
		}
		opSpan := t.startRPC(parent, procedureOf(op))
		link(opSpan, span)
		batched = append(batched, operation{index: i, span: opSpan})
	}
	if span == nil {
		return ctx, nil
	}
	current := batched
	if len(batch) == 0 {
		current = []operation{{span: span}}
	} else {
		span.SetAttributes(batchSize(len(batch)))
	}
	return withOperations(trace.ContextWithSpan(ctx, span), current), &Request{t, span, batched}
}

// End ends the spans, given the results of an Execute request or the error of the whole RPC.
func (r *Request) End(results []*v1.OperationResult, err *v1.Error) {
	for _, op := range r.batched {
		opErr := err
		if op.index < len(results) {
			opErr = results[op.index].GetError()
		}
		end(op.span, opErr)
		if opErr != nil {
			r.tracer.debug(op.span, "operation failed", "error", opErr.GetMessage())
		}
	}
	end(r.span, err)
}

func (t *Tracer) admit() bool {
	allowed := t.limiter.Allow()
	if !allowed {
		t.rateLimited.Inc()
	}
	return allowed
}

func (t *Tracer) startRPC(parent trace.SpanContext, procedure string) trace.Span {
	method := strings.TrimPrefix(procedure, "/")
	return t.start(parent, method, trace.WithSpanKind(trace.SpanKindServer), trace.WithAttributes(attribute.String("rpc.method", method)))
}

// procedureOf names a batched operation after the equivalent RPC.
func procedureOf(op *v1.Operation) string {
	switch op.GetOperation().(type) {
	case *v1.Operation_Acquire:
		return holdfastv1connect.LockServiceAcquireProcedure
	case *v1.Operation_Release:
		return holdfastv1connect.LockServiceReleaseProcedure
	case *v1.Operation_Convert:
		return holdfastv1connect.LockServiceConvertProcedure
	case *v1.Operation_Renew:
		return holdfastv1connect.LockServiceRenewProcedure
	case *v1.Operation_Cancel:
		return holdfastv1connect.LockServiceCancelProcedure
	}
	return "holdfast unknown operation"
}
