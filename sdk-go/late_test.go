package holdfast

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// A late response must not put a released hold back into the deadline heap.
func TestRenewalAnsweredAfterTheRelease(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context(), WithLease(time.Minute)))
		slow := f.count("Execute") + 1
		f.inject(func(k fakeCall) fault {
			if k.method == "Execute" && k.n == slow {
				return fault{responseDelay: time.Second}
			}
			return fault{}
		})
		go func() { _ = h.Renew(t.Context()) }()
		synctest.Wait()
		if err := h.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		s := h.hold.s
		s.mu.Lock()
		defer s.mu.Unlock()
		if len(s.timed) != 0 {
			t.Error("the released hold is in the deadline heap")
		}
	})
}

// A release is retried even after non-retryable errors, such as a proxy's missing route.
func TestReleaseOutlivesAProxyThatRefuses(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.inject(func(k fakeCall) fault {
			if k.method == "Execute" {
				return fault{err: connect.NewError(connect.CodeNotFound, errors.New("no route"))}
			}
			return fault{}
		})
		time.AfterFunc(time.Minute, func() { f.inject(func(fakeCall) fault { return fault{} }) })
		wantErr(t, h.Release(t.Context()), context.DeadlineExceeded)
		time.Sleep(2 * time.Minute)
		if f.held() != 0 {
			t.Error("the lock is held for ever")
		}
	})
}

// The first attempt may have been granted, so a rejected retry must be followed by a cancel.
func TestRefusedAfterALostAnswer(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		_ = must[*Handle](t)(c.Lock("a").Acquire(t.Context())).Release(t.Context())
		first := f.count("Execute") + 1
		f.inject(func(k fakeCall) fault {
			switch {
			case k.method != "Execute":
				return fault{}
			case k.n == first:
				return fault{dropResponse: true}
			}
			return fault{err: connect.NewError(connect.CodePermissionDenied, errors.New("not this way"))}
		})
		time.AfterFunc(time.Minute, func() { f.inject(func(fakeCall) fault { return fault{} }) })
		_, err := c.Lock("a").Acquire(t.Context())
		wantErr(t, err, ErrPermissionDenied)
		if f.held() != 1 {
			t.Fatal("the test wants it to be granted")
		}
		time.Sleep(5 * time.Minute)
		if f.held() != 0 {
			t.Error("the lock is held for ever")
		}
	})
}

func TestRefusedWhileItWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		one, two := f.client(nil), f.client(nil)
		defer f.stop(one, two)
		a := must[*Handle](t)(one.Lock("a").Acquire(t.Context()))
		b := must[*Handle](t)(two.Lock("b").Acquire(t.Context()))
		rejected := make(chan error)
		go func() {
			_, err := two.Lock("a").Acquire(t.Context())
			rejected <- err
		}()
		time.Sleep(time.Second)
		f.inject(func(k fakeCall) fault {
			if k.method == "Execute" {
				return fault{err: connect.NewError(connect.CodePermissionDenied, errors.New("not this way"))}
			}
			return fault{}
		})
		time.AfterFunc(time.Minute, func() { f.inject(func(fakeCall) fault { return fault{} }) })
		s := b.hold.s
		s.pollWaits()
		wantErr(t, <-rejected, ErrPermissionDenied)
		time.Sleep(5 * time.Minute)
		_ = a.Release(t.Context())
		time.Sleep(time.Minute)
		if f.held() != 1 {
			t.Errorf("%d grants, want 1", f.held())
		}
	})
}

// A resent wait can be in two batches. Its op must not be reused until both have returned.
func TestAcquireThatIsInTwoBatches(t *testing.T) {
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
		f.inject(func(k fakeCall) fault {
			if k.method == "Execute" && k.n == slow {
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

// HF-2.6: while cluster time is stalled, a lease can expire locally but not at the server.
// Acquiring it again re-enters the old grant, so the lost handle's share of it must be released
// too.
func TestLeaseThatRanOutHereIsAcquiredAgain(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		other := must[*Handle](t)(c.Lock("b").Acquire(t.Context()))
		first := must[*Handle](t)(c.Lock("a").Acquire(t.Context(), WithOwner(other.Owner()), WithLease(time.Hour)))
		s := first.hold.s
		s.lock()
		first.hold.markLostLocked(LostExpired, "expired locally")
		s.unlock()
		again := must[*Handle](t)(c.Lock("a").Acquire(t.Context(), WithOwner(other.Owner()), WithLease(time.Hour)))
		if again.GrantID() != first.GrantID() {
			t.Fatal("setup: the acquire must re-enter the grant")
		}
		time.Sleep(time.Second)
		if f.held() != 2 || again.Check() != nil {
			t.Fatal("the re-entered grant was released", f.held(), again.Check())
		}
		if err := again.Release(t.Context()); err != nil || f.held() != 1 {
			t.Fatalf("%d are held after the release: %v", f.held(), err)
		}
	})
}

func TestLeaseThatRanOutHereIsAcquiredInVain(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		other := must[*Handle](t)(c.Lock("b").Acquire(t.Context()))
		first := must[*Handle](t)(c.Lock("a").Acquire(t.Context(), WithOwner(other.Owner()), WithLease(time.Hour)))
		s := first.hold.s
		s.lock()
		first.hold.markLostLocked(LostExpired, "expired locally")
		s.unlock()
		f.delayBatches(2 * time.Second)
		ctx, cancel := context.WithTimeout(other.Context(), time.Second)
		defer cancel()
		_, err := c.Lock("a").Acquire(ctx, WithOwner(other.Owner()), WithLease(time.Hour))
		wantErr(t, err, context.DeadlineExceeded)
		time.Sleep(10 * time.Second)
		if f.held() != 1 {
			t.Errorf("%d are held", f.held())
		}
	})
}

