package holdfast

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// HF-11.7: a failure resets the connection pool, which resolves the host name again.
func TestNamesAreResolvedAgainAfterFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		var made atomic.Int32
		c := f.client(nil, WithTransport(func() http.RoundTripper { made.Add(1); return f.transport() }))
		made.Store(0)
		defer f.stop(c)
		must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		synctest.Wait() // for the stream to be open
		if n := made.Load(); n != 0 {
			t.Fatalf("%d pools were reset without a failure", n)
		}
		f.setDown("n1", true)
		f.breakStreams()
		time.Sleep(5 * time.Second)
		f.setDown("n1", false)
		time.Sleep(5 * time.Second)
		if n := made.Load(); n < 2 || n > 12 { // two pools, each at most once a second
			t.Fatalf("%d pools were reset, want 2 to 12", n)
		}
	})
}

// An abandoned stale request must not block acknowledgements. If an event later reports its grant,
// the session sends exactly one release, because the owner may have re-entered the grant.
func TestForgottenRequestIsLetGo(t *testing.T) {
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
				t.Fatal("the test wants it to be granted")
			}
			if entered {
				h = must[*Handle](t)(c.Lock("a").Acquire(t.Context(), WithOwner(other.Owner())))
			}
			f.mute(false)
			time.Sleep(2 * transport.StreamIdleTimeout)
			if entered && (f.held() != 2 || h.Check() != nil) {
				t.Error("what its owner has acquired again was released")
			}
			if _ = h.Release(t.Context()); f.held() != 1 {
				t.Error("the lock is held for ever")
			}
		})
	}
}

// A stale wait succeeds if the stream resumes. Otherwise it fails, and a late grant is released.
func TestForgottenWait(t *testing.T) {
	const resumed, hanging, restarted = "stream resumes", "stream hangs", "stream restarts"
	for _, events := range []string{resumed, hanging, restarted} {
		t.Run(events, func(t *testing.T) {
			withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
				h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
				synctest.Wait()
				got := acquireAsync(c, "a")
				synctest.Wait()
				f.inject(func(k fakeCall) fault { return fault{hang: k.method == "Events"} })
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
				f.inject(func(k fakeCall) fault {
					switch {
					case events == hanging && k.method == "Events":
						return fault{hang: !f.compacted}
					case events == restarted && k.method == "Execute":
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
					t.Error("the lock is held for ever")
				}
			})
		})
	}
}

// A stale upgrade frees the conversion permit and is not rolled back. Its event updates the claims.
func TestForgottenUpgrade(t *testing.T) {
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

// A nested Run shares the outer Run's owner and leaves retries to it.
func TestRunWithinRun(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		outer, inner := 0, 0
		err := c.Run(t.Context(), func(ctx context.Context) error {
			outer++
			owner := c.RunOwner(ctx)
			return c.Run(ctx, func(ctx context.Context) error {
				inner++
				a := must[*Handle](t)(c.Lock("a").Acquire(ctx))
				again := must[*Handle](t)(c.Lock("a").Acquire(ctx, WithOwner(owner), WithWaitLimit(0)))
				if a.GrantID() != again.GrantID() {
					t.Error("another owner")
				}
				if inner == 1 {
					return &Error{Reason: ReasonDeadlockVictim}
				}
				return nil
			})
		})
		if err != nil || outer != 2 || inner != 2 || f.held() != 0 {
			t.Fatal(err, outer, inner, f.held())
		}
	})
}

func TestRunEndsWhenALockIsLost(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		err := c.Run(t.Context(), func(ctx context.Context) error {
			h := must[*Handle](t)(c.Lock("a").Acquire(ctx))
			synctest.Wait()
			f.revoke(h.GrantID(), "")
			<-ctx.Done()
			return context.Cause(ctx)
		})
		wantErr(t, err, ErrLost)
	})
}

func TestDo(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		err := c.Lock("a").Do(t.Context(), func(ctx context.Context, h *Handle) error {
			if f.held() != 1 || h.Check() != nil {
				t.Error("not held")
			}
			return nil
		})
		if err != nil || f.held() != 0 {
			t.Fatal(err)
		}
		err = c.Lock("a").Do(t.Context(), func(ctx context.Context, h *Handle) error {
			synctest.Wait()
			f.revoke(h.GrantID(), "")
			<-ctx.Done()
			return nil // Do must report the loss even though fn ignores it
		})
		wantErr(t, err, ErrLost)
	})
}

// Hand-over-hand locking releases the outer lock while the inner one is held.
func TestOuterLockMayBeReleasedFirst(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		a := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		b := must[*Handle](t)(c.Lock("b").Acquire(a.Context()))
		if err := a.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if b.Context().Err() != nil || b.Check() != nil {
			t.Fatal(context.Cause(b.Context()))
		}
	})
}

// A LOST event can overtake the response that carries the grant.
func TestLossBeforeTheAnswer(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		_ = must[*Handle](t)(c.Lock("b").Acquire(t.Context())).Release(t.Context())
		f.delayBatches(time.Second)
		got := acquireAsync(c, "a")
		time.Sleep(500 * time.Millisecond)
		f.mu.Lock()
		id := f.lastGrant
		f.mu.Unlock()
		f.revoke(id, "")
		r := <-got
		if r.err != nil {
			wantErr(t, r.err, ErrLost)
			return
		}
		wantErr(t, r.h.Check(), ErrLost)
	})
}

func TestCloseWhileOpening(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		c := f.client(nil)
		f.inject(func(fakeCall) fault { return fault{hang: true} })
		got := acquireAsync(c, "a")
		time.Sleep(time.Second)
		f.stop(c)
		wantErr(t, (<-got).err, ErrClosed)
	})
}

func TestRefusedSessionIsNoRetry(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.inject(func(k fakeCall) fault {
			return fault{err: wireError(connect.CodeInvalidArgument, &v1.Error{
				Reason: v1.ErrorReason_ERROR_REASON_INVALID_TTL, Field: "ttl", Message: "ttl: too short"})}
		})
		start := time.Now()
		_, err := c.Lock("a").Acquire(t.Context())
		wantErr(t, err, ErrInvalidTTL)
		if time.Since(start) > 0 || f.count("OpenSession") != 1 {
			t.Fatal("OpenSession was retried")
		}
		f.inject(nil)
		must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
	})
}
