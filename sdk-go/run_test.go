package holdfast

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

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
					t.Error("the acquire did not re-enter the grant")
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

func TestRunRetriesADeadlockVictim(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		busy := must[*Handle](t)(c.Lock("busy").Acquire(t.Context()))
		attempts := 0
		err := c.Run(t.Context(), func(ctx context.Context) error {
			attempts++
			if _, err := c.Lock("a").Acquire(ctx); err != nil {
				return err
			}
			if f.held() != 2 {
				t.Errorf("attempt %d: %d held", attempts, f.held())
			}
			if attempts > 2 {
				return nil
			}
			go func() {
				time.Sleep(time.Second)
				f.endWaits(v1.Outcome_OUTCOME_DEADLOCK_VICTIM)
			}()
			_, err := c.Lock("busy").Acquire(ctx)
			return err
		})
		if err != nil || attempts != 3 {
			t.Fatal(err, attempts)
		}
		if f.held() != 1 || busy.Check() != nil {
			t.Fatal("Run did not release its locks")
		}
	})
}

func TestAcquireFailsAfterRunReturns(t *testing.T) {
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

func TestRunDropsReleasedHandles(t *testing.T) {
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
			t.Error("Run did not release its locks")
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
			time.AfterFunc(time.Second, func() { f.endAsVictim(a.GrantID()) })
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
		f.endAsVictim(other.GrantID())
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
		during := f.held()
		close(resume)
		wantErr(t, <-done, context.Canceled)
		if during != 1 || f.held() != 0 {
			t.Error(during, f.held())
		}
	})
}
