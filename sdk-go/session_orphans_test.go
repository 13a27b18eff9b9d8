package holdfast

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// HF-11.6: after ten failed streams, a stale wait fails and its grant is released as an orphan.
func TestStaleWaitWhileStreamsAreRejected(t *testing.T) {
	for _, cancelled := range []bool{false, true} {
		t.Run(fmt.Sprint("cancelled=", cancelled), func(t *testing.T) {
			withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
				h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
				synctest.Wait()
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				got := make(chan error, 1)
				go func() {
					_, err := c.Lock("a").Acquire(ctx)
					got <- err
				}()
				synctest.Wait()
				f.Inject(func(call fakecluster.Call) fakecluster.Fault {
					if call.Method == "Events" {
						return fakecluster.RateLimited()
					}
					return fakecluster.Fault{}
				})
				f.BreakStreams()
				synctest.Wait()
				_ = h.Release(t.Context())
				f.EvictDedupEntries()
				if calls := f.Count("Execute"); cancelled {
					cancel()
					wantErr(t, <-got, context.Canceled)
				} else {
					wantErr(t, <-got, ErrStaleRequest)
					if repeats := f.Count("Execute") - calls; repeats != 10 {
						t.Errorf("the wait was resent %d times, want 10", repeats)
					}
				}
				if f.Held() != 1 {
					t.Fatal("setup: the server must have granted the lock")
				}
				time.Sleep(time.Minute)
				if f.Held() != 0 {
					t.Error("the grant was leaked")
				}
			})
		})
	}
}

// A stale upgrade frees the conversion permit and is not rolled back. Its event updates the claims.
func TestStaleUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		one, two := f.client(nil), f.client(nil)
		defer f.stop(one, two)
		other := must[*Handle](t)(two.Lock("a").Shared().Acquire(t.Context()))
		h := must[*Handle](t)(one.Lock("a").Shared().Acquire(t.Context()))
		synctest.Wait()
		f.Mute(true)
		f.BreakStreams()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		errs := make(chan error)
		go func() { errs <- h.Upgrade(ctx) }()
		synctest.Wait()
		_ = other.Release(t.Context())
		f.EvictDedupEntries()
		wantErr(t, <-errs, context.DeadlineExceeded)
		f.Mute(false)
		time.Sleep(2 * transport.StreamIdleTimeout)
		if h.Claims()[0].Mode != Exclusive {
			t.Error("the event did not update the claims")
		}
		if err := h.Downgrade(t.Context()); err != nil || f.Mode(h.GrantID()) != v1.Mode_MODE_SHARED {
			t.Error("downgrade failed:", err)
		}
	})
}
