package holdfast

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// HF-11.3
func TestDoDoesNotBeginWithALostLock(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.delayBatches(2 * time.Second)
		err := c.Lock("a").Do(t.Context(), func(context.Context, *Handle) error {
			t.Error("Do called its function")
			return nil
		}, WithLease(time.Second))
		wantErr(t, err, ErrLost)
	})
}

func TestBindOfALostLockHasEnded(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context(), WithLease(time.Second)))
		<-h.Lost()
		for range 100 { // repeated, because asynchronous cancellation would often pass
			ctx, cancel := h.Bind(t.Context())
			wantErr(t, context.Cause(ctx), ErrLost)
			cancel()
		}
	})
}

// HF-11.3: a release immediately after a loss must not change the cause of any context.
func TestALossIsTheCauseThoughAReleaseFollowsAtOnce(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		for i := range 100 { // repeated, because asynchronous cancellation would often pass
			var all []context.Context
			wantErr(t, c.Lock(strconv.Itoa(i)).Do(t.Context(), func(ctx context.Context, h *Handle) error {
				bound, cancel := h.Bind(t.Context())
				defer cancel()
				all = []context.Context{ctx, bound, h.Context()}
				h.hold.s.lock()
				defer h.hold.s.unlock()
				h.hold.markLostLocked(LostRevoked, "")
				return nil
			}), ErrLost)
			for _, ctx := range all {
				wantErr(t, context.Cause(ctx), ErrLost)
			}
		}
	})
}

// HF-11.2: the context is cancelled when its lock or an enclosing one is lost, on release, and when
// fn returns.
func TestWhatEndsTheContextOfDo(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		ended := func(ctx context.Context, _ *Handle) error {
			select {
			case <-ctx.Done():
				return context.Cause(ctx)
			case <-time.After(time.Minute):
				return errors.New("context was not cancelled")
			}
		}
		wantErr(t, c.Lock("leased").Do(t.Context(), ended, WithLease(time.Second)), ErrLost)
		wantErr(t, c.Lock("a").Do(t.Context(), func(ctx context.Context, h *Handle) error {
			return cmp.Or(h.Release(ctx), ended(ctx, h))
		}), ErrReleased)

		outer := must[*Handle](t)(c.Lock("outer").Acquire(t.Context(), WithLease(time.Second)))
		within := context.WithoutCancel(outer.Context())
		left := make(chan context.Context, 1)
		wantErr(t, c.Lock("a").Do(within, func(ctx context.Context, _ *Handle) error { left <- ctx; return ctx.Err() }), nil)
		wantErr(t, context.Cause(<-left), context.Canceled)
		outer.hold.s.lock()
		if n := len(outer.hold.subscribers); n != 1 {
			t.Errorf("the outer hold has %d subscribers, want 1", n)
		}
		outer.hold.s.unlock()
		wantErr(t, c.Lock("a").Do(within, ended), ErrLost)
		wantErr(t, c.Lock("a").Do(within, func(ctx context.Context, _ *Handle) error { return context.Cause(ctx) }), ErrLost)
	})
}

// HF-11.2
func TestConversionToTheModeThatWasLost(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		lost := must[*Handle](t)(c.Lock("a").Acquire(t.Context(), WithLease(time.Second)))
		<-lost.Lost()
		wantErr(t, lost.Upgrade(t.Context()), ErrLost)
		released := must[*Handle](t)(c.Lock("b").Shared().Acquire(t.Context()))
		wantErr(t, released.Release(t.Context()), nil)
		wantErr(t, released.Downgrade(t.Context()), ErrReleased)
	})
}

func TestAcquireAfterItsRunFails(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		later := make(chan context.Context, 1)
		wantErr(t, c.Run(t.Context(), func(ctx context.Context) error {
			later <- context.WithoutCancel(ctx)
			return nil
		}), nil)
		h, err := c.Lock("a").Acquire(<-later)
		wantErr(t, err, ErrReleased)
		if h != nil || f.held() != 0 {
			t.Error("the grant was leaked")
		}
	})
}

func TestRunKeepsOnlyWhatIsHeld(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		wantErr(t, c.Run(t.Context(), func(ctx context.Context) error {
			must[*Handle](t)(c.Lock("kept").Acquire(ctx))
			for range 10 {
				wantErr(t, must[*Handle](t)(c.Lock("a").Acquire(ctx)).Release(ctx), nil)
			}
			if n := len(scopeOf(ctx, c).run.handles); n != 1 {
				t.Errorf("%d handles are kept", n)
			}
			return nil
		}), nil)
		if f.held() != 0 {
			t.Error("Run left something held")
		}
	})
}

func (f *fakeCluster) endAsVictim(grant int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.advance()
	f.endGrant(grant, v1.EndReason_END_REASON_DEADLOCK_VICTIM, "")
}

// HF-11.7: a victim can receive the LOST event before the outcome of its wait.
func TestRunRetriesAVictimWhoseLossComesFirst(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		must[*Handle](t)(c.Lock("busy").Acquire(t.Context()))
		attempts := 0
		err := c.Run(t.Context(), func(ctx context.Context) error {
			a := must[*Handle](t)(c.Lock("a").Acquire(ctx))
			if attempts++; attempts > 1 {
				return nil
			}
			time.AfterFunc(time.Second, func() { f.endAsVictim(a.GrantID()) })
			_, err := c.Lock("busy").Acquire(ctx)
			return err
		})
		if err != nil || attempts != 2 {
			t.Fatal(err, attempts)
		}
	})
}

