package holdfast

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// Run runs fn as a transaction: locks acquired with its context are released when fn returns. If fn fails because it was
// the victim of a deadlock (ErrDeadlockVictim, or the loss of one of its locks with LostVictim), Run releases them, backs
// off and calls fn again, until ctx is done (HF-11.7). The context is cancelled when one of the locks is lost.
//
// Plain acquires of unrelated names share the Run's owner, so the server detects deadlocks between Runs. A Do shares it only
// while that owner has a plain acquire, held or pending. An acquire of a name that is equal to, above or below one that
// this owner holds or is acquiring gets a new owner (HF-11.5). Sequential code that acquires overlapping names would wait
// for itself: pass the first handle's context to the second acquire, or use WithOwner and RunOwner.
//
// Goroutines inside a Run must use Do: plain handles are released when fn returns, even if a goroutine still uses them.
//
// A lock that is granted after fn has returned is released immediately (ErrReleased). A Do that outlasts the Run keeps its
// lock until its own function returns. Inside a handle's context or another Run, Run returns a deadlock error instead of
// retrying, because it cannot release the enclosing locks.
func (c *Client) Run(ctx context.Context, fn func(ctx context.Context) error) error {
	outer := scopeOf(ctx, c)
	for failures := 1; ; failures++ {
		run := &runScope{handles: make(map[*Handle]int), owner: ownerBinding{ofRun: true}}
		run.root = run
		if outer.run != nil {
			run.root = outer.run.root
		}
		err := run.attempt(withScope(ctx, scope{c: c, handle: outer.handle, run: run}), fn)
		if outer.c != nil || !run.wasVictim(err) || ctx.Err() != nil {
			return err
		}
		if !clock.Sleep(ctx, transport.Backoff(failures)) {
			return err
		}
	}
}

// runScope is one attempt of Run.
type runScope struct {
	cancel context.CancelCauseFunc
	root   *runScope    // the outermost Run, possibly this one
	owner  ownerBinding // used only in the root
	victim atomic.Bool  // in the root: a handle was lost to resolve a deadlock

	mu      sync.Mutex      // locked before the session's mutex
	handles map[*Handle]int // unreleased handles, numbered in order of acquisition
	added   int
	done    bool
}

// wasVictim reports whether the attempt failed because of a deadlock. With ReleaseOwner, the loss
// of its locks can arrive first and cancel the wait, in which case err is ErrLost.
func (r *runScope) wasVictim(err error) bool {
	return errors.Is(err, ErrDeadlockVictim) || errors.Is(err, ErrLost) && r.victim.Load()
}

// recordLoss remembers whether a handle of the run was lost as a deadlock victim. lost may be nil.
func (r *runScope) recordLoss(lost *LostError) {
	if lost != nil && lost.Reason == LostVictim {
		r.root.victim.Store(true)
	}
}

func (r *runScope) attempt(ctx context.Context, fn func(context.Context) error) (err error) {
	runCtx, cancel := context.WithCancelCause(ctx)
	r.cancel = cancel
	defer func() {
		cancel(context.Canceled)
		if released := r.releaseAll(ctx); err == nil {
			err = released
		}
	}()
	return fn(runCtx)
}

// releaseAll releases the remaining handles in reverse order of acquisition.
func (r *runScope) releaseAll(ctx context.Context) error {
	r.mu.Lock()
	handles := slices.SortedFunc(maps.Keys(r.handles), func(a, b *Handle) int { return r.handles[b] - r.handles[a] })
	r.handles, r.done = nil, true
	r.mu.Unlock()
	var errs []error
	for _, h := range handles {
		errs = append(errs, h.Release(ctx))
	}
	return errors.Join(errs...)
}

// add registers h, so that its loss cancels the Run. It returns false if the Run has returned.
func (r *runScope) add(h *Handle) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.done {
		return false
	}
	r.added++
	r.handles[h] = r.added
	s := h.hold.s
	s.lock()
	defer s.unlock()
	loss := h.hold.lossContextLocked()
	h.leaveRun = context.AfterFunc(loss, func() {
		r.recordLoss(h.hold.lost) // set before loss ends, and never changed
		r.cancel(h.hold.lost)
	})
	return true
}

// remove stops the Run from releasing h. It returns false if the Run has returned.
func (r *runScope) remove(h *Handle) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.handles, h)
	return !r.done
}
