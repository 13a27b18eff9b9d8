package holdfast

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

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
			t.Fatalf("%d renewals in 10 minutes at a ttl of 30 s", n)
		}
		if n := f.dedupEntries(); n > 0 {
			t.Errorf("%d results were not acknowledged", n)
		}
	})
}

func TestCommandsRenewToo(t *testing.T) {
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

func TestRiskPasses(t *testing.T) {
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
func TestCheckLooksAtTheClock(t *testing.T) {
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
func TestSlowAnswersAnchorAtTheirSending(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.inject(func(k fakeCall) fault {
			if k.method == "OpenSession" {
				return fault{requestDelay: time.Second, responseDelay: time.Second}
			}
			return fault{hang: k.method == "RenewSession" || k.method == "Events"}
		})
		start := time.Now()
		s, err := c.session(t.Context())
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

// HF-2.5: a lease expires unless it is renewed, without affecting other locks.
func TestTimedLock(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		other := must[*Handle](t)(c.Lock("other").Acquire(t.Context()))
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context(), WithLease(4*time.Second)))
		for range 5 {
			time.Sleep(3 * time.Second)
			if err := h.Renew(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		start := time.Now()
		<-h.Lost()
		want := 4*time.Second*99/100 - minMargin
		if d := time.Since(start); d > want || d < want-10*time.Millisecond {
			t.Errorf("lost after %v, want %v", d, want)
		}
		if h.LostReason() != LostExpired || other.Check() != nil {
			t.Error(h.LostReason(), other.Check())
		}
		wantErr(t, h.Renew(t.Context()), ErrLost)
	})
}

// The client expires a grant slightly before the server does. An acquire in that gap must not
// inherit the old deadline.
func TestOwnerAcquiresAgainWhatHasJustRunOut(t *testing.T) {
	lease, maxHold, none := WithLease(4*time.Second), WithMaxHold(4*time.Second), WithPriority(0)
	for _, limits := range [][2]AcquireOption{{lease, none}, {lease, lease}, {maxHold, maxHold}} {
		withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
			other := must[*Handle](t)(c.Lock("other").Acquire(t.Context()))
			first := must[*Handle](t)(c.Lock("a").Acquire(t.Context(), WithOwner(other.Owner()), limits[0]))
			<-first.Lost()
			if f.held() != 2 {
				t.Fatal("setup: the server must still hold the grant")
			}
			again := must[*Handle](t)(c.Lock("a").Acquire(t.Context(), WithOwner(other.Owner()), limits[1]))
			time.Sleep(3 * time.Second)
			if err := again.Check(); err != nil {
				t.Fatal(err)
			}
			if err := again.Release(t.Context()); err != nil || f.held() != 1 {
				t.Fatalf("%d are held after the release: %v", f.held(), err)
			}
		})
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

func TestRevokedLock(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		other := must[*Handle](t)(c.Lock("b").Acquire(h.Context()))
		synctest.Wait()
		f.revoke(h.GrantID(), "maintenance")
		<-h.Lost()
		if h.LostReason() != LostRevoked {
			t.Fatal(h.LostReason())
		}
		var lost *LostError
		if !errors.As(h.Err(), &lost) || lost.Detail != "maintenance" {
			t.Fatal(h.Err())
		}
		<-other.Context().Done() // other is nested in h
		wantErr(t, context.Cause(other.Context()), ErrLost)
		if other.Check() != nil {
			t.Fatal("the nested lock was lost too")
		}
		if err := h.Release(t.Context()); err != nil {
			t.Fatalf("release of a lost lock: %v", err)
		}
	})
}

// HF-11.3: the conversion reports the loss before the LOST event arrives.
func TestConversionThatEndsWithItsGrantIsALoss(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Shared().Acquire(t.Context()))
		must[*Handle](t)(c.Lock("a").Shared().Acquire(t.Context()))
		upgraded := make(chan error, 1)
		go func() { upgraded <- h.Upgrade(t.Context()) }()
		synctest.Wait()
		f.endConversions("maintenance")
		var lost *LostError
		if err := <-upgraded; !errors.As(err, &lost) || lost.Reason != LostRevoked || lost.Detail != "maintenance" {
			t.Fatal(err)
		}
		f.revoke(h.GrantID(), "maintenance")
	})
}

// HF-6.2: a higher epoch means that a restore has ended all sessions.
func TestRestoredClusterIsAFork(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.mu.Lock()
		f.epoch = 2
		f.mu.Unlock()
		<-h.Lost()
		if h.LostReason() != LostForked {
			t.Fatal(h.LostReason())
		}
	})
}

func TestUnknownSessionIsAFork(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.inject(func(k fakeCall) fault {
			if k.method != "RenewSession" {
				return fault{}
			}
			return fault{err: wireError(connect.CodeNotFound, &v1.Error{
				Reason: v1.ErrorReason_ERROR_REASON_SESSION_NOT_FOUND})}
		})
		<-h.Lost()
		if h.LostReason() != LostForked {
			t.Fatal(h.LostReason())
		}
	})
}

func TestHandleOutlivesTheWait(t *testing.T) {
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

func TestEndlessWaitOutlivesTheServersLimit(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		got := acquireAsync(c, "a")
		synctest.Wait()
		f.endWaits(v1.Outcome_OUTCOME_WAIT_LIMIT_REACHED)
		synctest.Wait()
		_ = h.Release(t.Context())
		if r := <-got; r.err != nil {
			t.Fatal(r.err)
		}
	})
}

func TestEndlessConversionOutlivesTheServersLimit(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		a := must[*Handle](t)(c.Lock("a").Shared().Acquire(t.Context()))
		b := must[*Handle](t)(c.Lock("a").Shared().Acquire(t.Context()))
		done := make(chan error, 1)
		go func() { done <- a.Upgrade(t.Context()) }()
		synctest.Wait()
		f.endWaits(v1.Outcome_OUTCOME_WAIT_LIMIT_REACHED)
		synctest.Wait()
		_ = b.Release(t.Context())
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	})
}

func TestCallersWaitForOneSession(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.inject(func(k fakeCall) fault {
			if k.method == "OpenSession" {
				return fault{requestDelay: 2 * time.Second}
			}
			return fault{}
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := c.Lock("a").Acquire(ctx) // its timeout also cancels the OpenSession call
		wantErr(t, err, context.DeadlineExceeded)
		one, two := acquireAsync(c, "a"), acquireAsync(c, "b")
		a, b := <-one, <-two
		if a.err != nil || b.err != nil || a.h.SessionID() != b.h.SessionID() {
			t.Fatal(a.err, b.err)
		}
	})
}

func TestNoTTLMeansTheDefault(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		if h := must[*Handle](t)(c.Lock("a").Acquire(t.Context())); h.hold.s.ttl != defaultTTL {
			t.Fatal(h.hold.s.ttl)
		}
	}, WithTTL(0))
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
