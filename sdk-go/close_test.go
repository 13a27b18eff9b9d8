package holdfast

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func closeAsync(ctx context.Context, c *Client) <-chan error {
	done := make(chan error, 1)
	go func() { done <- c.Close(ctx) }()
	synctest.Wait()
	return done
}

func cancelledContext() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

// HF-11.9
func TestCloseWithReleaseLocks(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		waits := acquireAsync(c, "a")
		synctest.Wait()
		wantErr(t, c.Close(cancelledContext(), ReleaseLocks()), nil)
		if f.Held() != 0 || h.LostReason() != LostClosed || context.Cause(h.Context()) == nil {
			t.Fatal(f.Held(), h.LostReason())
		}
		wantErr(t, (<-waits).err, ErrClosed)
		_, err := c.Lock("a").Acquire(t.Context())
		wantErr(t, err, ErrClosed)
		wantErr(t, h.Release(t.Context()), nil)
	})
}

// HF-11.9: a deferred Close often has a context that a signal has cancelled.
func TestCloseWaitsForWork(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		unrelated, watch := acquireAsync(c, "a"), make(chan error, 1)
		go func() {
			for _, err := range c.WatchLocks(t.Context(), "") {
				if err != nil {
					watch <- err
				}
			}
		}()
		synctest.Wait()
		closed := closeAsync(cancelledContext(), c)
		wantErr(t, (<-unrelated).err, ErrClosed)
		wantErr(t, <-watch, ErrClosed)
		_, err := c.Lock("b").Acquire(h.Context(), InBackground())
		wantErr(t, err, ErrClosed)
		_, err = c.Lock("b").Acquire(t.Context(), WithOwner(c.NewOwner()))
		wantErr(t, err, ErrClosed)
		_, err = c.AcquireDetached(t.Context(), c.Lock("b"))
		wantErr(t, err, ErrClosed)

		time.Sleep(defaultCloseTimeout - time.Second) // several TTLs
		must[*LockInfo](t)(c.GetLock(t.Context(), "a"))
		handles := []*Handle{h, must[*Handle](t)(c.Lock("b").Acquire(h.Context())),
			must[*Handle](t)(c.Lock("c").Acquire(t.Context(), WithParent(h))),
			must[*Handle](t)(c.Lock("d").Acquire(t.Context(), WithOwner(h.Owner())))}
		for _, h := range handles {
			synctest.Wait()
			if len(closed) > 0 || h.Check() != nil || f.Waiting() != 0 {
				t.Fatalf("closed: %t; %v: %v; %d waiting", len(closed) > 0, h, h.Check(), f.Waiting())
			}
			wantErr(t, h.Release(t.Context()), nil)
		}
		synctest.Wait()
		if len(closed) == 0 || <-closed != nil || f.Count("CloseSession") != 1 {
			t.Error("the session was not closed after the last release")
		}
	}, WithTTL(3*time.Second))
}

// HF-11.9
func TestCloseLetsRemainingLocksExpire(t *testing.T) {
	for name, test := range map[string]struct {
		wait  time.Duration
		close func(*Client, *Handle) error
	}{
		"default timeout": {defaultCloseTimeout, func(c *Client, _ *Handle) error { return c.Close(context.Background()) }},
		"own block":       {0, func(c *Client, h *Handle) error { return c.Close(h.Context()) }},
		"deadline": {time.Minute, func(c *Client, _ *Handle) error {
			ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
			defer cancel()
			return c.Close(ctx)
		}},
	} {
		var logs logBuffer
		withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
			h := must[*Handle](t)(c.Lock("orders").Acquire(t.Context()))
			waiter := acquireAsync(c, "orders")
			synctest.Wait()
			start := time.Now()
			wantErr(t, test.close(c, h), nil)
			if waited := time.Since(start); waited != test.wait || h.LostReason() != LostClosed {
				t.Errorf("%s: waited for %v; the lock is lost as %q", name, waited, h.LostReason())
			}
			wantErr(t, (<-waiter).err, ErrClosed)
			wantErr(t, h.Release(t.Context()), nil)
			if f.Held() != 1 || f.Waiting() != 0 || f.Count("CloseSession") != 0 || len(logs.matching("locks=[orders]")) != 1 {
				t.Errorf("%s: %d held, %d waiting, calls %v, logs %q", name, f.Held(), f.Waiting(), f.Calls, logs.matching(""))
			}
		}, logs.option())
	}
}

// HF-11.9
func TestCloseEndsLeadershipAfterItsFunction(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		led := make(chan error, 1)
		go func() {
			led <- c.Election("boss").Lead(t.Context(), "me", func(ctx context.Context, h *Handle) error {
				<-ctx.Done()
				time.Sleep(time.Second)
				if h.Check() != nil || f.Held() != 1 {
					return errors.New("leadership ended while the function was running")
				}
				return context.Cause(ctx)
			})
		}()
		synctest.Wait()
		wantErr(t, c.Close(t.Context()), nil)
		wantErr(t, <-led, ErrClosed)
		if f.Held() != 0 {
			t.Error("the leader did not resign")
		}
	})
}
