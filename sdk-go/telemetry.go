package holdfast

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"sync"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
)

const instrumentation = "github.com/holdfast-dev/holdfast/sdk-go"

// telemetry records the client's OpenTelemetry spans and metrics.
type telemetry struct {
	tracer       trace.Tracer
	noopProvider reflect.Type // type of the default global tracer provider; nil if another is used
	omitNames    bool
	acquires     metric.Int64Counter
	losses       metric.Int64Counter
	hits         metric.Int64Counter
	recalls      metric.Int64Counter
	wait         metric.Float64Histogram
	held         metric.Float64Histogram
}

func newTelemetry(cfg *config) *telemetry {
	tracers, meters := cfg.tracer, cfg.meter
	if tracers == nil {
		tracers = otel.GetTracerProvider()
	}
	if meters == nil {
		meters = otel.GetMeterProvider()
	}
	m := meters.Meter(instrumentation)
	t := &telemetry{tracer: tracers.Tracer(instrumentation), omitNames: cfg.omitNames}
	if kind := reflect.TypeOf(tracers); cfg.tracer == nil && kind.Kind() == reflect.Pointer &&
		kind.Elem().PkgPath() == "go.opentelemetry.io/otel/internal/global" {
		t.noopProvider = kind
	}
	// The names are valid constants, so creating the instruments does not fail.
	t.acquires, _ = m.Int64Counter("holdfast.client.acquires",
		metric.WithDescription("Acquires by outcome"))
	t.losses, _ = m.Int64Counter("holdfast.client.losses",
		metric.WithDescription("Locks lost while they were held, by reason"))
	t.hits, _ = m.Int64Counter("holdfast.client.cache.hits",
		metric.WithDescription("Acquires that reused a cached grant"))
	t.recalls, _ = m.Int64Counter("holdfast.client.cache.recalls",
		metric.WithDescription("Cached grants that the server asked the client to give up"))
	t.wait, _ = m.Float64Histogram("holdfast.client.acquire.duration", metric.WithUnit("s"),
		metric.WithDescription("Time from the call to the outcome of an acquire"))
	t.held, _ = m.Float64Histogram("holdfast.client.hold.duration", metric.WithUnit("s"),
		metric.WithDescription("Time from the grant to the release by its holder"))
	return t
}

// enabled reports whether a tracer or meter provider is installed. Even no-op spans and
// measurements would cost more CPU than the rest of an acquire.
func (t *telemetry) enabled(ctx context.Context) bool {
	return t.noopProvider == nil || reflect.TypeOf(otel.GetTracerProvider()) != t.noopProvider ||
		t.acquires.Enabled(ctx) || t.wait.Enabled(ctx) || t.held.Enabled(ctx) || t.hits.Enabled(ctx)
}

// startAcquire starts the span of an acquire and returns its context. finish ends it and records the outcome.
func (t *telemetry) startAcquire(ctx context.Context, claims []session.Claim) (_ context.Context, finish func(*Handle, error)) {
	start := time.Now()
	ctx, span := t.tracer.Start(ctx, "holdfast acquire", trace.WithSpanKind(trace.SpanKindClient))
	if span.IsRecording() && len(claims) > 0 {
		t.setLockName(span, session.Label(claims))
		span.SetAttributes(attribute.String("holdfast.mode", modeFromProto(claims[0].Mode).String()))
	}
	return ctx, func(h *Handle, err error) {
		outcome := "GRANTED"
		if h == nil { // err is nil after a panic
			outcome = string(cmp.Or(reasonOf(err), ErrCancelled))
			span.SetStatus(codes.Error, outcome)
		} else if span.IsRecording() {
			span.SetAttributes(attribute.Int64("holdfast.token", h.Token()))
		}
		attrs := metric.WithAttributes(attribute.String("holdfast.outcome", outcome))
		t.acquires.Add(ctx, 1, attrs)
		if h != nil && h.hit {
			t.hits.Add(ctx, 1)
		}
		t.wait.Record(ctx, time.Since(start).Seconds(), attrs)
		span.End()
	}
}

// startHold starts the span of a held lock. Spans started under the handle's context are its
// children.
func (t *telemetry) startHold(ctx context.Context, ref *session.Reference) (context.Context, trace.Span) {
	ctx, span := t.tracer.Start(ctx, "holdfast hold")
	if span.IsRecording() {
		t.setLockName(span, ref.Label())
		span.SetAttributes(attribute.Int64("holdfast.grant", ref.GrantID()))
	}
	return ctx, span
}

func (t *telemetry) setLockName(span trace.Span, name string) {
	if !t.omitNames {
		span.SetAttributes(attribute.String("holdfast.lock", name))
	}
}

func (t *telemetry) recordLoss(reason session.LossReason) {
	t.losses.Add(context.Background(), 1,
		metric.WithAttributes(attribute.String("holdfast.reason", string(reason))))
}

func (t *telemetry) recordRecall() { t.recalls.Add(context.Background(), 1) }

func (t *telemetry) recordRelease(ctx context.Context, held time.Duration) {
	t.held.Record(ctx, held.Seconds())
}

// startHoldSpan starts a span that lasts until the handle is released or lost.
func (h *Handle) startHoldSpan(t *telemetry) {
	base, span := t.startHold(context.WithoutCancel(h.acquireCtx), &h.ref)
	h.acquireCtx = base
	if !span.IsRecording() {
		return
	}
	ctx := h.Context()
	h.endSpan = sync.OnceFunc(func() {
		end := "released"
		if lost, ok := errors.AsType[*LostError](context.Cause(ctx)); ok {
			end = "lost: " + string(lost.Reason)
		}
		span.SetAttributes(attribute.String("holdfast.end", end))
		span.End()
	})
	context.AfterFunc(ctx, h.endSpan)
}

// maxTracestateBytes is the server's limit.
const maxTracestateBytes = 512

// traceContextOf returns nil unless ctx has a sampled span.
func traceContextOf(ctx context.Context) *session.Trace {
	if !trace.SpanContextFromContext(ctx).IsSampled() {
		return nil
	}
	carrier := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, carrier)
	if len(carrier["tracestate"]) > maxTracestateBytes {
		delete(carrier, "tracestate")
	}
	return &session.Trace{Parent: carrier["traceparent"], State: carrier["tracestate"]}
}
