package rpc

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/watch"
)

// line is a connection that counts.
type line struct {
	http.ResponseWriter
	mu        sync.Mutex // of everything that the test counts
	flushes   int
	deadlines []time.Duration // from now, as they were set; 0 for none
}

func (w *line) Write(p []byte) (int, error) { return len(p), nil }

func (w *line) Flush() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.flushes++
}

func (w *line) SetWriteDeadline(at time.Time) error {
	left := time.Duration(0)
	if !at.IsZero() {
		left = time.Until(at)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.deadlines = append(w.deadlines, left)
	return nil
}

// sends is a stream made of functions.
type sends struct {
	first   func(context.Context) error
	nothing func() error
	event   func(*watch.Item) error
}

func (s sends) open(ctx context.Context) error { return s.first(ctx) }
func (s sends) alive() error                   { return s.nothing() }
func (s sends) item(item *watch.Item) error    { return s.event(item) }
func (s sends) turns() *turns                  { return nil }

// What comes together is flushed together, no message has less than 25 s to be sent, and 10 s of
// silence are broken.
func TestStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hub := watch.New(watch.Config{})
		from, err := hub.Session(7, "")
		if err != nil {
			t.Fatal(err)
		}
		defer from.Close()
		f := &follower{}
		f.leaderIs("n2")
		s := f.services()
		out := &line{}
		w := &streamWriter{ResponseWriter: out}
		ctx, cancel := context.WithCancelCause(context.WithValue(t.Context(), writerKey{}, w))
		gone := errors.New("gone")
		ended := make(chan error)
		var alive, items atomic.Int64
		go func() {
			ended <- s.stream(ctx, from, sends{
				first:   func(context.Context) error { return nil },
				nothing: func() error { alive.Add(1); return nil },
				event:   func(*watch.Item) error { items.Add(1); _, err := w.Write([]byte("event")); w.Flush(); return err },
			}, callBytes)
		}()
		index := uint64(0)
		batch := func(events int) {
			index++
			a := proposer.Applied{Effects: locktable.Effects{Index: index}}
			for range events {
				a.Effects.Events = append(a.Effects.Events, locktable.Event{Kind: locktable.EventOutcome, Session: 7})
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
			t.Errorf("deadlines were set within a moment: %v", out.deadlines)
		}
		out.mu.Unlock()
		time.Sleep(3*aliveEvery + time.Second)
		batch(1)
		if alive.Load() != 3 {
			t.Errorf("%d signs of life in 31 s", alive.Load())
		}
		cancel(gone)
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Errorf("%v", err)
		}
		for _, left := range out.deadlines[:len(out.deadlines)-1] {
			if left < sendTimeout-extendEvery {
				t.Errorf("deadlines %v", out.deadlines)
			}
		}
		if last := out.deadlines[len(out.deadlines)-1]; last != 0 {
			t.Errorf("the connection was left with a deadline of %v", last)
		}
		s.Stop()
	})
}

// HF-9.3: a node that hears of nothing lets its streams go, so that their readers go on at another one. An
// election does not end them.
func TestStreamsEndWithoutAQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hub := watch.New(watch.Config{})
		from, err := hub.Session(7, "")
		if err != nil {
			t.Fatal(err)
		}
		defer from.Close()
		f := &follower{}
		s := f.services()
		defer s.Stop()
		f.leaderIs("n2")
		go s.WatchQuorum(t.Context())
		stream := func() (begun bool, err error) {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
			defer cancel()
			err = s.stream(ctx, from, sends{
				first:   func(context.Context) error { begun = true; return nil },
				nothing: func() error { return nil },
			}, callBytes)
			return begun, err
		}
		for range 2 { // the second time after the node has found the others again
			time.AfterFunc(time.Minute, func() { f.leaderIs("") })
			time.AfterFunc(time.Minute+patience-time.Millisecond, func() { f.leaderIs("n3") })
			time.AfterFunc(time.Hour, func() { f.leaderIs("") })
			start := time.Now()
			begun, err := stream()
			took := time.Since(start)
			if detailOf(t, err).GetReason() != v1.ErrorReason_ERROR_REASON_NO_QUORUM || !begun || took != time.Hour+patience {
				t.Errorf("it ended after %v with %v", took, err)
			}
			begun, err = stream()
			if detailOf(t, err).GetReason() != v1.ErrorReason_ERROR_REASON_NO_QUORUM || begun {
				t.Errorf("without a quorum a stream began, and ended with %v", err)
			}
			f.leaderIs("n2")
		}
	})
}

// HF-10.6 Two hundred watchers of a busy prefix kept calls waiting for a second. They take turns now, and who does not
// read keeps none.
func TestWatchersTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := showing(0, scattered)
		s.Watch = watch.New(watch.Config{})
		handler, watchers := s.Handler(), cap(s.watchers.busy)+3
		var told, heard atomic.Int64
		for range watchers {
			r := httptest.NewRequestWithContext(t.Context(), http.MethodPost,
				holdfastv1connect.LockServiceWatchLocksProcedure, bytes.NewReader(framed(&v1.WatchLocksRequest{})))
			r.Header.Set("Content-Type", connectStreamType)
			go handler.ServeHTTP(deafAt{deaf{httptest.NewRecorder(), t.Context()}, "busy", &told, &heard}, r)
		}
		synctest.Wait()
		for range cap(s.watchers.busy) {
			s.watchers.busy <- struct{}{}
		}
		s.Watch.Applied(proposer.Applied{Effects: locktable.Effects{Index: 1, Events: []locktable.Event{
			{Kind: locktable.EventGranted, Namespace: "default", Claims: []locktable.Claim{{Name: "busy"}}},
		}}})
		opened := heard.Load()
		<-time.After(aliveEvery + time.Second)
		if told.Load() != 0 || heard.Load() != 2*opened { // HF-9.3
			t.Errorf("%d were told without a turn; %d writes to open, %d after a sign of life", told.Load(), opened, heard.Load())
		}
		s.watchers.giveBack()
		if synctest.Wait(); told.Load() != int64(watchers) {
			t.Errorf("%d of %d were told", told.Load(), watchers)
		}
	})
}

// deafAt is a caller who stops reading at a word.
type deafAt struct {
	deaf
	word  string
	count *atomic.Int64 // of writes with it
	other *atomic.Int64
}

func (d deafAt) Write(p []byte) (int, error) {
	if !bytes.Contains(p, []byte(d.word)) {
		d.other.Add(1)
		return len(p), nil
	}
	d.count.Add(1)
	return d.deaf.Write(p)
}

// connect tells the caller of a panic by the same writer.
func TestAPanicEndsAGathering(t *testing.T) {
	s, _ := showing(0, scattered)
	hub, w := watch.New(watch.Config{}), &streamWriter{ResponseWriter: &line{}}
	from, _ := hub.Session(7, "")
	hub.Applied(proposer.Applied{Effects: locktable.Effects{Index: 1, Events: []locktable.Event{{Kind: locktable.EventOutcome, Session: 7}}}})
	defer func() {
		if cause := recover(); cause != "planted" || w.gathered != nil {
			t.Errorf("after %v what is written is kept: %v", cause, w.gathered != nil)
		}
	}()
	_ = s.stream(context.WithValue(t.Context(), writerKey{}, w), from, sends{
		first: func(context.Context) error { return nil },
		event: func(*watch.Item) error { panic("planted") },
	}, callBytes)
}
