package tracing

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer/logtest"
)

func traceparent(id, flags int) string { return fmt.Sprintf("00-%032x-%016x-%02x", id, id, flags) }

func batchOf(traceparents ...string) (batch []*v1.Operation) {
	for _, parent := range traceparents {
		batch = append(batch, &v1.Operation{Operation: &v1.Operation_Acquire{}, Traceparent: parent})
	}
	return batch
}

func newTracer(config Config) (*Tracer, *tracetest.SpanRecorder) {
	spans := tracetest.NewSpanRecorder()
	provider := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans), sdktrace.WithSampler(sdktrace.AlwaysSample()))
	return New(provider, config, slog.New(slog.DiscardHandler)), spans
}

// HF-22.1, HF-22.2, HF-22.3
func TestSampling(t *testing.T) {
	sampled, unsampled := traceparent(1, 1), traceparent(1, 0)
	for name, c := range map[string]struct {
		ratio  float64
		header string
		batch  []string
		want   int
	}{
		"no context":       {batch: []string{""}},
		"ratio":            {ratio: 1, want: 1},
		"sampled header":   {header: sampled, want: 1},
		"unsampled header": {header: unsampled, ratio: 1},
		"malformed header": {header: sampled[1:]},
		"inherited":        {header: sampled, batch: []string{"", "malformed", unsampled}, want: 3},
		"own context":      {header: unsampled, batch: []string{"", sampled}, want: 2},
		"malformed":        {batch: []string{"-", traceparent(0, 1), "ff" + sampled[2:], "01" + sampled[2:] + strings.Repeat("-", 512)}},
		"flood":            {batch: slices.Repeat([]string{sampled}, 1000), want: 11},
		"malformed flood":  {batch: append(slices.Repeat([]string{"x"}, 1000), sampled), want: 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			tracer, spans := newTracer(Config{SampleRatio: c.ratio, MaxRate: 10})
			tracer.StartRequest(t.Context(), "Execute", http.Header{"Traceparent": {c.header}}, batchOf(c.batch...))
			if got := len(spans.Started()); got != c.want {
				t.Errorf("%s: got %d spans, want %d", name, got, c.want)
			}
		})
	}
}

func TestInvalidTracestateIsDropped(t *testing.T) {
	long := strings.Repeat("x", 255)
	for state, want := range map[string]string{"a=b": "a=b", "=\n": "", "a=" + long + ",b=" + long: ""} {
		if got := withTracestate(parseTraceparent(traceparent(1, 1)), state); !got.IsSampled() || got.TraceState().String() != want {
			t.Errorf("tracestate %q: got %v, want a sampled context with %q", state, got, want)
		}
	}
}

// passAllStages makes the calls that a follower and a leader make for one untraced request.
func passAllStages(ctx context.Context, tracer *Tracer, batch []*v1.Operation) {
	ctx, _ = tracer.StartRequest(ctx, "Execute", nil, batch)
	forward := tracer.StartForward(ctx)
	tracer.StartForwardBatch(forward, 1).End(nil)
	tracer.operations(tracer.Bind(tracer.Resume(ctx, forward.Contexts())))
	tracer.Applied(&journal.Entry{})
}

func TestUntracedRequestsDoNotAllocate(t *testing.T) {
	enabled, _ := newTracer(Config{MaxRate: 1})
	batch := batchOf("", "")
	for name, tracer := range map[string]*Tracer{"off": nil, "unsampled": enabled} {
		if got := testing.AllocsPerRun(100, func() { passAllStages(t.Context(), tracer, batch) }); got != 0 {
			t.Errorf("%s: got %v allocations, want 0", name, got)
		}
	}
}

func BenchmarkUntracedBatchOf100(b *testing.B) {
	enabled, _ := newTracer(Config{MaxRate: 1})
	batch := batchOf(make([]string, 100)...)
	for name, tracer := range map[string]*Tracer{"off": nil, "unsampled": enabled} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				passAllStages(b.Context(), tracer, batch)
			}
		})
	}
}

// leader is a real proposer and lock table in virtual time, in which one owner holds the lock "secret".
type leader struct {
	Proposer
	t     *testing.T
	spans *tracetest.SpanRecorder
	held  lockcmd.Result
}

func (l *leader) Applied(a *journal.Entry) {
	l.Proposer.Applied(a)
	l.Tracer.Applied(a)
}

func withLeader(t *testing.T, lockNames bool, test func(*leader)) {
	synctest.Test(t, func(t *testing.T) {
		tracer, spans := newTracer(Config{MaxRate: 1000, LockNames: lockNames})
		l := &leader{Proposer: Proposer{proposer.New(proposer.Config{NodeID: "n1"}), tracer}, t: t, spans: spans}
		log := logtest.New(locktable.New(), l, 2*time.Millisecond)
		defer log.Close()
		defer l.Close(t.Context())
		l.Start(log)
		log.Lead()
		l.submit(t.Context(), &lockcmd.Bootstrap{ClusterID: "test"})
		l.held = l.submit(t.Context(), &lockcmd.OpenSession{Namespace: "default", TTL: 60_000})
		l.held = l.submit(t.Context(), l.acquire(1))
		test(l)
	})
}

