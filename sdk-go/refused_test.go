package holdfast

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// rateLimited returns a RATE_LIMITED fault with a retry delay of one second.
func rateLimited() fault {
	return fault{err: wireError(connect.CodeResourceExhausted, &v1.Error{Message: "too many",
		Reason: v1.ErrorReason_ERROR_REASON_RATE_LIMITED, RetryAfter: durationpb.New(time.Second)})}
}

// HF-11.6: after ten failed streams, a stale wait fails and its grant is released as an orphan.
func TestForgottenWaitWhileStreamsAreRefused(t *testing.T) {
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
				f.inject(func(k fakeCall) fault {
					if k.method == "Events" {
						return rateLimited()
					}
					return fault{}
				})
				f.breakStreams()
				synctest.Wait()
				_ = h.Release(t.Context())
				f.evictDedupEntries()
				if calls := f.count("Execute"); cancelled {
					cancel()
					wantErr(t, <-got, context.Canceled)
				} else {
					wantErr(t, <-got, ErrStaleRequest)
					if repeats := f.count("Execute") - calls; repeats != 10 {
						t.Errorf("the wait was resent %d times, want 10", repeats)
					}
				}
				if f.held() != 1 {
					t.Fatal("the test wants it to be granted")
				}
				time.Sleep(time.Minute)
				if f.held() != 0 {
					t.Error("the lock is held for ever")
				}
			})
		})
	}
}

// HF-11.7
func TestRateLimitIsWhyNoSessionWasOpened(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.inject(func(fakeCall) fault { return rateLimited() })
		_, err := c.Lock("a").Acquire(t.Context())
		wantErr(t, err, ErrUnavailable)
		wantErr(t, err, ErrRateLimited)
		if f.dialCount("n1") > 1 && f.dialCount("n2") > 1 { // one each is the probe of HF-11.13
			t.Error("the client failed over because of a rate limit")
		}
	}, Endpoints("http://n2"))
}

// Waits must be polled after the backoff. An earlier response would route the next stream back to
// the leader.
func TestEventsLeaveALeaderThatRefusesThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		f.leader = "http://n1"
		c := f.client([]string{"n2", "n1"}) // n1 is asked first
		defer f.stop(c)
		_ = must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		acquireAsync(c, "a")
		hosts := recordStreamHosts(f, func(k fakeCall) fault {
			if k.method == "Events" && k.host == "n1" {
				return rateLimited()
			}
			return fault{requestDelay: 100 * time.Millisecond}
		})
		f.endStream <- struct{}{} // unlike breakStreams, this does not mark n1 as failed
		time.Sleep(5 * time.Second)
		if got := hosts(); !slices.Equal(got, []string{"n1", "n2"}) {
			t.Errorf("events were asked of %v", got)
		}
	})
}
