package holdfast

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"
)

// tripwire panics at its nth step. It counts only while it is armed.
type tripwire struct{ remaining atomic.Int32 }

func (w *tripwire) step() {
	if w.remaining.Add(-1) == 0 {
		panic(w)
	}
}

type panickyContext struct {
	context.Context
	*tripwire
}

func (c panickyContext) Done() <-chan struct{}       { c.step(); return c.Context.Done() }
func (c panickyContext) Err() error                  { c.step(); return c.Context.Err() }
func (c panickyContext) Value(key any) any           { c.step(); return c.Context.Value(key) }
func (c panickyContext) Deadline() (time.Time, bool) { c.step(); return c.Context.Deadline() }

type panickyProvider struct {
	noop.TracerProvider
	*tripwire
}

func (p panickyProvider) Tracer(string, ...trace.TracerOption) trace.Tracer {
	return panickyTracer{tripwire: p.tripwire}
}

type panickyTracer struct {
	noop.Tracer
	*tripwire
}

func (t panickyTracer) Start(ctx context.Context, name string, _ ...trace.SpanStartOption) (context.Context, trace.Span) {
	t.step()
	if name == "holdfast hold" { // it ends in another goroutine, where nothing could recover
		return ctx, noop.Span{}
	}
	return ctx, panickySpan{tripwire: t.tripwire}
}

type panickySpan struct {
	noop.Span
	*tripwire
}

func (s panickySpan) IsRecording() bool          { s.step(); return true }
func (s panickySpan) End(...trace.SpanEndOption) { s.step() }

// HF-11.9: a panic in any call from an acquire to the application leaves neither a request nor a grant.
func TestPanicWhileAcquiringLeaksNothing(t *testing.T) {
	for _, granted := range []bool{true, false} {
		for n, panicked := int32(1), true; panicked; n++ {
			var wire tripwire
			withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
				holder := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
				defer cancel()
				if granted {
					time.AfterFunc(time.Second, func() { _ = holder.Release(t.Context()) })
				}
				var h *Handle
				func() {
					defer func() { panicked = recover() == &wire }()
					wire.remaining.Store(n)
					h, _ = c.Lock("a").Acquire(panickyContext{ctx, &wire}, WithWaitLimit(time.Hour))
					wire.remaining.Store(0)
				}()
				if !panicked && (n < 10 || (h != nil) != granted) {
					t.Fatalf("granted=%t: returned %v after %d steps", granted, h, n)
				}
				if h != nil {
					wantErr(t, h.Release(t.Context()), nil)
				}
				synctest.Wait()
				waiting := f.Waiting()
				wantErr(t, holder.Release(t.Context()), nil)
				if waiting != 0 || f.Held() != 0 {
					t.Errorf("granted=%t, step %d: %d waiting, %d held", granted, n, waiting, f.Held())
				}
			}, WithTracerProvider(panickyProvider{tripwire: &wire}))
		}
	}
}
