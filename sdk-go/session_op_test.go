package holdfast

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
)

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
		if n := f.Waiting(); n != 0 {
			t.Fatalf("%d waiters remain", n)
		}
		_ = h.Release(t.Context())
		if f.Held() != 0 {
			t.Fatal("the grant was leaked")
		}
	})
}

// HF-7.5
func TestGrantOfCancelledAcquireIsReleased(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		_ = must[*Handle](t)(c.Lock("b").Acquire(t.Context())).Release(t.Context())
		f.DelayBatches(2 * time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := c.Lock("a").Acquire(ctx)
		wantErr(t, err, context.DeadlineExceeded)
		if f.Held() != 1 {
			t.Fatal("setup: the grant must precede the cancellation")
		}
		time.Sleep(10 * time.Second)
		if f.Held() != 0 {
			t.Fatal("the grant was leaked")
		}
	})
}

// A cancel can reach the server before the request that it cancels.
func TestCancelOvertakesItsRequest(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		_ = must[*Handle](t)(c.Lock("b").Acquire(t.Context())).Release(t.Context())
		first := true
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			if call.Method == "Execute" && first {
				first = false
				return fakecluster.Fault{RequestDelay: 2 * time.Second}
			}
			return fakecluster.Fault{}
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := c.Lock("a").Acquire(ctx)
		wantErr(t, err, context.DeadlineExceeded)
		time.Sleep(10 * time.Second)
		if f.Held() != 0 {
			t.Fatal("the grant was leaked")
		}
	})
}

// Each operation's timeout is measured from its own start.
func TestOperationsTimeOutIndependently(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			return fakecluster.Fault{Hang: call.Method == "Execute"}
		})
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
