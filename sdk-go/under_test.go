package holdfast

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
)

func detach(t *testing.T, c *Client, ttl time.Duration) GrantRef {
	t.Helper()
	return must[*Detached](t)(c.AcquireDetached(t.Context(), c.Lock("deploy"), WithDetachedTTL(ttl))).Ref()
}

func wantLoss(t *testing.T, err error, reason LostReason) {
	t.Helper()
	if lost := asLoss(err); lost == nil || lost.Reason != reason {
		t.Fatalf("got %v, want a loss with the reason %s", err, reason)
	}
}

// HF-11.47
func TestUnderRenewsUntilFunctionReturns(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var borrowed *BorrowedGrant
		wantErr(t, c.Under(ctx, detach(t, c, 3*time.Second), func(_ context.Context, g *BorrowedGrant) error {
			borrowed = g
			cancel() // the function may need time to stop
			time.Sleep(time.Minute)
			return g.Check()
		}), nil)
		renewals := f.Count("Renew")
		if renewals < 60 || renewals > 66 || f.Held() != 1 {
			t.Errorf("%d renewals and %d grants, want about one a second and 1", renewals, f.Held())
		}
		time.Sleep(time.Minute)
		if n := f.Count("Renew"); n != renewals {
			t.Errorf("%d renewals after Under returned", n-renewals)
		}
		wantErr(t, borrowed.Check(), ErrReleased)
	})
}

// HF-11.2
func TestUnderLosesGrantBeforeServerExpiresIt(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		const ttl = 3 * time.Second
		err := c.Under(t.Context(), detach(t, c, ttl), func(ctx context.Context, g *BorrowedGrant) error {
			start := time.Now()
			f.Inject(func(fakecluster.Call) fakecluster.Fault { return fakecluster.Fault{Hang: true} })
			<-g.Lost()
			if took, want := time.Since(start), ttl*99/100-minMargin; took != want {
				t.Errorf("lost after %v, want %v", took, want)
			}
			<-ctx.Done()
			wantLoss(t, context.Cause(ctx), LostExpired)
			f.Inject(nil)
			return nil
		})
		wantLoss(t, err, LostExpired)
	})
}

func TestUnderOutlastsShortOutages(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		var down atomic.Bool
		f.Inject(func(fakecluster.Call) fakecluster.Fault { return fakecluster.Fault{Hang: down.Load()} })
		wantErr(t, c.Under(t.Context(), detach(t, c, time.Minute), func(_ context.Context, g *BorrowedGrant) error {
			down.Store(true)
			time.Sleep(30 * time.Second)
			down.Store(false)
			time.Sleep(time.Minute)
			down.Store(true) // the last renewal fails, but the deadline has not passed
			return g.Check()
		}), nil)
	})
}

func TestUnderNoticesRevocationDespiteLongTTL(t *testing.T) {
	for name, work := range map[string]time.Duration{"while the function runs": maxBorrowedRenewal + time.Second, "at the end": 0} {
		t.Run(name, func(t *testing.T) {
			withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
				ref := detach(t, c, time.Hour)
				wantLoss(t, c.Under(t.Context(), ref, func(ctx context.Context, _ *BorrowedGrant) error {
					f.Revoke(ref.GrantID, "test")
					time.Sleep(work)
					if cancelled := ctx.Err() != nil; cancelled != (work > 0) {
						t.Errorf("cancelled = %v after %v", cancelled, work)
					}
					return nil
				}), LostRevoked)
			})
		})
	}
}

func TestUnderLosesGrantWhenClientCloses(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, _ *fakeCluster, c *Client) {
		wantLoss(t, c.Under(t.Context(), detach(t, c, time.Hour), func(ctx context.Context, _ *BorrowedGrant) error {
			wantErr(t, c.Close(ctx), nil)
			<-ctx.Done()
			return nil
		}), LostClosed)
	})
}

// HF-11.2, HF-11.48
func TestLossOfBorrowedGrantReachesInnerHandles(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		ref := detach(t, c, 3*time.Second)
		wantErr(t, c.Under(t.Context(), ref, func(ctx context.Context, g *BorrowedGrant) error {
			heir := must[*Handle](t)(c.ReentrantLock("deploy").Acquire(ctx))
			enclosed := must[*Handle](t)(c.Lock("other").Acquire(ctx))
			if heir.Token() != g.Token() || heir.Remaining() > 3*time.Second {
				t.Errorf("%v is valid for %v, want the token and deadline of %v", heir, heir.Remaining(), g)
			}
			f.Revoke(ref.GrantID, "test")
			<-heir.Lost()
			<-enclosed.Context().Done()
			wantLoss(t, heir.Check(), LostRevoked)
			wantErr(t, enclosed.Check(), nil)
			_, err := c.ReentrantLock("deploy").Acquire(context.WithoutCancel(ctx))
			wantLoss(t, err, LostRevoked)
			return nil
		}), ErrLost)
		synctest.Wait()
		if f.Held() != 1 {
			t.Errorf("%d grants remain, want only the enclosed one", f.Held())
		}
	})
}
