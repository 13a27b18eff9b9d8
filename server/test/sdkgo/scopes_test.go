package sdkgo

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// section runs a function in some scope.
type section func(ctx context.Context, fn func(context.Context) error) error

func withDo(l *holdfast.Lock) section {
	return func(ctx context.Context, fn func(context.Context) error) error {
		return l.Do(ctx, func(ctx context.Context, _ *holdfast.Handle) error { return fn(ctx) })
	}
}

func withAcquire(l *holdfast.Lock) section {
	return func(ctx context.Context, fn func(context.Context) error) error {
		h, err := l.Acquire(ctx, holdfast.WithWaitLimit(20*time.Second))
		if err != nil {
			return err
		}
		defer h.Release(ctx)
		return fn(h.Context())
	}
}

func nest(outer, inner section) section {
	return func(ctx context.Context, fn func(context.Context) error) error {
		return outer(ctx, func(ctx context.Context) error { return inner(ctx, fn) })
	}
}

// HF-11.5
func TestGoroutinesInOneScopeExcludeEachOther(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newClient(t, holdfast.Endpoints(startServer(t).URL()))
		job, n := c.ReentrantLock("job"), c.Lock("n")
		for name, test := range map[string]struct {
			outer section
			inner []section
		}{
			"unrelated name":         {withAcquire(job), []section{withAcquire(n), withDo(n)}},
			"below the parent":       {withDo(job), []section{withAcquire(c.ReentrantLock("job/1"))}},
			"the parent's name":      {withDo(job), []section{withDo(job), withAcquire(job)}},
			"the grandparent's name": {nest(withDo(job), withDo(n)), []section{withAcquire(job)}},
			"in a Run":               {c.Run, []section{withAcquire(n), withDo(n)}},
			"a subtree in a Run":     {c.Run, []section{withDo(n), withDo(c.Lock("n/1")), withDo(c.Lock("n/1/2"))}},
			"under a lock in a Run":  {nest(c.Run, withDo(job)), []section{withDo(job), withAcquire(c.ReentrantLock("job/1"))}},
			"Runs under a lock":      {withDo(job), []section{nest(c.Run, withAcquire(c.ReentrantLock("job/1")))}},
			"Runs in a Run":          {c.Run, []section{nest(c.Run, withAcquire(n))}},
		} {
			part(t, name, func(t *testing.T) {
				var counter atomic.Int32
				increment := func(context.Context) error {
					value := counter.Load()
					time.Sleep(10 * time.Millisecond)
					counter.Store(value + 1)
					return nil
				}
				wantErr(t, test.outer(testContext(t), func(ctx context.Context) error {
					var wg sync.WaitGroup
					for i := range 10 {
						wg.Go(func() {
							if err := test.inner[i%len(test.inner)](ctx, increment); err != nil {
								t.Error(err)
							}
						})
					}
					wg.Wait()
					return nil
				}), nil)
				if got := counter.Load(); got != 10 {
					t.Errorf("counter is %d, want 10", got)
				}
			})
		}
	})
}

// tryIn makes one attempt at a lock and checks its error.
func tryIn(ctx context.Context, t *testing.T, l *holdfast.Lock, target error, opts ...holdfast.AcquireOption) *holdfast.Handle {
	t.Helper()
	h, err := l.Acquire(ctx, append(opts, holdfast.WithWaitLimit(0))...)
	wantErr(t, err, target)
	return h
}