func (l *leader) acquire(request uint64) *lockcmd.Acquire {
	return &lockcmd.Acquire{
		Caller: lockcmd.Caller{Session: l.held.Session, Request: request}, Owner: fmt.Sprint("secret-", request),
		Claims: []lockcmd.Claim{{Name: "secret", Mode: lockcmd.X}}, WaitLimit: 5000,
	}
}

func (l *leader) submit(ctx context.Context, commands ...lockcmd.Command) lockcmd.Result {
	response, err := l.Submit(ctx, proposer.Batch{Commands: commands})
	if err != nil {
		l.t.Fatal(err)
	}
	synctest.Wait()
	return response.Results[0]
}

// trace returns a context in which the commands belong to traces 1, 2 and so on.
func (l *leader) trace(commands ...lockcmd.Command) context.Context {
	var parents []string
	for i := range commands {
		parents = append(parents, traceparent(i+1, 1))
	}
	ctx, _ := l.Tracer.StartRequest(l.t.Context(), "Execute", nil, batchOf(parents...))
	return l.Tracer.Bind(ctx, commands...)
}

// expect returns the only ended span with the given name, and checks that its description has all of want.
func (l *leader) expect(name string, want ...string) sdktrace.ReadOnlySpan {
	l.t.Helper()
	found := slices.DeleteFunc(l.spans.Ended(), func(s sdktrace.ReadOnlySpan) bool { return s.Name() != name })
	if len(found) != 1 {
		l.t.Fatalf("got %d spans named %q, want 1", len(found), name)
	}
	for _, w := range want {
		if got := describe(found[0]); !slices.Contains(got, w) {
			l.t.Errorf("%s: got %v, want %s", name, got, w)
		}
	}
	return found[0]
}

func describe(s sdktrace.ReadOnlySpan) []string {
	out := []string{fmt.Sprint("trace=", s.SpanContext().TraceID()[15]), s.EndTime().Sub(s.StartTime()).String(), s.Status().Description}
	for _, link := range s.Links() {
		out = append(out, fmt.Sprint("link=", link.SpanContext.TraceID()[15]))
	}
	for _, kv := range s.Attributes() {
		out = append(out, strings.TrimPrefix(string(kv.Key), "holdfast.")+"="+kv.Value.String())
	}
	return out
}

func TestOperationsInOneEntryKeepTheirTraces(t *testing.T) {
	withLeader(t, true, func(l *leader) {
		throttled, waiter := l.acquire(2), l.acquire(3)
		release := &lockcmd.Release{Caller: lockcmd.Caller{Session: l.held.Session}, Grant: l.held.Grant.ID}
		l.submit(l.trace(throttled, waiter, release), waiter, release)
		l.expect("holdfast log entry", "2ms", "batch.size=2", "link=2", "link=3")
		l.expect("holdfast wait", "trace=2", "link=3", "outcome=GRANTED", "lock=secret", "queue.position=1",
			"blocker.owner=secret-1", fmt.Sprint("blocker.grant=", l.held.Grant.ID))
	})
}

func TestRetryKeepsOneWaitSpan(t *testing.T) {
	withLeader(t, true, func(l *leader) {
		for _, waiter := range []lockcmd.Command{l.acquire(2), l.acquire(2)} {
			l.submit(l.trace(waiter), waiter)
			time.Sleep(3 * time.Second)
		}
		if span := l.expect("holdfast wait", "outcome=WAIT_LIMIT_REACHED"); span.EndTime().Sub(span.StartTime()) < 5*time.Second {
			l.t.Errorf("got %v, want the whole wait of 5s", describe(span))
		}
	})
}

// HF-22.3
func TestOpenWaitsAreBounded(t *testing.T) {
	withLeader(t, true, func(l *leader) {
		for i := range uint32(maxWaits - 1) {
			l.Tracer.waits[lockcmd.Index{Offset: i}] = nil
		}
		waiters := []lockcmd.Command{l.acquire(2), l.acquire(3)}
		l.submit(l.trace(waiters...), waiters...)
		time.Sleep(6 * time.Second)
		l.expect("holdfast wait", "trace=1")
	})
}

// HF-22.4, HF-22.5
func TestCloseEndsWaitsAndNamesCanBeOmitted(t *testing.T) {
	withLeader(t, false, func(l *leader) {
		waiter := l.acquire(2)
		l.submit(l.trace(waiter), waiter)
		_, request := l.Tracer.StartRequest(l.t.Context(), "GetLock", http.Header{"Traceparent": {traceparent(1, 1)}}, nil)
		request.End(nil, &v1.Error{Reason: v1.ErrorReason_ERROR_REASON_PERMISSION_DENIED, Message: "cannot read secret"})
		l.Tracer.Close(l.t.Context())
		l.expect("holdfast wait", "outcome=UNKNOWN")
		l.expect("GetLock", "error.type=PERMISSION_DENIED")
		for _, span := range l.spans.Ended() {
			if got := fmt.Sprint(describe(span)); strings.Contains(got, "secret") {
				l.t.Errorf("%s reveals a name: %s", span.Name(), got)
			}
		}
	})
}
