package holdfast

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

// Contexts and Lost channels are created on demand, but must reflect earlier events.
func TestLazyContextReflectsEarlierEvents(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		released := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		if err := released.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
		wantErr(t, context.Cause(released.Context()), ErrReleased)

		outer := must[*Handle](t)(c.Lock("b").Acquire(t.Context()))
		inner := must[*Handle](t)(c.Lock("c").Acquire(outer.Context()))
		lost := must[*Handle](t)(c.Lock("d").Acquire(t.Context()))
		f.Revoke(outer.GrantID(), "")
		f.Revoke(lost.GrantID(), "")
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

func TestContextKeepsValuesButNotDeadline(t *testing.T) {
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

func TestBindOfLostHandleIsCancelled(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context(), WithLease(time.Second)))
		<-h.Lost()
		for range 100 { // repeated, because asynchronous cancellation would often pass
			ctx, cancel := h.Bind(t.Context())
			wantErr(t, context.Cause(ctx), ErrLost)
			cancel()
		}
	})
}

// HF-11.3: a release immediately after a loss must not change the cause of any context.
func TestLossRemainsCauseAfterRelease(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		for i := range 100 { // repeated, because asynchronous cancellation would often pass
			var all []context.Context
			wantErr(t, c.Lock(strconv.Itoa(i)).Do(t.Context(), func(ctx context.Context, h *Handle) error {
				bound, cancel := h.Bind(t.Context())
				defer cancel()
				all = []context.Context{ctx, bound, h.Context()}
				f.Revoke(h.GrantID(), "")
				<-h.Lost()
				return nil
			}), ErrLost)
			for _, ctx := range all {
				wantErr(t, context.Cause(ctx), ErrLost)
			}
		}
	})
}

// HF-11.2: the context is cancelled when its lock or an enclosing one is lost, on release, and when
// fn returns.
func TestDoContextCancellation(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		ended := func(ctx context.Context, _ *Handle) error {
			select {
			case <-ctx.Done():
				return context.Cause(ctx)
			case <-time.After(time.Minute):
				return errors.New("context was not cancelled")
			}
		}
		wantErr(t, c.Lock("leased").Do(t.Context(), ended, WithLease(time.Second)), ErrLost)
		wantErr(t, c.Lock("a").Do(t.Context(), func(ctx context.Context, h *Handle) error {
			return cmp.Or(h.Release(ctx), ended(ctx, h))
		}), ErrReleased)

		outer := must[*Handle](t)(c.Lock("outer").Acquire(t.Context(), WithLease(time.Second)))
		within := context.WithoutCancel(outer.Context())
		left := make(chan context.Context, 1)
		wantErr(t, c.Lock("a").Do(within, func(ctx context.Context, _ *Handle) error { left <- ctx; return ctx.Err() }), nil)
		wantErr(t, context.Cause(<-left), context.Canceled)
		wantErr(t, c.Lock("a").Do(within, ended), ErrLost)
		wantErr(t, c.Lock("a").Do(within, func(ctx context.Context, _ *Handle) error { return context.Cause(ctx) }), ErrLost)
	})
}

func TestHandleOutlivesAcquireDeadline(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		h := must[*Handle](t)(c.Lock("a").Acquire(ctx))
		time.Sleep(time.Minute)
		if h.Context().Err() != nil || h.Check() != nil {
			t.Fatal(h.Context().Err(), h.Check())
		}
	})
}