// HF-5.4, HF-11.5
func TestParents(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		url := startServer(t).URL()
		c, other := newClient(t, holdfast.Endpoints(url)), newClient(t, holdfast.Endpoints(url))

		part(t, "held by another client", func(t *testing.T) {
			parent := acquire(t, other.Lock("a"))
			nested := holdfast.WithParentGrants(holdfast.GrantRef{SessionID: parent.SessionID(), GrantID: parent.GrantID()})
			child := tryIn(testContext(t), t, c.Lock("a/1"), nil, nested)
			tryIn(testContext(t), t, c.Lock("a/1"), holdfast.ErrHeld, nested)
			tryIn(child.Context(), t, c.Lock("a/2"), holdfast.ErrHeld)
			tryIn(child.Context(), t, c.ReentrantLock("a/2"), nil)
			tryIn(testContext(t), t, c.Lock("a/3"), nil, holdfast.WithOwner(child.Owner()))
			_, err := c.AcquireDetached(testContext(t), c.Lock("a/4"), nested, holdfast.WithWaitLimit(0))
			wantErr(t, err, nil)
			info, err := c.GetLock(testContext(t), "a/4")
			wantErr(t, err, nil)
			if got := info.Holders[0].ParentGrantIDs; !slices.Equal(got, []int64{parent.GrantID()}) {
				t.Errorf("parents are %v", got)
			}
		})

		part(t, "kept by the owner of a handle", func(t *testing.T) {
			step := tryIn(testContext(t), t, c.Lock("step"), nil, holdfast.WithParent(acquire(t, c.Lock("b"))))
			elsewhere := tryIn(testContext(t), t, c.Lock("b/1"), nil, holdfast.WithOwner(step.Owner()))
			tryIn(elsewhere.Context(), t, c.ReentrantLock("b/1/x"), nil)
		})

		part(t, "not those of a released or background handle", func(t *testing.T) {
			outer := acquire(t, c.Lock("c"))
			tryIn(outer.Context(), t, c.Lock("c"), nil, holdfast.WithOwner(outer.Owner())) // keeps the grant
			background := tryIn(outer.Context(), t, c.Lock("background"), nil, holdfast.InBackground())
			tryIn(background.Context(), t, c.ReentrantLock("c"), holdfast.ErrHeld)
			release(t, outer)
			tryIn(context.WithoutCancel(outer.Context()), t, c.ReentrantLock("c"), holdfast.ErrHeld)
		})

		part(t, "of an upgrade from an inner scope", func(t *testing.T) {
			outer := acquire(t, c.Lock("d").Shared())
			enclosed := tryIn(outer.Context(), t, c.Lock("d/1").Shared(), nil)
			wantErr(t, outer.Upgrade(enclosed.Context()), holdfast.ErrSelfDeadlock)
			release(t, enclosed)
			inner := tryIn(outer.Context(), t, c.ReentrantLock("d/1").Shared(), nil)
			wantErr(t, outer.Upgrade(outer.Context(), holdfast.WithWaitLimit(0)), holdfast.ErrHeld)
			wantErr(t, outer.Upgrade(inner.Context(), holdfast.WithWaitLimit(0)), nil)
		})

		part(t, "more than the limit", func(t *testing.T) {
			h := acquire(t, c.Lock("deep"))
			for i := range 260 {
				h = tryIn(h.Context(), t, c.ReentrantLock(fmt.Sprint("deep/", i)), nil)
			}
		})

		part(t, "a leader that re-enters is still the leader", func(t *testing.T) {
			e := c.Election("boss")
			h, err := e.Campaign(testContext(t), "me")
			wantErr(t, err, nil)
			wantErr(t, withDo(c.ReentrantLock("boss"))(h.Context(), func(ctx context.Context) error {
				leader, _, err := e.Leader(ctx)
				if leader.Value != "me" {
					t.Errorf("leader is %+v", leader)
				}
				return err
			}), nil)
		})
	})
}