func TestRunDoesNotRetryForTheLossOfAnother(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		other := must[*Handle](t)(c.Lock("other").Acquire(t.Context()))
		synctest.Wait()
		f.endAsVictim(other.GrantID())
		<-other.Lost()
		attempts := 0
		err := c.Run(t.Context(), func(ctx context.Context) error {
			if attempts++; attempts > 1 {
				return nil
			}
			must[*Handle](t)(c.Lock("a").Acquire(ctx))
			return other.Check()
		})
		wantErr(t, err, ErrLost)
	})
}

// An errgroup cancels its context with the error of another call.
func TestCauseOfACancellationIsNotItsOutcome(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(&Error{Reason: ReasonHeld, Message: "another is held"})
		_, _, err := c.Lock("free").TryAcquire(ctx)
		wantErr(t, err, context.Canceled)
	})
}

func TestTimesWithoutEnd(t *testing.T) {
	for _, timeout := range []time.Duration{0, math.MaxInt64} {
		withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
			f.delayBatches(time.Second)
			time.Sleep(time.Second)
			h, _, err := c.Lock("a").TryAcquire(t.Context())
			wantErr(t, err, nil)
			wantErr(t, h.Release(t.Context()), nil)
		}, WithCallTimeout(timeout))
	}
	ctx, cancel := context.WithDeadline(t.Context(), time.Now().AddDate(1000, 0, 0))
	defer cancel()
	if wait := serverWaitLimit(ctx, &noOptions); wait != maxWaitLimit {
		t.Errorf("wait limit = %v, want the maximum", wait)
	}
	_, err := New(t.Context(), Endpoints("http://n1"), WithCallTimeout(-time.Second))
	wantErr(t, err, ErrInvalidArgument)
}

// HF-11.9: the program may exit as soon as any call of Close returns.
func TestEveryCloseWaitsForTheRelease(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.inject(func(fakeCall) fault { return fault{requestDelay: time.Second} })
		go func() { _ = c.Close(t.Context()) }()
		synctest.Wait()
		wantErr(t, c.Close(t.Context()), nil)
		if f.held() != 0 {
			t.Error("the lock is still held")
		}
	})
}

// blockedLogHandler blocks every record until unblock is closed.
type blockedLogHandler struct {
	slog.Handler

	unblock chan struct{}
}

func (blockedLogHandler) Enabled(context.Context, slog.Level) bool { return true }

func (s blockedLogHandler) WithAttrs([]slog.Attr) slog.Handler { return s }

func (s blockedLogHandler) Handle(context.Context, slog.Record) error {
	<-s.unblock
	return nil
}

// HF-11.3
func TestLossIsToldWhileTheLogIsStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, log := newFakeCluster(t), blockedLogHandler{unblock: make(chan struct{})}
		c := f.client(nil, WithLogger(slog.New(log)))
		defer f.stop(c)
		defer close(log.unblock)
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		lost := h.Lost()
		f.inject(func(fakeCall) fault { return fault{hang: true} })
		defer f.inject(nil)
		select {
		case <-lost:
		case <-time.After(defaultTTL):
			t.Error("the lock was not lost within the TTL")
		}
	})
}

// earlyLosses must not grow without bound while batches are always in flight.
func TestLossesAreForgottenByABusyClient(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		s := must[*Handle](t)(c.Lock("first").Acquire(t.Context())).hold.s
		f.delayBatches(100 * time.Millisecond)
		for i := range 100 {
			must[*Handle](t)(c.Lock(itemName(i)).Acquire(t.Context(), WithLease(550*time.Millisecond)))
		}
		s.lock()
		defer s.unlock()
		if len(s.earlyLosses) > 2 {
			t.Errorf("%d losses are kept", len(s.earlyLosses))
		}
	})
}

// HF-11.3
func TestReleasedHandleHearsOfNoLaterLoss(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		outer := must[*Handle](t)(c.Lock("a").Acquire(t.Context(), WithLease(time.Second)))
		early := must[*Handle](t)(c.Lock("a").Acquire(outer.Context()))
		late := must[*Handle](t)(c.Lock("a").Acquire(outer.Context()))
		stays := must[*Handle](t)(c.Lock("a").Acquire(outer.Context()))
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

func TestDoThatOutlastsItsRunKeepsItsLock(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		resume, done := make(chan struct{}), make(chan error)
		wantErr(t, c.Run(t.Context(), func(ctx context.Context) error {
			go func() {
				done <- c.Lock("a").Do(ctx, func(ctx context.Context, _ *Handle) error {
					<-resume
					return ctx.Err()
				})
			}()
			synctest.Wait()
			return nil
		}), nil)
		during := f.held()
		close(resume)
		wantErr(t, <-done, context.Canceled)
		if during != 1 || f.held() != 0 {
			t.Error(during, f.held())
		}
	})
}
