package holdfast

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// A nested Run continues the outer one, and leaves retries to it.
func TestRunWithinRun(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		awaitEventStream(t, c)
		outer, inner := 0, 0
		err := c.Run(t.Context(), func(ctx context.Context) error {
			outer++
			a := must[*Handle](t)(c.Lock("a").Acquire(ctx))
			defer a.Release(ctx)
			return c.Run(ctx, func(ctx context.Context) error {
				inner++
				defer must[*Handle](t)(c.Lock("b").Acquire(ctx)).Release(ctx)
				wantListed(t, f, nil, []*Handle{a})
				if inner == 1 {
					return &Error{Reason: ErrDeadlockVictim}
				}
				return nil
			})
		})
		if err != nil || outer != 2 || inner != 2 || f.Held() != 0 {
			t.Fatal(err, outer, inner, f.Held())
		}
	})
}

// HF-11.5
func TestRunListsItsEarlierHandles(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		awaitEventStream(t, c)
		acquire := must[*Handle](t)
		var later context.Context
		wantErr(t, c.Run(t.Context(), func(ctx context.Context) error {
			later = context.WithoutCancel(ctx) //nolint:fatcontext // The function runs once.
			wantErr(t, acquire(c.Lock("released").Acquire(ctx)).Release(ctx), nil)
			acquire(c.Lock("background").Acquire(ctx, InBackground()))
			reader, writer := acquire(c.Lock("r").Shared().Acquire(ctx)), acquire(c.Lock("w").Acquire(ctx))
			return c.Lock("block").Do(ctx, func(context.Context, *Handle) error {
				for lock, want := range map[*Lock][]*Handle{
					c.Lock("r").Shared():   {reader, writer},
					c.Lock("r/1"):          {writer},
					c.ReentrantLock("w/1"): {reader},
					c.Lock("wx"):           {writer, reader},
				} {
					h := acquire(lock.Acquire(ctx))
					wantListed(t, f, nil, want)
					wantErr(t, h.Release(ctx), nil)
				}
				if n := len(scopeOf(ctx, c).run.handles); n != 2 {
					t.Errorf("%d handles are kept", n)
				}
				return nil
			})
		}), nil)
		acquire(c.Lock("after").Acquire(later))
		wantListed(t, f, nil, nil)
	})
}

// HF-11.5: the server sees a deadlock of concurrent acquires only if they have one owner.
func TestConcurrentAcquiresOfARunShareAnOwner(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		acquire := must[*Handle](t)
		busy := acquire(c.Lock("busy").Acquire(t.Context()))
		wantErr(t, c.Run(t.Context(), func(ctx context.Context) error {
			granted := make(chan *Handle)
			go func() {
				h, _ := c.Lock("busy").Acquire(ctx)
				granted <- h
			}()
			time.Sleep(time.Second)
			wantErr(t, acquire(c.Lock("a").Acquire(ctx)).Release(ctx), nil)
			a := acquire(c.Lock("a").Acquire(ctx))
			_, err := c.Lock("a").Acquire(ctx, WithWaitLimit(0))
			wantErr(t, err, ErrHeld)
			wantErr(t, busy.Release(ctx), nil)
			b := <-granted
			if a.ref.Owner() != b.ref.Owner() {
				t.Error("the acquires have different owners")
			}
			_, err = c.Lock("busy").Acquire(ctx, WithOwner(a.Owner()), WithWaitLimit(0))
			wantErr(t, err, ErrHeld)
			if acquire(c.Lock("a").Acquire(ctx, WithOwner(a.Owner()), WithWaitLimit(0))).Token() != a.Token() {
				t.Error("the owner of a handle did not enter it")
			}
			return nil
		}), nil)
	})
}

// HF-11.7
func TestRunRetriesOnlyAfterItsHandlesAreReleased(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		attempts := 0
		err := c.Run(t.Context(), func(ctx context.Context) error {
			attempts++
			h, err := c.Lock("kept").Acquire(ctx, WithWaitLimit(0))
			if err != nil {
				return err
			}
			if attempts == 1 {
				time.AfterFunc(runReleaseWait/2, func() { _ = h.Release(ctx) })
			}
			return &Error{Reason: ErrDeadlockVictim}
		})
		wantErr(t, err, ErrDeadlockVictim)
		if attempts != 2 || f.Held() != 1 || !strings.Contains(err.Error(), "did not release kept") {
			t.Error(attempts, f.Held(), err)
		}
	})
}

// HF-11.7
func TestRunRetriesAfterLosingTheLockOfABlock(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		awaitEventStream(t, c)
		attempts := 0
		wantErr(t, c.Run(t.Context(), func(ctx context.Context) error {
			return c.Lock("a").Do(ctx, func(ctx context.Context, h *Handle) error {
				attempts++
				if attempts == 1 {
					f.EndAsVictim(h.GrantID())
					<-ctx.Done()
				}
				return nil
			})
		}), nil)
	})
}

func TestRunEndsWhenALockIsLost(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		err := c.Run(t.Context(), func(ctx context.Context) error {
			h := must[*Handle](t)(c.Lock("a").Acquire(ctx))
			synctest.Wait()
			f.Revoke(h.GrantID(), "")
			<-ctx.Done()
			return context.Cause(ctx)
		})
		wantErr(t, err, ErrLost)
	})
}

func TestRunRetriesADeadlockVictim(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		busy := must[*Handle](t)(c.Lock("busy").Acquire(t.Context()))
		attempts := 0
		err := c.Run(t.Context(), func(ctx context.Context) error {
			attempts++
			defer must[*Handle](t)(c.Lock("a").Acquire(ctx)).Release(ctx)
			if f.Held() != 2 {
				t.Errorf("attempt %d: %d held", attempts, f.Held())
			}
			if attempts > 2 {
				return nil
			}
			go func() {
				time.Sleep(time.Second)
				f.EndWaits(v1.Outcome_OUTCOME_DEADLOCK_VICTIM)
			}()
			_, err := c.Lock("busy").Acquire(ctx)
			return err
		})
		if err != nil || attempts != 3 {
			t.Fatal(err, attempts)
		}
		if f.Held() != 1 || busy.Check() != nil {
			t.Fatal("the locks were not released")
		}
	})
}

// HF-11.7: a victim can receive the LOST event before the outcome of its wait.
func TestRunRetriesWhenLossPrecedesOutcome(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		must[*Handle](t)(c.Lock("busy").Acquire(t.Context()))
		attempts := 0
		err := c.Run(t.Context(), func(ctx context.Context) error {
			a := must[*Handle](t)(c.Lock("a").Acquire(ctx))
			attempts++
			if attempts > 1 {
				return nil
			}
			time.AfterFunc(time.Second, func() { f.EndAsVictim(a.GrantID()) })
			_, err := c.Lock("busy").Acquire(ctx)
			return err
		})
		if err != nil || attempts != 2 {
			t.Fatal(err, attempts)
		}
	})
}

func TestRunDoesNotRetryUnrelatedLoss(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		other := must[*Handle](t)(c.Lock("other").Acquire(t.Context()))
		synctest.Wait()
		f.EndAsVictim(other.GrantID())
		<-other.Lost()
		attempts := 0
		err := c.Run(t.Context(), func(ctx context.Context) error {
			attempts++
			if attempts > 1 {
				return nil
			}
			must[*Handle](t)(c.Lock("a").Acquire(ctx))
			return other.Check()
		})
		wantErr(t, err, ErrLost)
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
		during := f.Held()
		close(resume)
		wantErr(t, <-done, context.Canceled)
		if during != 1 || f.Held() != 0 {
			t.Error(during, f.Held())
		}
	})
}
