package holdfast

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// Contexts and Lost channels are created on demand, but must reflect earlier events.
func TestContextAskedForLate(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		released := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		if err := released.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
		wantErr(t, context.Cause(released.Context()), ErrReleased)

		outer := must[*Handle](t)(c.Lock("b").Acquire(t.Context()))
		inner := must[*Handle](t)(c.Lock("c").Acquire(outer.Context()))
		lost := must[*Handle](t)(c.Lock("d").Acquire(t.Context()))
		f.revoke(outer.GrantID(), "")
		f.revoke(lost.GrantID(), "")
		synctest.Wait()
		_ = lost.Release(t.Context())
		_ = inner.Release(t.Context())
		for name, h := range map[string]*Handle{"lost": lost, "nested in a lost handle": inner, "outer": outer} {
			var lostErr *LostError
			if !errors.As(context.Cause(h.Context()), &lostErr) || lostErr.Reason != LostRevoked {
				t.Errorf("%s: %v", name, context.Cause(h.Context()))
			}
		}
		select {
		case <-lost.Lost():
		default:
			t.Error("Lost is not closed after a loss")
		}
		select {
		case <-inner.Lost():
			t.Error("losing the outer handle closed the inner handle's Lost channel")
		default:
		}
	})
}

func TestContextHasTheValuesOfTheAcquire(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, _ *fakeCluster, c *Client) {
		type key struct{}
		ctx, cancel := context.WithTimeout(context.WithValue(t.Context(), key{}, "v"), time.Minute)
		h := must[*Handle](t)(c.Lock("a").Acquire(ctx))
		cancel()
		if _, ok := h.Context().Deadline(); ok || h.Context().Err() != nil || h.Context().Value(key{}) != "v" {
			t.Fatal(h.Context())
		}
	})
}

// Each operation's timeout is measured from its own start.
func TestPatienceEnds(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.inject(func(k fakeCall) fault { return fault{hang: k.method == "Execute"} })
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

// Release blocks for 5s from its start, and then continues in the background.
func TestReleaseOfACallerWhoGoes(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.inject(func(k fakeCall) fault { return fault{hang: k.method == "Execute"} })
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		start := time.Now()
		if err := h.Release(ctx); !errors.Is(err, context.Canceled) || time.Since(start) != releaseGrace {
			t.Fatalf("%v after %v", err, time.Since(start))
		}
		f.inject(nil)
		time.Sleep(10 * time.Second)
		if f.held() != 0 {
			t.Fatal("still held")
		}
	})
}
