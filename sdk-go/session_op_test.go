package holdfast

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// An event can finish an operation that a batch or the retry queue still references.
func TestOpIsReusableOnlyWhenUnreferenced(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		s := must[*Handle](t)(c.Lock("a").Acquire(t.Context())).hold.s
		s.lock()
		defer s.unlock()
		for _, x := range []struct {
			name string
			op   op
			err  error
			free bool
		}{
			{"finished by a response", op{}, nil, true},
			{"granted after a wait", op{waiting: true}, nil, true},
			{"in a batch", op{inFlight: 1}, nil, false},
			{"queued for retry", op{waiting: true, enqueued: true}, nil, false},
			{"abandoned", op{abandoned: true}, nil, false},
			{"stale", op{waiting: true}, &Error{Reason: ErrStaleRequest}, false},
		} {
			s.finishLocked(&x.op, x.err)
			if x.op.reusable != x.free {
				t.Errorf("%s: reusable = %v", x.name, x.op.reusable)
			}
		}
		clear(s.staleOps)
	})
}

// HF-4.9: a wait whose context ends is cancelled at the server.
func TestCancelledWaitLeavesTheQueue(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := c.Lock("a").Acquire(ctx)
		wantErr(t, err, context.DeadlineExceeded)
		wantErr(t, err, ErrCancelled)
		var e *Error
		if !errors.As(err, &e) || len(e.Blockers) != 1 {
			t.Fatalf("the error lists no blocker: %v", err)
		}
		time.Sleep(time.Second)
		if n := f.waiting(); n != 0 {
			t.Fatalf("%d waiters remain", n)
		}
		_ = h.Release(t.Context())
		if f.held() != 0 {
			t.Fatal("the grant was leaked")
		}
	})
}

// HF-7.5
func TestGrantOfCancelledAcquireIsReleased(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		_ = must[*Handle](t)(c.Lock("b").Acquire(t.Context())).Release(t.Context())
		f.delayBatches(2 * time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := c.Lock("a").Acquire(ctx)
		wantErr(t, err, context.DeadlineExceeded)
		if f.held() != 1 {
			t.Fatal("setup: the grant must precede the cancellation")
		}
		time.Sleep(10 * time.Second)
		if f.held() != 0 {
			t.Fatal("the grant was leaked")
		}
	})
}

// A cancel can reach the server before the request that it cancels.
func TestCancelOvertakesItsRequest(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		_ = must[*Handle](t)(c.Lock("b").Acquire(t.Context())).Release(t.Context())
		first := true
		f.inject(func(call fakeCall) fault {
			if call.method == "Execute" && first {
				first = false
				return fault{requestDelay: 2 * time.Second}
			}
			return fault{}
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := c.Lock("a").Acquire(ctx)
		wantErr(t, err, context.DeadlineExceeded)
		time.Sleep(10 * time.Second)
		if f.held() != 0 {
			t.Fatal("the grant was leaked")
		}
	})
}

// A resent wait can be in two batches. Its op must not be reused until both have returned.
func TestOpInTwoBatchesIsNotReused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		one, two := f.client(nil), f.client(nil)
		defer f.stop(one, two)
		a := must[*Handle](t)(one.Lock("a").Acquire(t.Context()))
		must[*Handle](t)(one.Lock("c").Acquire(t.Context()))
		s := must[*Handle](t)(two.Lock("b").Acquire(t.Context())).hold.s
		waited := make(chan *Handle)
		go func() { waited <- must[*Handle](t)(two.Lock("a").Acquire(t.Context())) }()
		time.Sleep(time.Second)
		slow := f.count("Execute") + 1
		f.inject(func(call fakeCall) fault {
			if call.method == "Execute" && call.n == slow {
				return fault{requestDelay: 2 * time.Second}
			}
			return fault{}
		})
		for range 2 { // as when two streams fail
			s.pollWaits()
			time.Sleep(100 * time.Millisecond)
		}
		_ = a.Release(t.Context())
		<-waited
		for range 4 { // one of these would reuse the pooled op
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			_, err := two.Lock("c").Acquire(ctx)
			cancel()
			wantErr(t, err, context.DeadlineExceeded)
		}
	})
}

// Each operation's timeout is measured from its own start.
func TestOperationsTimeOutIndependently(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.inject(func(call fakeCall) fault { return fault{hang: call.method == "Execute"} })
		took := make(chan time.Duration, 2)
		start := time.Now()
		go func() {
			_, _, err := c.Lock("b").TryAcquire(t.Context())
			wantErr(t, err, ErrUnavailable)
			took <- time.Since(start)
		}()
		time.Sleep(700 * time.Millisecond)
		go func() {
			if err := h.Release(t.Context()); !errors.Is(err, context.DeadlineExceeded) {
				t.Error(err)
			}
			took <- time.Since(start)
		}()
		for _, want := range []time.Duration{10 * time.Second, 10*time.Second + 700*time.Millisecond} {
			if got := <-took; got != want {
				t.Errorf("took %v, want %v", got, want)
			}
		}
	})
}
