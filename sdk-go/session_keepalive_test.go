package holdfast

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
)

// HF-11.1: renewals occur every third of the TTL, with 10% jitter.
func TestSessionIsRenewed(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		time.Sleep(10 * time.Minute)
		if h.Check() != nil || isClosed(h.AtRisk()) {
			t.Fatal(h.Check())
		}
		if n := f.Count("RenewSession"); n < 54 || n > 67 {
			t.Fatalf("%d renewals in 10 minutes at a TTL of 30s", n)
		}
		if n := f.DedupEntries(); n > 0 {
			t.Errorf("%d results were not acknowledged", n)
		}
	})
}

// HF-11.3: the handle becomes at risk, and is then permanently lost before the server expires the
// session.
func TestLossWhenRenewalsFail(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context(), WithLockDelay(time.Second)))
		waiting := acquireAsync(c, "a")
		work, stop := h.Bind(t.Context())
		defer stop()
		synctest.Wait()
		start := time.Now()
		f.SetDown("n1", true)
		<-h.AtRisk()
		if d := time.Since(start); d != 15*time.Second {
			t.Errorf("at risk after %v", d)
		}
		if h.Check() != nil {
			t.Errorf("Check failed while only at risk: %v", h.Check())
		}
		<-h.Lost()
		usable := 30*time.Second*99/100 - minMargin
		if d := time.Since(start); d > usable || d < usable-time.Second {
			t.Errorf("lost after %v, usable for %v", d, usable)
		}
		var lost *LostError
		if err := h.Check(); !errors.As(err, &lost) || lost.Reason != LostExpired || lost.Name != "a" {
			t.Errorf("check: %v", err)
		}
		<-work.Done()
		wantErr(t, context.Cause(work), ErrLost)
		wantErr(t, context.Cause(h.Context()), ErrLost)
		wantErr(t, (<-waiting).err, ErrSessionExpired)
		_, err := c.Lock("b").Acquire(h.Context())
		wantErr(t, err, ErrLost)

		f.SetDown("n1", false)
		time.Sleep(5 * time.Second)
		f.Mu.Lock()
		closed := f.Closed
		f.Mu.Unlock()
		if len(closed) == 0 || !closed[0].GetAbandon() {
			t.Errorf("the session was not abandoned: %v", closed)
		}
		if h.Check() == nil {
			t.Error("the lost handle became valid again")
		}
		again := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		if again.SessionID() == h.SessionID() {
			t.Error("the lost session was reused")
		}
	})
}

// HF-11.2
func TestCheckDetectsExpiryBeforeTimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		clk := &jumpClock{Clock: f.Clock()}
		c := f.client(nil, withClock(clk))
		defer f.stop(c)
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		clk.ahead = time.Minute // simulates a suspend: no timer has fired yet
		wantErr(t, h.Check(), ErrLost)
		if h.Remaining() != 0 || !isClosed(h.Lost()) {
			t.Fatal("Remaining or Lost does not reflect the loss")
		}
	})
}

type jumpClock struct {
	clock.Clock
	ahead time.Duration
}

func (c *jumpClock) Now() time.Duration { return c.Clock.Now() + c.ahead }

func TestShortTTLIsRenewedInTime(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		time.Sleep(time.Minute)
		if h.Check() != nil {
			t.Fatal(h.Check())
		}
	}, WithTTL(time.Second))
}

// suspendClock simulates a system suspend: it can advance while timers do not.
type suspendClock struct {
	clock.Clock

	slept *atomic.Int64
}

func (c suspendClock) Now() time.Duration { return c.Clock.Now() + time.Duration(c.slept.Load()) }

// HF-11.1: after a suspend, the renewal timer alone would fire too late.
func TestRenewalAfterASuspend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		clk := suspendClock{f.Clock(), new(atomic.Int64)}
		c := f.client(nil, withClock(clk))
		defer f.stop(c)
		must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		synctest.Wait()
		clk.slept.Store(int64(22 * time.Second))
		time.Sleep(2 * time.Second)
		if f.Count("RenewSession") != 1 {
			t.Errorf("%d renewals", f.Count("RenewSession"))
		}
	})
}

// HF-11.1
func TestHangingBatchDoesNotBlockRenewals(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			return fakecluster.Fault{Hang: call.Method == "Execute"}
		})
		acquireAsync(c, "b")
		time.Sleep(2 * time.Minute)
		if h.Check() != nil || isClosed(h.AtRisk()) {
			t.Fatal(h.Check())
		}
		f.Inject(nil)
	})
}
