package rpc

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/journal/watch"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/internal/rpctest"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/redact"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/router"
)

// recordingWriter records flushes and write deadlines, and discards the data.
type recordingWriter struct {
	http.ResponseWriter
	mu        sync.Mutex // guards the fields below
	flushes   int
	deadlines []time.Duration // relative to the time of the call; 0 for a cleared deadline
}

func (w *recordingWriter) Write(p []byte) (int, error) { return len(p), nil }

func (w *recordingWriter) Flush() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.flushes++
}

func (w *recordingWriter) SetWriteDeadline(deadline time.Time) error {
	remaining := time.Duration(0)
	if !deadline.IsZero() {
		remaining = time.Until(deadline)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.deadlines = append(w.deadlines, remaining)
	return nil
}

// fakeSender implements eventSender with functions.
type fakeSender struct {
	initial   func(context.Context) error
	heartbeat func() error
	event     func(*watch.Item) error
}

func (s fakeSender) sendInitial(ctx context.Context) error             { return s.initial(ctx) }
func (s fakeSender) sendHeartbeat() error                              { return s.heartbeat() }
func (s fakeSender) sendEvent(item *watch.Item, _ redact.Filter) error { return s.event(item) }

// Events from one log entry share a flush, every write has at least 25s, and an idle stream sends a
// heartbeat every 10s.
func TestStreamBatchingDeadlinesAndHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hub := watch.New(watch.Config{})
		sub, err := hub.Session(7, "")
		if err != nil {
			t.Fatal(err)
		}
		defer sub.Close()
		node := &rpctest.Node{}
		node.SetLeader("n2")
		s := newTestServices(node)
		out := &recordingWriter{}
		w := &streamWriter{ResponseWriter: out}
		ctx, cancel := context.WithCancelCause(context.WithValue(t.Context(), streamWriterKey{}, w))
		disconnected := errors.New("client disconnected")
		ended := make(chan error)
		var heartbeats, items atomic.Int64
		go func() {
			ended <- s.runStream(ctx, guard.Requirement{}, sub, fakeSender{
				initial:   func(context.Context) error { return nil },
				heartbeat: func() error { heartbeats.Add(1); return nil },
				event:     func(*watch.Item) error { items.Add(1); _, err := w.Write([]byte("event")); w.Flush(); return err },
			}, nil)
		}()
		index := uint64(0)
		batch := func(events int) {
			index++
			a := &journal.Entry{Effects: lockcmd.Effects{Index: index}}
			for range events {
				a.Effects.Events = append(a.Effects.Events, lockcmd.Event{Kind: lockcmd.EventOutcome, Session: 7})
			}
			hub.Applied(a)
			synctest.Wait()
		}
		synctest.Wait()
		batch(3)
		batch(1)
		out.mu.Lock()
		if items.Load() != 4 || out.flushes != 2 {
			t.Errorf("%d events in %d flushes, want 4 in 2", items.Load(), out.flushes)
		}
		if len(out.deadlines) != 1 {
			t.Errorf("got deadlines %v, want only one", out.deadlines)
		}
		out.mu.Unlock()
		time.Sleep(3*heartbeatInterval + time.Second)
		batch(1)
		if heartbeats.Load() != 3 {
			t.Errorf("got %d heartbeats in 31s, want 3", heartbeats.Load())
		}
		cancel(disconnected)
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want context.Canceled", err)
		}
		for _, remaining := range out.deadlines[:len(out.deadlines)-1] {
			if remaining < sendTimeout-deadlineGranularity {
				t.Errorf("got deadlines %v, want at least 25s each", out.deadlines)
			}
		}
		if last := out.deadlines[len(out.deadlines)-1]; last != 0 {
			t.Errorf("the connection was left with a deadline of %v", last)
		}
		s.Stop()
	})
}

// HF-9.3: a partitioned node ends its streams so that clients resume elsewhere. An election that
// takes less than 2s does not end them.
func TestStreamsEndWithoutQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hub := watch.New(watch.Config{})
		sub, err := hub.Session(7, "")
		if err != nil {
			t.Fatal(err)
		}
		defer sub.Close()
		node := &rpctest.Node{}
		s := newTestServices(node)
		defer s.Stop()
		node.SetLeader("n2")
		go s.WatchQuorum(t.Context())
		stream := func() (started bool, err error) {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
			defer cancel()
			ctx = context.WithValue(ctx, streamWriterKey{}, &streamWriter{ResponseWriter: &recordingWriter{}})
			err = s.runStream(ctx, guard.Requirement{}, sub, fakeSender{
				initial:   func(context.Context) error { started = true; return nil },
				heartbeat: func() error { return nil },
			}, nil)
			return started, err
		}
		for range 2 { // The second round checks that streams work again after recovery.
			time.AfterFunc(time.Minute, func() { node.SetLeader("") })
			time.AfterFunc(time.Minute+router.RequestTimeout-time.Millisecond, func() { node.SetLeader("n3") })
			time.AfterFunc(time.Hour, func() { node.SetLeader("") })
			start := time.Now()
			started, err := stream()
			elapsed := time.Since(start)
			if errorDetail(t, err).GetReason() != apierror.NoQuorum || !started || elapsed != time.Hour+router.RequestTimeout {
				t.Errorf("stream ended after %v with %v, want NO_QUORUM after 1h0m2s", elapsed, err)
			}
			started, err = stream()
			if errorDetail(t, err).GetReason() != apierror.NoQuorum || started {
				t.Errorf("new stream: got %v, want NO_QUORUM before the first message", err)
			}
			node.SetLeader("n2")
		}
	})
}

