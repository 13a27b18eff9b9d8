package holdfast

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
)

// duringQueuedConversion calls fn while a conversion of h is blocked by another client's shared
// lock.
func duringQueuedConversion(t *testing.T, to Mode, fn func(c *Client, h *Handle)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		one, two := f.client(nil), f.client(nil)
		defer f.stop(one, two)
		other := must[*Handle](t)(two.Lock("a").Shared().Acquire(t.Context()))
		h := must[*Handle](t)(one.Lock("a").Shared().Acquire(t.Context()))
		converted := make(chan error, 1)
		go func() { converted <- h.convertAll(t.Context(), to, nil) }()
		time.Sleep(time.Second)
		fn(one, h)
		_ = other.Release(t.Context())
		if err := <-converted; err != nil {
			t.Error(err)
		}
	})
}

// Downgrading a lock that is already shared does not wait for a pending upgrade.
func TestNoOpDowngradeDuringQueuedUpgrade(t *testing.T) {
	duringQueuedConversion(t, Exclusive, func(_ *Client, h *Handle) {
		ctx, cancel := context.WithTimeout(h.Context(), time.Second)
		defer cancel()
		if err := h.Downgrade(ctx); err != nil {
			t.Error(err)
		}
	})
}

// A queued conversion has not weakened the grant yet, so the old mode can be re-entered.
func TestReentryDuringQueuedConversion(t *testing.T) {
	duringQueuedConversion(t, IntentionExclusive, func(c *Client, h *Handle) {
		if _, ok, err := c.Lock("a").Shared().TryAcquire(h.Context(), WithOwner(h.Owner())); !ok || err != nil {
			t.Errorf("re-entry failed: %v", err)
		}
	})
}

func TestReenteredGrantIsNotDowngraded(t *testing.T) {
	for name, weaken := range map[string]func(context.Context, *Handle) error{
		"downgrade":  func(ctx context.Context, h *Handle) error { return h.Downgrade(ctx) },
		"conversion": func(ctx context.Context, h *Handle) error { return h.Convert(ctx, "a", IntentionShared) },
		"drop":       func(ctx context.Context, h *Handle) error { return h.Drop(ctx, "a") },
	} {
		withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
			outer := must[*Handle](t)(c.All(c.Lock("a"), c.Lock("b")).Acquire(t.Context()))
			inner := must[*Handle](t)(c.All(c.Lock("a"), c.Lock("b")).Acquire(outer.Context(), WithOwner(outer.Owner())))
			calls := f.Count("Execute")
			if err := weaken(t.Context(), inner); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			if n := f.Count("Execute"); n != calls || inner.Claims()[0] != (Claim{Name: "a", Mode: Exclusive}) {
				t.Errorf("%s: %d calls, claims = %v", name, n-calls, inner.Claims())
			}
			if err := inner.Release(t.Context()); err != nil {
				t.Fatal(err)
			}
			if err := weaken(t.Context(), outer); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			if n := f.Count("Execute"); n == calls || outer.Claims()[0] == (Claim{Name: "a", Mode: Exclusive}) {
				t.Errorf("%s: no effect on an unshared grant", name)
			}
		})
	}
}

// The outer handle relies on S, so a conversion to IX stops at SIX.
func TestConversionOfReenteredGrantKeepsOldMode(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		outer := must[*Handle](t)(c.Lock("a").Shared().Acquire(t.Context()))
		inner := must[*Handle](t)(c.Lock("a").Shared().Acquire(outer.Context(), WithOwner(outer.Owner())))
		if err := inner.Convert(t.Context(), "a", IntentionExclusive); err != nil {
			t.Fatal(err)
		}
		if got := f.Mode(outer.GrantID()); got != v1.Mode_MODE_SHARED_INTENTION_EXCLUSIVE {
			t.Errorf("mode at the server = %v", got)
		}
	})
}

// HF-11.5: Convert reports success whenever the old mode may have been given up.
func TestDeadlineDuringAConversionThroughSIX(t *testing.T) {
	for _, test := range []struct {
		timeout time.Duration
		err     error
		mode    v1.Mode
	}{
		{time.Second, context.DeadlineExceeded, v1.Mode_MODE_SHARED},
		{3 * time.Second, nil, v1.Mode_MODE_INTENTION_EXCLUSIVE},
	} {
		withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
			awaitEventStream(t, c)
			h := must[*Handle](t)(c.Lock("a").Shared().Acquire(t.Context()))
			f.DelayBatches(2 * time.Second) // each step
			time.AfterFunc(time.Second/2, func() {
				if got := f.Mode(h.GrantID()); got != v1.Mode_MODE_SHARED_INTENTION_EXCLUSIVE {
					t.Errorf("mode before the response is %v", got)
				}
			})
			ctx, cancel := context.WithTimeout(t.Context(), test.timeout)
			defer cancel()
			wantErr(t, h.Convert(ctx, "a", IntentionExclusive), test.err)
			time.Sleep(10 * time.Second)
			if got := f.Mode(h.GrantID()); got != test.mode {
				t.Errorf("timeout %v: mode is %v, want %v", test.timeout, got, test.mode)
			}
		})
	}
}