// The responses of concurrent batches can arrive out of order.
func TestOlderAnswerTellsNoClaims(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		s := h.hold.s
		update := func(mode v1.Mode, index uint64) {
			s.lock()
			defer s.unlock()
			h.hold.updateLocked(&v1.Grant{Claims: []*v1.Claim{{Name: "a", Mode: mode}}}, &v1.Stamp{Index: index})
		}
		update(v1.Mode_MODE_SHARED, 1000)
		update(v1.Mode_MODE_EXCLUSIVE, 999)
		if h.Claims()[0].Mode != Shared {
			t.Error("the older response overwrote the mode")
		}
	})
}

// An upgrade must not be skipped because of a mode that is being rolled back.
func TestUpgradeWhileOneIsUndone(t *testing.T) {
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
			t.Errorf("the service has it as %v", got)
		}
	})
}

// An acquire must not re-enter a grant on the strength of a mode that is being rolled back.
func TestAcquireWhileAnUpgradeIsUndone(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Shared().Acquire(t.Context()))
		rollback := f.count("Execute") + 3 // after the upgrade and its cancel
		f.inject(func(k fakeCall) fault {
			if k.method == "Execute" && k.n == rollback {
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
			t.Errorf("the service has it as %v", got)
		}
		_, _ = inner.Release(t.Context()), h.Release(t.Context())
		if f.held() != 0 {
			t.Error("a re-entry was not released")
		}
	})
}

// The race with a rollback is detected even if the hold's last handle is released meanwhile.
func TestReleaseWhileAnUpgradeIsUndone(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		other := must[*Handle](t)(c.Lock("b").Acquire(t.Context()))
		h := must[*Handle](t)(c.Lock("a").Shared().Acquire(t.Context(), WithOwner(other.Owner())))
		rollback := f.count("Execute") + 3 // after the upgrade and its cancel
		f.inject(func(k fakeCall) fault {
			if k.method == "Execute" && k.n == rollback {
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
			t.Errorf("the service has it as %v", got)
		}
	})
}

func TestUpgradeThatSomebodyReliesOnIsKept(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Shared().Acquire(t.Context()))
		upgrade := f.count("Execute") + 1
		f.inject(func(k fakeCall) fault {
			if k.method == "Execute" && k.n == upgrade {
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
			t.Errorf("the service has it as %v", got)
		}
	})
}

// A client finds its own scope in a context even if another client's scope is nested in it.
func TestScopesOfTwoClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		one, two := f.client(nil), f.client(nil)
		defer f.stop(one, two)
		a := must[*Handle](t)(one.Lock("a").Acquire(t.Context()))
		b := must[*Handle](t)(two.Lock("b").Acquire(a.Context()))
		again := must[*Handle](t)(one.Lock("a").Acquire(b.Context(), WithWaitLimit(time.Second)))
		if again.GrantID() != a.GrantID() {
			t.Error("another owner")
		}
	})
}

// Bind must not modify the scope chain of the handle's own context.
func TestBindWithinItsOwnContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		one, two := f.client(nil), f.client(nil)
		defer f.stop(one, two)
		b := must[*Handle](t)(two.Lock("b").Acquire(t.Context()))
		a := must[*Handle](t)(one.Lock("a").Acquire(b.Context()))
		for _, ctx := range []context.Context{a.Context(), t.Context()} {
			bound, cancel := a.Bind(ctx)
			defer cancel()
			_ = must[*Handle](t)(two.Lock("c").Acquire(bound)).Release(t.Context())
			again := must[*Handle](t)(two.Lock("b").Acquire(a.Context(), WithWaitLimit(time.Second)))
			if again.GrantID() != b.GrantID() {
				t.Error("another owner")
			}
		}
	})
}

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
func TestDowngradeBesideAnUpgradeThatWaits(t *testing.T) {
	duringQueuedConversion(t, Exclusive, func(_ *Client, h *Handle) {
		ctx, cancel := context.WithTimeout(h.Context(), time.Second)
		defer cancel()
		if err := h.Downgrade(ctx); err != nil {
			t.Error(err)
		}
	})
}

func TestWhatAConversionTakes(t *testing.T) {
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
func TestLoweringThatIsUndone(t *testing.T) {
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

// A queued conversion has not weakened the grant yet, so the old mode can be re-entered.
func TestAcquireWhileAConversionWaits(t *testing.T) {
	duringQueuedConversion(t, IntentionExclusive, func(c *Client, h *Handle) {
		if _, ok, err := c.Lock("a").Shared().TryAcquire(h.Context()); !ok || err != nil {
			t.Errorf("re-entry failed: %v", err)
		}
	})
}

func TestDoubtOutlivesAProxyThatRefuses(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.inject(func(k fakeCall) fault {
			if k.method == "Execute" {
				return fault{err: connect.NewError(connect.CodePermissionDenied, errors.New("not this way"))}
			}
			return fault{}
		})
		f.mu.Lock()
		delete(f.grants, h.GrantID()) // without an event
		f.mu.Unlock()
		s := h.hold.s
		s.lock()
		s.verifyHoldLocked(h.hold)
		s.flushLocked()
		s.unlock()
		time.Sleep(10 * time.Second)
		f.inject(func(fakeCall) fault { return fault{} })
		time.Sleep(time.Minute)
		if h.Check() == nil {
			t.Error("the handle is still valid although its grant has ended")
		}
	})
}