// HF-10.6: watchers need a permit to encode events but not heartbeats, and a stalled watcher holds
// no permit.
func TestWatchEncodingIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newTableServices(0, acquireScattered)
		handler, watchers := s.Handler(), s.watchLimiter.Capacity()+3
		var eventWrites, otherWrites atomic.Int64
		for range watchers {
			r := httptest.NewRequestWithContext(t.Context(), http.MethodPost,
				holdfastv1connect.LockServiceWatchLocksProcedure, bytes.NewReader(envelope(&v1.WatchLocksRequest{})))
			r.Header.Set("Content-Type", connectStreamType)
			go handler.ServeHTTP(stallOnMatchWriter{stalledWriter{httptest.NewRecorder(), t.Context()}, "busy", &eventWrites, &otherWrites}, r)
		}
		synctest.Wait()
		exhaust(t, s.watchLimiter)
		s.Watch.Applied(&journal.Entry{Effects: lockcmd.Effects{Index: 1, Events: []lockcmd.Event{
			{Kind: lockcmd.EventGranted, Namespace: "default", Claims: []lockcmd.Claim{{Name: "busy"}}},
		}}})
		initialWrites := otherWrites.Load()
		<-time.After(heartbeatInterval + time.Second)
		if eventWrites.Load() != 0 || otherWrites.Load() != 2*initialWrites { // HF-9.3
			t.Errorf("without a permit: %d events, want 0; other writes rose from %d to %d, want double", eventWrites.Load(), initialWrites, otherWrites.Load())
		}
		s.watchLimiter.Release()
		synctest.Wait()
		if eventWrites.Load() != int64(watchers) {
			t.Errorf("%d of %d watchers received the event", eventWrites.Load(), watchers)
		}
	})
}

// HF-16.8, HF-28.11: a session's stream sends the start of a burst without a permit, and the rest with one.
func TestSessionBurstsAreLimited(t *testing.T) {
	const count = 1000
	for name, repeated := range map[string]int{"events": 0, "repeated release requests": count} {
		synctest.Test(t, func(t *testing.T) {
			s, _ := newTableServices(repeated+1, func(i int) lockcmd.Command {
				if i == repeated {
					return acquireCommand("busy", i, lockcmd.X, "")
				}
				c := acquireCommand("busy", i, lockcmd.S, "").(*lockcmd.Acquire)
				c.NotifyContention = true
				return c
			})
			exhaust(t, s.burstLimiter)
			r := httptest.NewRequestWithContext(t.Context(), http.MethodPost,
				holdfastv1connect.SessionServiceEventsProcedure, bytes.NewReader(envelope(&v1.EventsRequest{SessionId: 1})))
			r.Header.Set("Content-Type", connectStreamType)
			w := httptest.NewRecorder()
			go s.Handler().ServeHTTP(w, r)
			synctest.Wait()
			event := lockcmd.Event{Kind: lockcmd.EventOutcome, Session: 1, Outcome: lockcmd.Granted}
			event.Grant = lockcmd.GrantInfo{ID: 1, Claims: []lockcmd.Claim{{Name: "busy", Mode: lockcmd.S}}}
			s.Watch.Applied(&journal.Entry{Effects: lockcmd.Effects{Index: 2, Events: slices.Repeat([]lockcmd.Event{event}, count-repeated)}})
			sent := func() int {
				synctest.Wait()
				return bytes.Count(w.Body.Bytes(), []byte("busy"))
			}
			if got := sent(); got == 0 || got > count/2 {
				t.Errorf("%s: %d of %d were sent without a permit", name, got, count)
			}
			s.burstLimiter.Release()
			if got := sent(); got != count {
				t.Errorf("%s: %d of %d were sent with a permit", name, got, count)
			}
		})
	}
}

// stallOnMatchWriter simulates a client that stops reading at the first write containing substring.
type stallOnMatchWriter struct {
	stalledWriter
	substring      string
	matchingWrites *atomic.Int64
	otherWrites    *atomic.Int64
}

func (w stallOnMatchWriter) Write(p []byte) (int, error) {
	if !bytes.Contains(p, []byte(w.substring)) {
		w.otherWrites.Add(1)
		return len(p), nil
	}
	w.matchingWrites.Add(1)
	return w.stalledWriter.Write(p)
}

// Connect reports a panic through the same writer, so the writer must stop buffering.
func TestPanicResetsStreamWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newTableServices(0, acquireScattered)
		hub, w := watch.New(watch.Config{}), &streamWriter{ResponseWriter: &recordingWriter{}}
		sub, _ := hub.Session(7, "")
		hub.Applied(&journal.Entry{Effects: lockcmd.Effects{Index: 1, Events: []lockcmd.Event{{Kind: lockcmd.EventOutcome, Session: 7}}}})
		defer func() {
			if cause := recover(); cause != "injected" || w.batch != nil {
				t.Errorf("recovered %v; still buffering = %v, want false", cause, w.batch != nil)
			}
		}()
		_ = s.runStream(context.WithValue(t.Context(), streamWriterKey{}, w), guard.Requirement{}, sub, fakeSender{
			initial: func(context.Context) error { return nil },
			event:   func(*watch.Item) error { panic("injected") },
		}, nil)
	})
}