func TestConvert(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		a := must[*Handle](t)(c.Lock("a").Shared().Acquire(t.Context()))
		b := must[*Handle](t)(c.Lock("a").Shared().Acquire(t.Context()))
		before := a.Token()
		wantErr(t, a.Upgrade(t.Context(), WithWaitLimit(0)), ErrHeld)
		if err := b.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := a.Upgrade(t.Context()); err != nil {
			t.Fatal(err)
		}
		if a.Token() <= before || a.Claims()[0].Mode != Exclusive {
			t.Fatal(a.Token(), a.Claims())
		}
		if err := a.Downgrade(t.Context()); err != nil || a.Claims()[0].Mode != Shared {
			t.Fatal(err, a.Claims())
		}
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		calls := f.Count("Execute")
		wantErr(t, a.Upgrade(ended), context.Canceled)
		if f.Count("Execute") != calls {
			t.Error("a conversion was sent with a cancelled context")
		}
	})
}

// The rollback of a cancelled upgrade must precede the next conversion, or it would undo that one.
func TestRollbackPrecedesNextConversion(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		a := must[*Handle](t)(c.Lock("a").Shared().Acquire(t.Context()))
		f.DelayBatches(2 * time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		wantErr(t, a.Upgrade(ctx), context.DeadlineExceeded)
		f.Inject(nil)
		if err := a.Upgrade(t.Context()); err != nil {
			t.Fatal(err)
		}
		if m := f.Mode(a.GrantID()); m != v1.Mode_MODE_EXCLUSIVE {
			t.Fatalf("mode after a successful upgrade = %v", m)
		}
		if err := a.Downgrade(t.Context()); err != nil || f.Mode(a.GrantID()) != v1.Mode_MODE_SHARED {
			t.Fatal(err, f.Mode(a.GrantID()))
		}
	})
}

// HF-11.3: the conversion reports the loss before the LOST event arrives.
func TestConversionReportsRevocation(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Shared().Acquire(t.Context()))
		must[*Handle](t)(c.Lock("a").Shared().Acquire(t.Context()))
		upgraded := make(chan error, 1)
		go func() { upgraded <- h.Upgrade(t.Context()) }()
		synctest.Wait()
		f.EndConversions("maintenance")
		var lost *LostError
		if err := <-upgraded; !errors.As(err, &lost) || lost.Reason != LostRevoked || lost.Detail != "maintenance" {
			t.Fatal(err)
		}
		f.Revoke(h.GrantID(), "maintenance")
	})
}

func TestUnlimitedConversionIsResubmitted(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		a := must[*Handle](t)(c.Lock("a").Shared().Acquire(t.Context()))
		b := must[*Handle](t)(c.Lock("a").Shared().Acquire(t.Context()))
		done := make(chan error, 1)
		go func() { done <- a.Upgrade(t.Context()) }()
		synctest.Wait()
		f.EndWaits(v1.Outcome_OUTCOME_WAIT_LIMIT_REACHED)
		synctest.Wait()
		f.EndWaits(v1.Outcome_OUTCOME_SUSPENDED)
		synctest.Wait()
		_ = b.Release(t.Context())
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	})
}

func TestCancelledUpgradeIsRolledBack(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		a := must[*Handle](t)(c.Lock("a").Shared().Acquire(t.Context()))
		f.DelayBatches(2 * time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		wantErr(t, a.Upgrade(ctx), context.DeadlineExceeded)
		if f.Mode(a.GrantID()) != v1.Mode_MODE_EXCLUSIVE {
			t.Fatal("setup: the upgrade must precede the cancellation")
		}
		time.Sleep(10 * time.Second)
		if f.Mode(a.GrantID()) != v1.Mode_MODE_SHARED || a.Claims()[0].Mode != Shared {
			t.Fatal(f.Mode(a.GrantID()), a.Claims())
		}
	})
}

// The grant's mode is unknown while a conversion is in flight, so re-entry cannot be decided
// locally.
func TestReentryDuringConversionGoesToServer(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		outer := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		slow := f.Count("Execute") + 1
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			if call.Method == "Execute" && call.N == slow {
				return fakecluster.Fault{ResponseDelay: time.Second}
			}
			return fakecluster.Fault{}
		})
		done := make(chan error)
		go func() { done <- outer.Downgrade(t.Context()) }()
		time.Sleep(500 * time.Millisecond)
		inner := must[*Handle](t)(c.Lock("a").Acquire(outer.Context(), WithOwner(outer.Owner())))
		if inner.GrantID() == outer.GrantID() {
			t.Fatal("a shared grant was re-entered as an exclusive one")
		}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	})
}

// HF-11.2
func TestNoOpConversionChecksHandle(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		lost := must[*Handle](t)(c.Lock("a").Acquire(t.Context(), WithLease(time.Second)))
		<-lost.Lost()
		wantErr(t, lost.Upgrade(t.Context()), ErrLost)
		released := must[*Handle](t)(c.Lock("b").Shared().Acquire(t.Context()))
		wantErr(t, released.Release(t.Context()), nil)
		wantErr(t, released.Downgrade(t.Context()), ErrReleased)
	})
}
