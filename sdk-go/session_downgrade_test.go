package holdfast

import (
	"context"
	"testing"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
)

// An upgrade must not be skipped because of a mode that is being rolled back.
func TestUpgradeDuringRollback(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Shared().Acquire(t.Context()))
		f.DelayBatches(2 * time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		wantErr(t, h.Upgrade(ctx), context.DeadlineExceeded)
		time.Sleep(1500 * time.Millisecond)
		if h.Claims()[0].Mode != Exclusive || f.Mode(h.GrantID()) != v1.Mode_MODE_SHARED {
			t.Fatal("setup: the rollback must be in flight")
		}
		if err := h.Upgrade(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		if got := f.Mode(h.GrantID()); got != v1.Mode_MODE_EXCLUSIVE {
			t.Errorf("mode at the server = %v", got)
		}
	})
}

// An acquire must not re-enter a grant on the strength of a mode that is being rolled back.
func TestAcquireDuringRollback(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Shared().Acquire(t.Context()))
		rollback := f.Count("Execute") + 3 // after the upgrade and its cancel
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			if call.Method == "Execute" && call.N == rollback {
				return fakecluster.Fault{RequestDelay: 2 * time.Second}
			}
			return fakecluster.Fault{ResponseDelay: time.Second}
		})
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		wantErr(t, h.Upgrade(ctx), context.DeadlineExceeded)
		time.Sleep(time.Second)
		if f.Count("Execute") != rollback || f.Mode(h.GrantID()) != v1.Mode_MODE_EXCLUSIVE {
			t.Fatal("setup: the rollback must be in flight")
		}
		inner := must[*Handle](t)(c.Lock("a").Acquire(t.Context(), WithOwner(h.Owner())))
		time.Sleep(10 * time.Second)
		if got := f.Mode(inner.GrantID()); got != v1.Mode_MODE_EXCLUSIVE {
			t.Errorf("mode at the server = %v", got)
		}
		_, _ = inner.Release(t.Context()), h.Release(t.Context())
		if f.Held() != 0 {
			t.Error("a re-entry was not released")
		}
	})
}

// The race with a rollback is detected even if the hold's last handle is released meanwhile.
func TestReleaseDuringRollback(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		other := must[*Handle](t)(c.Lock("b").Acquire(t.Context()))
		h := must[*Handle](t)(c.Lock("a").Shared().Acquire(t.Context(), WithOwner(other.Owner())))
		rollback := f.Count("Execute") + 3 // after the upgrade and its cancel
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			if call.Method == "Execute" && call.N == rollback {
				return fakecluster.Fault{RequestDelay: 2 * time.Second}
			}
			return fakecluster.Fault{ResponseDelay: time.Second}
		})
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		wantErr(t, h.Upgrade(ctx), context.DeadlineExceeded)
		time.Sleep(time.Second)
		go func() { _ = h.Release(t.Context()) }()
		inner := must[*Handle](t)(c.Lock("a").Acquire(t.Context(), WithOwner(other.Owner())))
		time.Sleep(10 * time.Second)
		if got := f.Mode(inner.GrantID()); got != v1.Mode_MODE_EXCLUSIVE {
			t.Errorf("mode at the server = %v", got)
		}
	})
}

func TestReenteredUpgradeIsNotRolledBack(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Shared().Acquire(t.Context()))
		upgrade := f.Count("Execute") + 1
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			if call.Method == "Execute" && call.N == upgrade {
				return fakecluster.Fault{ResponseDelay: 5 * time.Second}
			}
			return fakecluster.Fault{}
		})
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		errs := make(chan error)
		go func() { errs <- h.Upgrade(ctx) }()
		time.Sleep(time.Second)
		inner := must[*Handle](t)(c.Lock("a").Acquire(t.Context(), WithOwner(h.Owner())))
		wantErr(t, <-errs, context.DeadlineExceeded)
		time.Sleep(20 * time.Second)
		if got := f.Mode(inner.GrantID()); got != v1.Mode_MODE_EXCLUSIVE {
			t.Errorf("mode at the server = %v", got)
		}
	})
}
