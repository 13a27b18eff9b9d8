package holdfast

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// HF-7.2: request IDs stay within 512 of the oldest one without a response.
func TestWindow(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		_ = must[*Handle](t)(c.Lock("b").Acquire(t.Context())).Release(t.Context())
		stuck := f.count("Execute") + 1
		f.inject(func(k fakeCall) fault { return fault{hang: k.method == "Execute" && k.n == stuck} })
		var wg sync.WaitGroup
		for i := range 2000 {
			wg.Go(func() { _, _ = c.Lock(itemName(i)).Acquire(t.Context()) })
			if i == 0 {
				synctest.Wait() // the hanging batch contains only this operation
			}
		}
		time.Sleep(time.Second) // less than the attempt timeout
		s := c.current.s
		s.mu.Lock()
		oldest := s.awaitingResponse.first.id
		s.mu.Unlock()
		if maxID := f.maxRequestID(); maxID != oldest+requestIDWindow-1 {
			t.Errorf("highest ID = %d while %d had no response", maxID, oldest)
		}
		wg.Wait()
		f.checkWindow()
		if f.held() != 2000 {
			t.Errorf("%d held", f.held())
		}
	})
}

// The wait is granted before the stream starts, and its QUEUED response arrives after that.
func TestQueuedAnswerFromBeforeTheEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		one, two := f.client(nil), f.client(nil)
		defer f.stop(one, two)
		h := must[*Handle](t)(one.Lock("a").Acquire(t.Context()))
		synctest.Wait()
		slow := f.count("Execute") + 1
		f.inject(func(k fakeCall) fault {
			switch {
			case k.method == "Events":
				return fault{requestDelay: 500 * time.Millisecond}
			case k.method == "Execute" && k.n == slow:
				return fault{responseDelay: time.Second}
			}
			return fault{}
		})
		start := time.Now()
		got := acquireAsync(two, "a")
		time.Sleep(200 * time.Millisecond)
		f.releaseAtServer(h.GrantID())
		if r := <-got; r.err != nil {
			t.Fatal(r.err)
		}
		if took := time.Since(start); took != time.Second {
			t.Errorf("took %v", took)
		}
	})
}

func TestMutedStreamIsReplaced(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		synctest.Wait()
		f.mute(true)
		f.breakStreams()
		got := acquireAsync(c, "a")
		time.Sleep(time.Second)
		f.mute(false)
		f.releaseAtServer(h.GrantID())
		start := time.Now()
		if r := <-got; r.err != nil {
			t.Fatal(r.err)
		}
		if took := time.Since(start); took > transport.StreamIdleTimeout+transport.MaxBackoff {
			t.Errorf("took %v", took)
		}
	})
}

func TestAbandonedUpgradeIsLowered(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		a := must[*Handle](t)(c.Lock("a").Shared().Acquire(t.Context()))
		f.delayBatches(2 * time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		wantErr(t, a.Upgrade(ctx), context.DeadlineExceeded)
		if f.mode(a.GrantID()) != v1.Mode_MODE_EXCLUSIVE {
			t.Fatal("setup: the upgrade must precede the cancellation")
		}
		time.Sleep(10 * time.Second)
		if f.mode(a.GrantID()) != v1.Mode_MODE_SHARED || a.Claims()[0].Mode != Shared {
			t.Fatal(f.mode(a.GrantID()), a.Claims())
		}
	})
}

// The grant's mode is unknown while a conversion is in flight, so re-entry cannot be decided
// locally.
func TestReentryDuringAConversionAsksTheServer(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		outer := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		slow := f.count("Execute") + 1
		f.inject(func(k fakeCall) fault {
			if k.method == "Execute" && k.n == slow {
				return fault{responseDelay: time.Second}
			}
			return fault{}
		})
		done := make(chan error)
		go func() { done <- outer.Downgrade(t.Context()) }()
		time.Sleep(500 * time.Millisecond)
		inner := must[*Handle](t)(c.Lock("a").Acquire(outer.Context()))
		if inner.GrantID() == outer.GrantID() {
			t.Fatal("a shared grant was re-entered as an exclusive one")
		}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	})
}

