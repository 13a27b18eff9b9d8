package holdfast

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// createOrphan leaves an orphaned grant on "a". It returns a handle on "b" with the same owner.
func createOrphan(t *testing.T, f *fakeCluster, c *Client, opts ...AcquireOption) *Handle {
	t.Helper()
	f.inject(func(call fakeCall) fault { return fault{hang: call.method == "Events"} })
	a := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
	b := must[*Handle](t)(c.Lock("b").Acquire(t.Context()))
	ctx, cancel := context.WithCancel(b.Context())
	defer cancel()
	errs := make(chan error)
	go func() {
		_, err := c.Lock("a", WithOwner(b.Owner())).Acquire(ctx, opts...)
		errs <- err
	}()
	synctest.Wait()
	_ = a.Release(t.Context())
	f.evictDedupEntries()
	cancel()
	wantErr(t, <-errs, context.Canceled)
	synctest.Wait()
	if f.held() != 2 {
		t.Fatal("setup: the server must have granted the lock")
	}
	return b
}

// HF-7.5, HF-11.6: the sweep survives a failed read, and stops once the orphan is released.
func TestOrphanIsReleased(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		b := createOrphan(t, f, c)
		f.inject(func(call fakeCall) fault {
			return fault{hang: call.method == "Events" || call.method == "GetLock" && call.n == 1}
		})
		time.Sleep(20 * orphanSweepInterval)
		if f.held() != 1 || b.Check() != nil {
			t.Fatalf("%d grants remain", f.held())
		}
		reads := f.count("GetLock")
		time.Sleep(20 * orphanSweepInterval)
		if more := f.count("GetLock") - reads; more > 0 {
			t.Errorf("%d reads after the orphan was released", more)
		}
	})
}

// The sweep must not release the grant while the re-entry is in flight or its handle is held.
func TestReenteredOrphanStaysHeld(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		b := createOrphan(t, f, c)
		next := f.count("Execute") + 1
		f.inject(func(call fakeCall) fault {
			if call.method == "Execute" && call.n == next {
				return fault{responseDelay: 5 * orphanSweepInterval / 2}
			}
			return fault{hang: call.method == "Events"}
		})
		a := must[*Handle](t)(c.Lock("a").Acquire(t.Context(), WithOwner(b.Owner())))
		time.Sleep(10 * orphanSweepInterval)
		if f.held() != 2 || a.Check() != nil {
			t.Fatal("the re-entered grant was released")
		}
		if err := a.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * orphanSweepInterval)
		if f.held() != 1 {
			t.Error("the grant was leaked")
		}
	})
}

// An acquire that re-enters an expiring orphan is retried. It must back off, because the sweep
// needs the owner to be idle.
func TestExpiringOrphanDoesNotLivelockAcquire(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		b := createOrphan(t, f, c, WithMaxHold(time.Hour))
		f.inject(func(call fakeCall) fault {
			return fault{hang: call.method == "Events", requestDelay: 7 * time.Millisecond}
		})
		ctx, cancel := context.WithTimeout(b.Context(), 30*orphanSweepInterval)
		defer cancel()
		calls := f.count("Execute")
		_, err := c.Lock("a").Acquire(ctx, WithOwner(b.Owner()))
		calls = f.count("Execute") - calls
		if err != nil || calls > 100 {
			t.Errorf("after %d calls: %v", calls, err)
		}
	})
}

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
				f.inject(func(call fakeCall) fault {
					if call.method == "Events" {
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
					t.Fatal("setup: the server must have granted the lock")
				}
				time.Sleep(time.Minute)
				if f.held() != 0 {
					t.Error("the grant was leaked")
				}
			})
		})
	}
}

// An abandoned stale request must not block acknowledgements. If an event later reports its grant,
// the session sends exactly one release, because the owner may have re-entered the grant.
func TestLateGrantOfStaleRequestIsReleased(t *testing.T) {
	for _, entered := range []bool{false, true} {
		withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
			h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
			other := must[*Handle](t)(c.Lock("b").Acquire(t.Context()))
			synctest.Wait()
			f.mute(true)
			f.breakStreams()
			ctx, cancel := context.WithTimeout(other.Context(), time.Second)
			defer cancel()
			errs := make(chan error)
			go func() {
				_, err := c.Lock("a").Acquire(ctx, WithOwner(other.Owner()))
				errs <- err
			}()
			synctest.Wait()
			_ = h.Release(t.Context())
			f.evictDedupEntries()
			wantErr(t, <-errs, context.DeadlineExceeded)
			synctest.Wait()
			s := h.hold.s
			s.lock()
			if s.unfinished.len != 0 || len(s.waits) != 0 || s.ackedLocked() != s.lastID {
				t.Errorf("%d operations are unfinished", s.unfinished.len)
			}
			s.unlock()
			if f.held() != 2 {
				t.Fatal("setup: the server must have granted the lock")
			}
			if entered {
				h = must[*Handle](t)(c.Lock("a").Acquire(t.Context(), WithOwner(other.Owner())))
			}
			f.mute(false)
			time.Sleep(2 * transport.StreamIdleTimeout)
			if entered && (f.held() != 2 || h.Check() != nil) {
				t.Error("the re-entered grant was released")
			}
			_ = h.Release(t.Context())
			if f.held() != 1 {
				t.Error("the grant was leaked")
			}
		})
	}
}

// A stale wait succeeds if the stream resumes. Otherwise it fails, and a late grant is released.
func TestStaleWait(t *testing.T) {
	const resumed, hanging, restarted = "stream resumes", "stream hangs", "stream restarts"
	for _, events := range []string{resumed, hanging, restarted} {
		t.Run(events, func(t *testing.T) {
			withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
				h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
				synctest.Wait()
				got := acquireAsync(c, "a")
				synctest.Wait()
				f.inject(func(call fakeCall) fault { return fault{hang: call.method == "Events"} })
				f.breakStreams()
				_ = h.Release(t.Context())
				f.evictDedupEntries()
				calls := f.count("Execute")
				time.Sleep(2 * transport.StreamOpenTimeout)
				if f.count("Execute") == calls {
					t.Error("setup: the wait must be resent")
				}
				if events != resumed {
					f.compact()
				}
				f.inject(func(call fakeCall) fault {
					switch {
					case events == hanging && call.method == "Events":
						return fault{hang: !f.compacted}
					case events == restarted && call.method == "Execute":
						return fault{requestDelay: 2 * time.Second} // the stream restarts before the response
					}
					return fault{}
				})
				r := <-got
				if events == resumed {
					if r.err != nil || r.h.Check() != nil {
						t.Error(r.err)
					}
					return
				}
				wantErr(t, r.err, ErrStaleRequest)
				s := h.hold.s
				f.mu.Lock()
				emitted := f.sessions[s.id].events
				f.mu.Unlock()
				s.handleEvent(emitted[len(emitted)-1], false)
				time.Sleep(10 * time.Second)
				if f.held() != 0 {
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
		f.mute(true)
		f.breakStreams()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		errs := make(chan error)
		go func() { errs <- h.Upgrade(ctx) }()
		synctest.Wait()
		_ = other.Release(t.Context())
		f.evictDedupEntries()
		wantErr(t, <-errs, context.DeadlineExceeded)
		f.mute(false)
		time.Sleep(2 * transport.StreamIdleTimeout)
		if h.Claims()[0].Mode != Exclusive {
			t.Error("the event did not update the claims")
		}
		if err := h.Downgrade(t.Context()); err != nil || f.mode(h.GrantID()) != v1.Mode_MODE_SHARED {
			t.Error("downgrade failed:", err)
		}
	})
}
