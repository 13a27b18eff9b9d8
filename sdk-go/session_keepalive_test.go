package holdfast

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// HF-11.1: renewals occur every third of the TTL, with 10% jitter.
func TestSessionIsRenewed(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		time.Sleep(10 * time.Minute)
		if h.Check() != nil || isClosed(h.AtRisk()) {
			t.Fatal(h.Check())
		}
		if n := f.count("RenewSession"); n < 54 || n > 67 {
			t.Fatalf("%d renewals in 10 minutes at a TTL of 30s", n)
		}
		if n := f.dedupEntries(); n > 0 {
			t.Errorf("%d results were not acknowledged", n)
		}
	})
}

func TestBusySessionSendsNoRenewals(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		for range 100 {
			h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
			time.Sleep(3 * time.Second)
			_ = h.Release(t.Context())
		}
		if n := f.count("RenewSession"); n > 0 {
			t.Fatalf("%d renewals", n)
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
		f.setDown("n1", true)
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

		f.setDown("n1", false)
		time.Sleep(5 * time.Second)
		f.mu.Lock()
		closed := f.closed
		f.mu.Unlock()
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

func TestRenewalClearsRisk(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.setDown("n1", true)
		<-h.AtRisk()
		f.setDown("n1", false)
		time.Sleep(5 * time.Second)
		if isClosed(h.AtRisk()) || h.Check() != nil {
			t.Fatal("still at risk", h.Check())
		}
	})
}

// HF-11.2
func TestCheckDetectsExpiryBeforeTimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		clk := &jumpClock{fakeClock: fakeClock{f.start}}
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
	fakeClock
	ahead time.Duration
}

func (c *jumpClock) Now() time.Duration { return c.fakeClock.Now() + c.ahead }

// HF-2.9
func TestDeadlineIsAnchoredAtSendTime(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.inject(func(call fakeCall) fault {
			if call.method == "OpenSession" {
				return fault{requestDelay: time.Second, responseDelay: time.Second}
			}
			return fault{hang: call.method == "RenewSession" || call.method == "Events"}
		})
		start := time.Now()
		s, err := c.session(t.Context(), 0)
		if err != nil {
			t.Fatal(err)
		}
		<-s.ctx.Done()
		// 99% of the TTL from the send time, minus twice the round trip of 2s.
		want := 30*time.Second*99/100 - 2*2*time.Second
		if d := time.Since(start); d > want || d < want-time.Second {
			t.Fatalf("lost after %v, want %v", d, want)
		}
	})
}

func TestAnchors(t *testing.T) {
	s := &session{c: &Client{}, clock: fakeClock{}}
	at := func(sent, took time.Duration, ms int64) {
		s.anchorLocked(transport.Timing{Sent: sent, RTT: took}, &v1.Stamp{TimeMs: ms}, &v1.Deadlines{})
	}
	at(10*time.Second, 0, 5_000)
	if got := s.validUntilLocked(35_000); got != 10*time.Second+29_700*time.Millisecond-minMargin {
		t.Fatal(got)
	}
	at(11*time.Second, 0, 6_500) // cluster time ran fast, so the older anchor is larger
	if got := s.validUntilLocked(35_000); got != 10*time.Second+29_700*time.Millisecond-minMargin {
		t.Fatal(got)
	}
	at(21*time.Second, 0, 15_000) // cluster time ran slow, so the newer anchor is larger
	if got := s.validUntilLocked(35_000); got != 21*time.Second+19_800*time.Millisecond-minMargin {
		t.Fatal(got)
	}
	s.anchorLocked(transport.Timing{Sent: time.Hour}, nil, &v1.Deadlines{SessionMs: 99_000}) // a batch with only errors
	if got := s.validUntilLocked(35_000); got != 21*time.Second+19_800*time.Millisecond-minMargin {
		t.Fatal("a response without a stamp changed the anchor", got)
	}
}

func TestSafetyMargin(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.setDown("n1", true)
		start := time.Now()
		<-h.Lost()
		if d := time.Since(start); d > 20*time.Second {
			t.Fatalf("lost after %v", d)
		}
		f.setDown("n1", false)
	}, WithSafetyMargin(10*time.Second))
}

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
	fakeClock

	slept *atomic.Int64
}

func (c suspendClock) Now() time.Duration { return c.fakeClock.Now() + time.Duration(c.slept.Load()) }

// HF-11.1: after a suspend, the renewal timer alone would fire too late.
func TestRenewalAfterASuspend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		clk := suspendClock{fakeClock{f.start}, new(atomic.Int64)}
		c := f.client(nil, withClock(clk))
		defer f.stop(c)
		must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		synctest.Wait()
		clk.slept.Store(int64(22 * time.Second))
		time.Sleep(2 * time.Second)
		if f.count("RenewSession") != 1 {
			t.Errorf("%d renewals", f.count("RenewSession"))
		}
	})
}

// HF-11.1
func TestHangingBatchDoesNotBlockRenewals(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.inject(func(call fakeCall) fault { return fault{hang: call.method == "Execute"} })
		acquireAsync(c, "b")
		time.Sleep(2 * time.Minute)
		if h.Check() != nil || isClosed(h.AtRisk()) {
			t.Fatal(h.Check())
		}
		f.inject(nil)
	})
}