// HF-8.4, HF-11.7
func TestRunRetriesWhenANestedScopeIsTheVictim(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newClient(t, holdfast.Endpoints(startServer(t).URL()))
		for _, action := range []holdfast.DeadlockAction{holdfast.AbortWait, holdfast.ReleaseOwner} {
			rival, attempts := make(chan error, 1), 0
			right := acquire(t, c.Lock("right"))
			wantErr(t, nest(c.Run, withDo(c.Lock("left")))(testContext(t), func(ctx context.Context) error {
				attempts++
				if attempts == 1 {
					go func() {
						defer right.Release(t.Context())
						rival <- withDo(c.Lock("left"))(right.Context(), func(context.Context) error { return nil })
					}()
					waitFor(t, func() bool { return waiters(t, c, "left") == 1 })
				}
				both := c.All(c.ReentrantLock("left/1"), c.ReentrantLock("right", holdfast.WithDeadlockAction(action)))
				return withDo(both)(ctx, func(context.Context) error { return nil })
			}), nil)
			wantErr(t, <-rival, nil)
			if attempts != 2 {
				t.Errorf("action %d: %d attempts, want 2", action, attempts)
			}
		}
	})
}

// HF-11.5
func TestNestingBeyondTheLimitIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lock := newClient(t, holdfast.Endpoints(startServer(t).URL())).ReentrantLock("a", holdfast.WithWaitLimit(0))
		var recurse func(context.Context, *holdfast.Handle) error
		recurse = func(ctx context.Context, _ *holdfast.Handle) error { return lock.Do(ctx, recurse) }
		wantErr(t, recurse(testContext(t), nil), holdfast.ErrInvalidArgument)
	})
}

// HF-11.5: one goroutine holds "a" and another waits for "b". A rival that holds "b" can wait for "a".
func TestConcurrentBlocksInRunAreNotADeadlock(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newClient(t, holdfast.Endpoints(startServer(t).URL()))
		a, b := c.Lock("a"), c.Lock("b")
		rival, done := acquire(t, b), make(chan error, 1)
		wantErr(t, c.Run(testContext(t), func(ctx context.Context) error {
			// Plain acquires that were released or failed have no effect on later blocks.
			release(t, tryIn(ctx, t, a, nil))
			tryIn(ctx, t, b, holdfast.ErrHeld)
			wantErr(t, withDo(a)(ctx, func(context.Context) error {
				go func() { done <- withDo(b)(ctx, func(context.Context) error { return nil }) }()
				waitFor(t, func() bool { return waiters(t, c, "b") == 1 })
				_, err := a.Acquire(rival.Context(), holdfast.WithWaitLimit(50*time.Millisecond))
				return err
			}), holdfast.ErrWaitLimit)
			release(t, rival)
			return <-done
		}), nil)
	})
}

// HF-11.5, HF-11.7
func TestRunRetriesDeadlocksOfBlocksAndPlainAcquires(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newClient(t, holdfast.Endpoints(startServer(t).URL()))
		a, b := c.Lock("a"), c.Lock("b")
		noop := func(context.Context) error { return nil }
		unnested := func(ctx context.Context, fn func(context.Context) error) error {
			return withAcquire(a)(ctx, func(context.Context) error { return fn(ctx) })
		}
		explicit := func(ctx context.Context, fn func(context.Context) error) error {
			return withAcquire(c.Lock("b", holdfast.WithOwner(c.NewOwner())))(ctx, fn)
		}
		for name, steps := range map[string][2]section{
			"block in block":          {withDo(a), withDo(b)},
			"plain in block":          {withDo(a), withAcquire(b)},
			"block after plain":       {unnested, withDo(b)},
			"plain after plain":       {unnested, withAcquire(b)},
			"explicit owner in block": {withDo(a), explicit},
		} {
			part(t, name, func(t *testing.T) {
				rival, done, attempts := acquire(t, b), make(chan error, 1), 0
				wantErr(t, c.Run(testContext(t), func(ctx context.Context) error {
					return steps[0](ctx, func(ctx context.Context) error {
						attempts++
						if attempts == 1 {
							go func() { done <- errors.Join(withDo(a)(rival.Context(), noop), rival.Release(t.Context())) }()
							waitFor(t, func() bool { return waiters(t, c, "a") == 1 })
						}
						return steps[1](ctx, noop)
					})
				}), nil)
				wantErr(t, <-done, nil)
				if attempts != 2 {
					t.Errorf("%d attempts, want 2", attempts)
				}
			})
		}
	})
}
