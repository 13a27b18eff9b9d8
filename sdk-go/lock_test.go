package holdfast

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

func TestAcquireAndRelease(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		ctx := t.Context()
		h := must[*Handle](t)(c.Lock("orders/42").Acquire(ctx))
		if h.Token() != 1<<48+1 || h.Name() != "orders/42" || h.Check() != nil || h.Remaining() <= 0 {
			t.Fatalf("token %d, name %s, check %v", h.Token(), h.Name(), h.Check())
		}
		if err := h.Release(ctx); err != nil {
			t.Fatal(err)
		}
		if f.Held() != 0 {
			t.Fatal("the grant was not released")
		}
		wantErr(t, h.Check(), ErrReleased)
		wantErr(t, context.Cause(h.Context()), ErrReleased)
		if isClosed(h.Lost()) {
			t.Fatal("Release closed the Lost channel")
		}
		if err := h.Release(ctx); err != nil {
			t.Fatalf("a second release: %v", err)
		}
	})
}

func TestTryAcquire(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h, ok, err := c.Lock("a").TryAcquire(t.Context())
		if !ok || err != nil {
			t.Fatal(ok, err)
		}
		if _, ok, err := c.Lock("a").TryAcquire(t.Context()); ok || err != nil {
			t.Fatalf("a held lock: ok %v, err %v", ok, err)
		}
		_, err = c.Lock("a").Acquire(t.Context(), WithWaitLimit(0))
		wantErr(t, err, ErrHeld)
		_ = h.Release(t.Context())
	})
}

// HF-11.5: an acquire with a handle's context re-enters its lock without an RPC.
func TestReentrancy(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		outer := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		calls := f.Count("Execute")
		inner := must[*Handle](t)(c.Lock("a").Acquire(outer.Context(), WithOwner(outer.Owner())))
		shared := must[*Handle](t)(c.Lock("a").Shared().Acquire(inner.Context(), WithOwner(inner.Owner())))
		if n := f.Count("Execute"); n != calls {
			t.Fatalf("re-entering made %d calls", n-calls)
		}
		if inner.Token() != outer.Token() || inner.GrantID() != outer.GrantID() {
			t.Fatal("re-entry created a new grant")
		}
		_ = outer.Release(t.Context())
		_ = shared.Release(t.Context())
		if f.Held() != 1 || inner.Check() != nil {
			t.Fatal("the grant ended before its last handle was released")
		}
		_ = inner.Release(t.Context())
		if f.Held() != 0 {
			t.Fatal("the last release did not end the grant")
		}
	})
}

// A re-entry with a lease goes to the server, so it needs its own release there.
func TestServerSideReentryIsReleased(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		outer := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		inner := must[*Handle](t)(c.Lock("a").Acquire(outer.Context(), WithOwner(outer.Owner()), WithLease(time.Minute)))
		third := must[*Handle](t)(c.Lock("a").Acquire(inner.Context(), WithOwner(inner.Owner())))
		if inner.GrantID() != outer.GrantID() {
			t.Fatal("re-entry created a new grant")
		}
		for _, h := range []*Handle{outer, third} {
			_ = h.Release(t.Context())
		}
		if f.Held() != 1 || inner.Check() != nil {
			t.Fatal("the grant ended before its last handle was released")
		}
		_ = inner.Release(t.Context())
		if f.Held() != 0 {
			t.Fatal("the grant was not released")
		}
	})
}

func TestWaitLimit(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		defer func() { _ = h.Release(t.Context()) }()
		go func() {
			time.Sleep(5 * time.Second)
			f.EndWaits(v1.Outcome_OUTCOME_WAIT_LIMIT_REACHED)
		}()
		_, err := c.Lock("a").Acquire(t.Context(), WithWaitLimit(5*time.Second))
		wantErr(t, err, ErrWaitLimit)
	})
}

// A request with a wait limit times out even if no node is reachable.
func TestWaitLimitWithoutAServer(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		must[*Handle](t)(c.Lock("b").Acquire(t.Context()))
		f.SetDown("n1", true)
		start := time.Now()
		_, err := c.Lock("a").Acquire(t.Context(), WithWaitLimit(2*time.Second))
		wantErr(t, err, ErrUnavailable)
		if took := time.Since(start); took > 2*time.Second+defaultCallTimeout+time.Second {
			t.Fatalf("took %v", took)
		}
		f.SetDown("n1", false)
	})
}

func TestAll(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.All(c.Lock("a"), c.Lock("b").Shared()).Acquire(t.Context()))
		if got := h.Claims(); len(got) != 2 || got[1] != (Claim{Name: "b", Mode: Shared}) {
			t.Fatal(got)
		}
		if _, ok, _ := c.Lock("b").TryAcquire(t.Context()); ok {
			t.Fatal("acquired b although it is held")
		}
		_ = h.Release(t.Context())
		_, err := c.All().Acquire(t.Context())
		wantErr(t, err, ErrInvalidArgument)
	})
}

