// Package tracing records the OpenTelemetry spans of a node (HF-22).
//
// Every layer batches, so a context.Context here carries one span per traced operation instead of a
// single current span. Each stage replaces those spans with their children:
//
//	holdfast.v1.LockService/Acquire   StartRequest   links to holdfast.v1.LockService/Execute
//	  holdfast forward                StartForward   links to holdfast forward batch
//	    holdfast commit               Proposer       links to holdfast log entry
//	    holdfast wait                 Proposer       links to the commit that ended the wait
//
// The node that a client calls decides what is traced. For any other request, each later stage
// costs one context lookup. Trace contexts never reach a command, so they are not replicated.
//
// This package uses only the OpenTelemetry API. Package otlp has the SDK and the exporters.
package tracing

import (
	"context"
	"log/slog"
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/time/rate"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// maxContextBytes bounds each of traceparent and tracestate.
const maxContextBytes = 512

// Provider creates and exports spans. It must sample every span and must never block.
type Provider interface {
	trace.TracerProvider
	// Shutdown exports the remaining spans until ctx ends.
	Shutdown(ctx context.Context) error
}

// Config configures a Tracer.
type Config struct {
	// SampleRatio is the fraction of requests without a trace context that start a trace.
	SampleRatio float64
	// MaxRate is the number of requests and batched operations per second that may be traced.
	MaxRate int
	// LockNames includes lock names and owner keys in spans.
	LockNames bool
}

// Tracer is safe for concurrent use. A nil *Tracer records nothing.
type Tracer struct {
	journal.NopConsumer

	config   Config
	provider Provider
	tracer   trace.Tracer
	logger   *slog.Logger
	limiter  *rate.Limiter

	skipped                     *prometheus.CounterVec
	rateLimited, waitsOverLimit prometheus.Counter

	mu      sync.Mutex                        // guards the fields below
	entry   trace.Span                        // of the entry being applied, if it has a traced command
	commits map[grantChange]trace.SpanContext // its traced commands that changed or ended a grant
	waits   map[lockcmd.Index]trace.Span      // by arrival; at most maxWaits
}

// New returns a Tracer that owns provider.
func New(provider Provider, config Config, logger *slog.Logger) *Tracer {
	skipped := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "holdfast_tracing_skipped_total",
		Help: "Total number of sampled operations and waits that were not traced because of a limit.",
	}, []string{"limit"})
	return &Tracer{
		config:   config,
		provider: provider,
		tracer:   provider.Tracer("github.com/holdfast-dev/holdfast/server"),
		logger:   logger,
		limiter:  rate.NewLimiter(rate.Limit(config.MaxRate), config.MaxRate),

		skipped:        skipped,
		rateLimited:    skipped.WithLabelValues("rate"),
		waitsOverLimit: skipped.WithLabelValues("waits"),

		commits: map[grantChange]trace.SpanContext{},
		waits:   map[lockcmd.Index]trace.Span{},
	}
}

// Collector returns the metrics of a non-nil Tracer, for the caller to register.
func (t *Tracer) Collector() prometheus.Collector { return t.skipped }

// Close ends the open spans, and exports spans until ctx ends. It drops the rest.
func (t *Tracer) Close(ctx context.Context) {
	if t == nil {
		return
	}
	t.interruptWaits()
	if err := t.provider.Shutdown(ctx); err != nil {
		t.logger.Warn("dropped spans on shutdown", "error", err)
	}
}

// operation is the current span of one traced operation.
type operation struct {
	index   int // in an Execute request; 0 in any other
	span    trace.Span
	command lockcmd.Command // set by Bind
}

type operationsKey struct{}

func withOperations(ctx context.Context, ops []operation) context.Context {
	return context.WithValue(ctx, operationsKey{}, ops)
}

func (t *Tracer) operations(ctx context.Context) []operation {
	if t == nil {
		return nil
	}
	ops, _ := ctx.Value(operationsKey{}).([]operation)
	return ops
}

// start starts a child of parent, or a new trace if parent is the zero value.
func (t *Tracer) start(parent trace.SpanContext, name string, options ...trace.SpanStartOption) trace.Span {
	_, span := t.tracer.Start(trace.ContextWithSpanContext(context.Background(), parent), name, options...)
	return span
}

// link connects an operation and its batch in both directions, because few backends search links.
func link(op, batch trace.Span) {
	op.AddLink(trace.Link{SpanContext: batch.SpanContext()})
	batch.AddLink(trace.Link{SpanContext: op.SpanContext()})
}

// end ends a span. It records only the reason of an error, since the message may contain a lock name.
func end(span trace.Span, err *v1.Error) {
	if err != nil {
		reason := strings.TrimPrefix(err.GetReason().String(), "ERROR_REASON_")
		span.SetAttributes(attribute.String("error.type", reason))
		span.SetStatus(codes.Error, reason)
	}
	span.End()
}

// parseTraceparent returns the zero value if text is malformed.
func parseTraceparent(text string) trace.SpanContext {
	if text == "" || len(text) > maxContextBytes {
		return trace.SpanContext{}
	}
	carrier := propagation.MapCarrier{"traceparent": text}
	return trace.SpanContextFromContext(propagation.TraceContext{}.Extract(context.Background(), carrier))
}

func withTracestate(parent trace.SpanContext, text string) trace.SpanContext {
	if !parent.IsValid() || len(text) > maxContextBytes {
		return parent
	}
	state, _ := trace.ParseTraceState(text) // empty if malformed
	return parent.WithTraceState(state)
}

// Logger adds the trace_id and span_id attributes to logger if ctx belongs to a traced request.
func Logger(ctx context.Context, logger *slog.Logger) *slog.Logger {
	span := trace.SpanContextFromContext(ctx)
	if !span.IsValid() {
		return logger
	}
	return logger.With("trace_id", span.TraceID().String(), "span_id", span.SpanID().String())
}

func (t *Tracer) debug(span trace.Span, message string, args ...any) {
	if ctx := trace.ContextWithSpan(context.Background(), span); t.logger.Enabled(ctx, slog.LevelDebug) {
		Logger(ctx, t.logger).Debug(message, args...)
	}
}
