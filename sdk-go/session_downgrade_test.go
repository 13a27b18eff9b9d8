package holdfast

import (
	"context"
	"testing"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// An upgrade must not be skipped because of a mode that is being rolled back.
func TestUpgradeDuringRollback(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Shared().Acquire(t.Context()))
		f.delayBatches(2 * time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		wantErr(t, h.Upgrade(ctx), context.DeadlineExceeded)
		time.Sleep(1500 * time.Millisecond)
		if h.Claims()[0].Mode != Exclusive || f.mode(h.GrantID()) != v1.Mode_MODE_SHARED {
			t.Fatal("setup: the rollback must be in flight")
		}
		if err := h.Upgrade(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		if got := f.mode(h.GrantID()); got != v1.Mode_MODE_EXCLUSIVE {
			t.Errorf("mode at the server = %v", got)
		}
	})
}

// An acquire must not re-enter a grant on the strength of a mode that is being rolled back.
func TestAcquireDuringRollback(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Shared().Acquire(t.Context()))
		rollback := f.count("Execute") + 3 // after the upgrade and its cancel
		f.inject(func(call fakeCall) fault {
			if call.method == "Execute" && call.n == rollback {
				return fault{requestDelay: 2 * time.Second}
			}
			return fault{responseDelay: time.Second}
		})
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		wantErr(t, h.Upgrade(ctx), context.DeadlineExceeded)
		time.Sleep(time.Second)
		if f.count("Execute") != rollback || f.mode(h.GrantID()) != v1.Mode_MODE_EXCLUSIVE {
			t.Fatal("setup: the rollback must be in flight")
		}
		inner := must[*Handle](t)(c.Lock("a").Acquire(t.Context(), WithOwner(h.Owner())))
		time.Sleep(10 * time.Second)
		if got := f.mode(inner.GrantID()); got != v1.Mode_MODE_EXCLUSIVE {
			t.Errorf("mode at the server = %v", got)
		}
		_, _ = inner.Release(t.Context()), h.Release(t.Context())
		if f.held() != 0 {
			t.Error("a re-entry was not released")
		}
	})
}

// The race with a rollback is detected even if the hold's last handle is released meanwhile.
func TestReleaseDuringRollback(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		other := must[*Handle](t)(c.Lock("b").Acquire(t.Context()))
		h := must[*Handle](t)(c.Lock("a").Shared().Acquire(t.Context(), WithOwner(other.Owner())))
		rollback := f.count("Execute") + 3 // after the upgrade and its cancel
		f.inject(func(call fakeCall) fault {
			if call.method == "Execute" && call.n == rollback {
				return fault{requestDelay: 2 * time.Second}
			}
			return fault{responseDelay: time.Second}
		})
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		wantErr(t, h.Upgrade(ctx), context.DeadlineExceeded)
		time.Sleep(time.Second)
		go func() { _ = h.Release(t.Context()) }()
		inner := must[*Handle](t)(c.Lock("a").Acquire(t.Context(), WithOwner(other.Owner())))
		time.Sleep(10 * time.Second)
		if got := f.mode(inner.GrantID()); got != v1.Mode_MODE_EXCLUSIVE {
			t.Errorf("mode at the server = %v", got)
		}
	})
}

func TestReenteredUpgradeIsNotRolledBack(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Shared().Acquire(t.Context()))
		upgrade := f.count("Execute") + 1
		f.inject(func(call fakeCall) fault {
			if call.method == "Execute" && call.n == upgrade {
				return fault{responseDelay: 5 * time.Second}
			}
			return fault{}
		})
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		errs := make(chan error)
		go func() { errs <- h.Upgrade(ctx) }()
		time.Sleep(time.Second)
		inner := must[*Handle](t)(c.Lock("a").Acquire(t.Context(), WithOwner(h.Owner())))
		wantErr(t, <-errs, context.DeadlineExceeded)
		time.Sleep(20 * time.Second)
		if got := f.mode(inner.GrantID()); got != v1.Mode_MODE_EXCLUSIVE {
			t.Errorf("mode at the server = %v", got)
		}
	})
}

func TestConversionDirection(t *testing.T) {
	for _, c := range []struct {
		from, to             Mode
		downgrades, upgrades bool
	}{
		{Exclusive, Shared, true, false},
		{Shared, Exclusive, false, true},
		{Shared, Shared, false, false},
		{Shared, IntentionExclusive, true, true},
	} {
		o := convertOp(&hold{}, "a", c.to, false, acquireConfig{}, 0)
		o.oldMode = c.from
		if o.downgrades() != c.downgrades || o.upgrades() != c.upgrades {
			t.Errorf("%s to %s: downgrades = %v, upgrades = %v", c.from, c.to, o.downgrades(), o.upgrades())
		}
	}
}

// A second beginDowngradeLocked must not replace the downgrade that callers are waiting for.
func TestBeginDowngradeIsIdempotent(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		s := h.hold.s
		s.lock()
		defer s.unlock()
		s.beginDowngradeLocked(h.hold.id)
		waitedFor := s.downgrades[h.hold.id]
		s.beginDowngradeLocked(h.hold.id)
		undo := convertOp(h.hold, "a", Shared, false, acquireConfig{}, 0)
		s.endDowngradeLocked(undo)
		if !isClosed(waitedFor.done) {
			t.Error("the first downgrade never completed")
		}
	})
}