func TestInvalidUTF8IsRejectedLocally(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		held := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		calls := f.Count("Execute")
		const bad = "caf\xe9"
		for _, r := range []struct {
			name   string
			do     func(ctx context.Context) error
			reason error
			field  string
		}{
			{"name", func(ctx context.Context) error {
				_, err := c.Lock(bad).Acquire(ctx)
				return err
			}, ErrInvalidName, "name"},
			{"one of two names", func(ctx context.Context) error {
				_, err := c.All(c.Lock("b"), c.Lock(bad)).Acquire(ctx)
				return err
			}, ErrInvalidName, "claims[1].name"},
			{"metadata", func(ctx context.Context) error {
				_, err := c.Lock("b").Acquire(ctx, WithMetadata(bad))
				return err
			}, ErrInvalidArgument, "metadata"},
			{"conversion", func(ctx context.Context) error { return held.Convert(ctx, bad, Shared) },
				ErrInvalidName, "name"},
			{"detached", func(ctx context.Context) error {
				_, err := c.AcquireDetached(ctx, c.Lock(bad))
				return err
			}, ErrInvalidName, "name"},
			{"read", func(ctx context.Context) error {
				_, err := c.GetLock(ctx, bad)
				return err
			}, ErrInvalidArgument, ""},
			{"watch", func(ctx context.Context) (last error) {
				for _, err := range c.WatchLocks(ctx, bad) {
					last = err
				}
				return last
			}, ErrInvalidArgument, ""},
		} {
			start := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			err := r.do(ctx)
			cancel()
			var e *Error
			if !errors.Is(err, r.reason) || !errors.As(err, &e) || e.Field != r.field {
				t.Errorf("%s: %v", r.name, err)
			}
			if took := time.Since(start); took > 0 {
				t.Errorf("%s: took %v", r.name, took)
			}
		}
		if n := f.Count("Execute"); n != calls {
			t.Errorf("%d batches were sent", n-calls)
		}
		if err := held.Release(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

func TestUnlimitedWaitIsResubmitted(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		got := acquireAsync(c, "a")
		synctest.Wait()
		f.EndWaits(v1.Outcome_OUTCOME_WAIT_LIMIT_REACHED)
		synctest.Wait()
		f.EndWaits(v1.Outcome_OUTCOME_SUSPENDED)
		synctest.Wait()
		_ = h.Release(t.Context())
		if r := <-got; r.err != nil {
			t.Fatal(r.err)
		}
	})
}

// A proxy could reject the request with a retryable error, and its retries would block the queue.
func TestOversizedAcquireIsNotSent(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		_, err := c.Lock("a").Acquire(t.Context(), WithMetadata(strings.Repeat("x", 1<<20)))
		wantErr(t, err, ErrInvalidArgument)
		if n := f.Count("Execute"); n != 0 {
			t.Errorf("sent %d batches, want 0", n)
		}
	})
}

func TestDo(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		err := c.Lock("a").Do(t.Context(), func(ctx context.Context, h *Handle) error {
			if f.Held() != 1 || h.Check() != nil {
				t.Error("not held")
			}
			return nil
		})
		if err != nil || f.Held() != 0 {
			t.Fatal(err)
		}
		err = c.Lock("a").Do(t.Context(), func(ctx context.Context, h *Handle) error {
			synctest.Wait()
			f.Revoke(h.GrantID(), "")
			<-ctx.Done()
			return nil // Do must report the loss even though fn ignores it
		})
		wantErr(t, err, ErrLost)
	})
}

func TestLossIsReportedWithTheCancellationThatItCaused(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		revoke := func(ctx context.Context, h *Handle) error {
			synctest.Wait()
			f.Revoke(h.GrantID(), "")
			<-ctx.Done()
			return ctx.Err()
		}
		fromDo := c.Lock("a").Do(t.Context(), revoke)
		fromRun := c.Run(t.Context(), func(ctx context.Context) error {
			h, err := c.Lock("a").Acquire(ctx)
			if err != nil {
				return err
			}
			defer h.Release(ctx)
			return revoke(ctx, h)
		})
		for _, err := range []error{fromDo, fromRun} {
			wantErr(t, err, ErrLost)
			wantErr(t, err, context.Canceled)
		}
	})
}

// HF-11.3
func TestDoSkipsFunctionIfLockIsLost(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.DelayBatches(2 * time.Second)
		err := c.Lock("a").Do(t.Context(), func(context.Context, *Handle) error {
			t.Error("Do called its function")
			return nil
		}, WithLease(time.Second))
		wantErr(t, err, ErrLost)
	})
}

func TestAcquireErrorNamesBlocker(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		must[*Handle](t)(c.Lock("orders/42").Acquire(t.Context()))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := c.Lock("orders/42").Acquire(ctx)
		const want = "orders/42 is held by session 7 (exclusive): context deadline exceeded"
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Fatal(err)
		}
	})
}
