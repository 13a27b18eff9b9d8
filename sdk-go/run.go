package holdfast

import (
	"context"
	"errors"
	"maps"
	"slices"
)

// Run runs fn as one line of work: all acquires within its context are made for one owner, and all
// that it still holds when fn returns is released. If fn fails because it was the victim of a
// deadlock (ErrDeadlockVictim, or the loss of one of its locks with LostVictim), Run releases, backs off
// and runs it again, until ctx ends; so fn must be able to begin anew. The context ends when one of the
// locks is lost. What is granted within it after fn has returned is released at once (ErrReleased).
// A Do that outlasts it keeps its lock until its own function returns.
//
// Within the context of a handle, or of another Run, fn runs for the owner that is there; a deadlock
// is then for the outermost Run to retry, since only it can release everything.
func (c *Client) Run(ctx context.Context, fn func(ctx context.Context) error) error {
	outer := scopeOf(ctx, c)
	for failures := 1; ; failures++ {
		run := &runScope{handles: make(map[*Handle]int)}
		err := c.runOnce(ctx, outer, run, fn)
		if outer != nil || !run.wasVictim(err) || ctx.Err() != nil {
			return err
		}
		if !sleep(ctx, backoff(failures)) {
			return err
		}
	}
}

// wasVictim says whether the run failed as the victim of a deadlock. If that has cost it its locks, the news
// of their loss may come before the answer to its request, and cancel it.
func (r *runScope) wasVictim(err error) bool {
	if errors.Is(err, ErrDeadlockVictim) {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.own == nil || !errors.Is(err, ErrLost) {
		return false
	}
	r.own.s.lock()
	defer r.own.s.unlock()
	return r.own.victim
}

func (c *Client) runOnce(ctx context.Context, outer *scope, run *runScope, fn func(context.Context) error) (err error) {
	sc := &scope{c: c, run: run}
	if outer != nil {
		sc.own, sc.handle = outer.own, outer.handle
		if outer.run != nil && sc.own == nil {
			run.parent = outer.run
		}
	}
	runCtx, cancel := context.WithCancelCause(withScope(ctx, sc))
	run.cancel = cancel
	defer func() {
		cancel(context.Canceled)
		if released := run.releaseAll(ctx); err == nil {
			err = released
		}
	}()
	return fn(runCtx)
}

// releaseAll releases what was acquired within the run and not released yet, the last one first.
func (r *runScope) releaseAll(ctx context.Context) error {
	r.mu.Lock()
	handles := slices.SortedFunc(maps.Keys(r.handles), func(a, b *Handle) int { return r.handles[b] - r.handles[a] })
	r.handles, r.over = nil, true
	r.mu.Unlock()
	var errs []error
	for _, h := range handles {
		errs = append(errs, h.Release(ctx))
	}
	return errors.Join(errs...)
}
