package holdfast

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
)

// HF-11.9: release is attempted although the caller's context has ended.
func TestReleaseWithACancelledContext(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := h.Release(ctx); err != nil || f.Held() != 0 {
			t.Fatal(err, f.Held())
		}
		h = must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.SetDown("n1", true)
		start := time.Now()
		wantErr(t, h.Release(ctx), ErrUnavailable)
		if took := time.Since(start); took < session.ReleaseGrace || took > session.ReleaseGrace+time.Second {
			t.Fatalf("took %v", took)
		}
		f.SetDown("n1", false)
		time.Sleep(3 * time.Second)
		if f.Held() != 0 {
			t.Fatal("the release did not continue in the background")
		}
	})
}

// HF-2.5: a lease expires unless it is renewed, without affecting other locks.
func TestLeaseExpiresUnlessRenewed(t *testing.T) {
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

func TestRevokedLock(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		other := must[*Handle](t)(c.Lock("b").Acquire(h.Context()))
		synctest.Wait()
		f.Revoke(h.GrantID(), "maintenance")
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

// Release blocks for 5s from its start, and then continues in the background.
func TestReleaseGracePeriod(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			return fakecluster.Fault{Hang: call.Method == "Execute"}
		})
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		start := time.Now()
		if err := h.Release(ctx); !errors.Is(err, context.DeadlineExceeded) || reasonOf(err) != ErrOutcomeUnknown || time.Since(start) != session.ReleaseGrace {
			t.Fatalf("%v after %v", err, time.Since(start))
		}
		f.Inject(nil)
		time.Sleep(10 * time.Second)
		if f.Held() != 0 {
			t.Fatal("the grant was not released")
		}
	})
}

// HF-11.3
func TestReleasedHandleIgnoresLaterLoss(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		outer := must[*Handle](t)(c.Lock("a").Acquire(t.Context(), WithLease(time.Second)))
		early := must[*Handle](t)(c.Lock("a").Acquire(outer.Context(), WithOwner(outer.Owner())))
		late := must[*Handle](t)(c.Lock("a").Acquire(outer.Context(), WithOwner(outer.Owner())))
		stays := must[*Handle](t)(c.Lock("a").Acquire(outer.Context(), WithOwner(outer.Owner())))
		earlyLost := early.Lost()
		wantErr(t, early.Release(t.Context()), nil)
		wantErr(t, late.Release(t.Context()), nil)
		<-outer.Lost()
		wantErr(t, stays.Release(t.Context()), nil)
		if isClosed(earlyLost) || isClosed(late.Lost()) || !isClosed(stays.Lost()) {
			t.Error(isClosed(earlyLost), isClosed(late.Lost()), isClosed(stays.Lost()))
		}
	})
}

// HF-11.3
func TestLostReasons(t *testing.T) {
	for ended, want := range map[v1.EndReason]LostReason{
		v1.EndReason_END_REASON_REVOKED:          LostRevoked,
		v1.EndReason_END_REASON_DEADLOCK_VICTIM:  LostVictim,
		v1.EndReason_END_REASON_LEASE_EXPIRED:    LostExpired,
		v1.EndReason_END_REASON_MAX_HOLD_REACHED: LostExpired,
		v1.EndReason_END_REASON_RESTORED:         LostForked,
	} {
		t.Run(ended.String(), func(t *testing.T) {
			withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
				h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
				synctest.Wait()
				f.Mu.Lock()
				f.Advance()
				f.EndGrant(h.GrantID(), ended, "")
				f.Mu.Unlock()
				<-h.Lost()
				if h.LostReason() != want {
					t.Errorf("%v was reported as %q", ended, h.LostReason())
				}
			})
		})
	}
}
