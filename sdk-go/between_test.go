package holdfast

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
)

// HF-11.7: a proxy in front of one node may reject requests that the other nodes accept.
func TestRenewalsLeaveAnEndpointThatRefuses(t *testing.T) {
	for _, code := range []connect.Code{connect.CodeNotFound, connect.CodePermissionDenied, connect.CodeUnauthenticated} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeCluster(t)
			c := f.client([]string{"n1", "n2"})
			defer f.stop(c)
			var first string
			f.inject(func(k fakeCall) fault {
				first = k.host
				return fault{}
			})
			h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
			synctest.Wait()
			f.inject(func(k fakeCall) fault {
				f.leader = "http://" + first // every response names the rejecting endpoint as leader
				if k.host == first {
					return fault{err: connect.NewError(code, errors.New("not this way"))}
				}
				return fault{}
			})
			time.Sleep(defaultTTL / 2) // one renewal
			for i := range 2 {
				must[*Handle](t)(c.Lock(itemName(i)).Acquire(t.Context()))
			}
			time.Sleep(2 * defaultTTL)
			wantErr(t, h.Check(), nil)
			f.inject(nil)
		})
	}
}

// HF-11.7
func TestEventsLeaveAnEndpointThatRefuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		c := f.client([]string{"n1", "n2"})
		defer f.stop(c)
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		synctest.Wait()
		var first string
		f.inject(func(k fakeCall) fault {
			if first = cmp.Or(first, k.host); k.host == first {
				return fault{err: connect.NewError(connect.CodePermissionDenied, errors.New("not this way"))}
			}
			return fault{}
		})
		f.breakStreams()
		f.revoke(h.GrantID(), "")
		time.Sleep(2 * time.Second)
		wantErr(t, h.Err(), ErrLost)
	})
}

// A proxy could reject the request with a retryable error, and its retries would block the queue.
func TestAcquireThatNoNodeTakesIsNotSent(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		_, err := c.Lock("a").Acquire(t.Context(), WithMetadata(strings.Repeat("x", 1<<20)))
		wantErr(t, err, ErrInvalidArgument)
		if n := f.count("Execute"); n != 0 {
			t.Errorf("sent %d batches, want 0", n)
		}
	})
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

func TestNoLoggerIsNoLog(t *testing.T) {
	c := must[*Client](t)(New(t.Context(), Endpoints("n1"), WithTTL(time.Second), WithLogger(nil)))
	wantErr(t, c.Close(context.Background()), nil)
}