// HF-11.1: only the holder renews a lease.
func TestNewEventsRenewNoLease(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		start := time.Now()
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context(), WithLease(4*time.Second)))
		plain := must[*Handle](t)(c.Lock("b").Acquire(t.Context()))
		time.Sleep(3 * time.Second)
		f.compact()
		f.breakStreams()
		<-h.Lost()
		if d := time.Since(start); d > 4*time.Second-minMargin {
			t.Errorf("lost after %v", d)
		}
		if f.count("Events") < 2 || f.count("GetLock") == 0 {
			t.Error("setup: the stream must restart before the lease expires")
		}
		for _, r := range f.renewals() {
			if r.GetGrantId() != plain.GrantID() {
				t.Errorf("grant %d was renewed", r.GetGrantId())
			}
		}
	})
}

func TestLeaseEndedWhileNobodyListened(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context(), WithLease(time.Hour)))
		kept := must[*Handle](t)(c.Lock("b").Acquire(t.Context(), WithLease(time.Hour)))
		synctest.Wait()
		f.compact()
		f.breakStreams()
		f.releaseAtServer(h.GrantID())
		f.inject(func(k fakeCall) fault {
			if k.method == "GetLock" && k.n < 3 {
				return fault{dropResponse: true}
			}
			return fault{}
		})
		start := time.Now()
		<-h.Lost()
		if d := time.Since(start); d > 5*time.Second || h.LostReason() != LostRevoked {
			t.Errorf("lost after %v: %s", d, h.LostReason())
		}
		synctest.Wait()
		if kept.Check() != nil {
			t.Error(kept.Check())
		}
	})
}

// The name that verifyLeases reads is dropped concurrently, while the grant stays held.
func TestDroppedNameIsNoLoss(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.All(c.Lock("a"), c.Lock("b")).Acquire(t.Context(), WithLease(time.Hour)))
		_ = must[*Handle](t)(c.Lock("c").Acquire(t.Context())).Release(t.Context())
		synctest.Wait()
		readCall := f.count("GetLock") + 1
		f.inject(func(k fakeCall) fault {
			switch {
			case k.method == "GetLock" && k.n == readCall:
				return fault{requestDelay: time.Second}
			case k.method == "Execute":
				return fault{responseDelay: 2 * time.Second}
			}
			return fault{}
		})
		f.compact()
		f.breakStreams()
		time.Sleep(500 * time.Millisecond)
		if err := h.Drop(t.Context(), "a"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		if f.count("GetLock") <= readCall {
			t.Error("setup: the read must race with the drop")
		}
		if h.Check() != nil || h.Name() != "b" || len(f.renewals()) > 0 {
			t.Fatal(h.Check(), h.Claims(), f.renewals())
		}
	})
}

// The server omits the claims when it replays the result for an ended grant.
func TestGrantThatEndedBeforeItsAnswerHasItsNames(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		_ = must[*Handle](t)(c.Lock("b").Acquire(t.Context())).Release(t.Context())
		lost := f.count("Execute") + 1
		f.inject(func(k fakeCall) fault {
			if k.method == "Execute" && k.n == lost {
				f.muted = true
				return fault{dropResponse: true}
			}
			return fault{requestDelay: time.Second}
		})
		f.breakStreams()
		got := acquireAsync(c, "a")
		synctest.Wait()
		f.mu.Lock()
		id := f.lastGrant
		f.mu.Unlock()
		f.releaseAtServer(id)
		r := <-got
		if r.err != nil {
			t.Fatal(r.err)
		}
		wantErr(t, r.h.Check(), ErrLost)
		if r.h.Name() != "a" {
			t.Fatal(r.h.Claims())
		}
	})
}
