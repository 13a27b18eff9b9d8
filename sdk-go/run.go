package holdfast

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// Run calls fn, and calls it again after a backoff if it fails as the victim of a deadlock, until ctx
// is done (HF-11.7). That is the case after [ErrDeadlockVictim], or the loss of one of its locks with
// [LostVictim]. The context of fn is cancelled when one of its locks is lost, and when fn returns.
//
// fn must release its locks, with [Lock.Do] or a deferred [Handle.Release]. Run never does, because it
// cannot tell whether another goroutine is still working under them.
//
// The server detects deadlocks among the acquires that use the context of fn, even if they are not
// nested in each other's blocks (HF-11.5). Each is a separate owner, so one that conflicts with an
// earlier handle waits for it; use [WithParent] to enter that handle.
//
// Under a held lock or inside another Run, Run returns a deadlock error instead of retrying, because
// the enclosing locks would still be held.
func (c *Client) Run(ctx context.Context, fn func(ctx context.Context) error) error {
	outer := scopeOf(ctx, c)
	if outer.run.active() {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		return fn(ctx)
	}
	for failures := 1; ; failures++ {
		run := &runScope{}
		err := run.attempt(withScope(ctx, scope{c: c, handle: outer.handle, run: run}), fn)
		if !run.wasVictim(err) || outer.handle.innermostUnreleased() != nil || ctx.Err() != nil {
			return err
		}
		if !clock.Sleep(ctx, transport.Backoff(failures)) {
			return err
		}
	}
}

// runScope is one attempt of Run. A nil runScope stands for code outside any Run.
type runScope struct {
	cancel context.CancelCauseFunc

	mu      sync.Mutex // locked after the session's mutex
	handles []*Handle  // unreleased handles that do not belong to a Do, oldest first
	victim  bool       // a handle was lost to resolve a deadlock
	done    bool
}

func (r *runScope) attempt(ctx context.Context, fn func(context.Context) error) error {
	ctx, r.cancel = context.WithCancelCause(ctx)
	defer func() {
		r.cancel(context.Canceled)
		r.mu.Lock()
		defer r.mu.Unlock()
		r.handles, r.done = nil, true
	}()
	return fn(ctx)
}

func (r *runScope) active() bool {
	if r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.done
}

// snapshot returns the handles of the Run, newest first.
func (r *runScope) snapshot() []*Handle {
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	handles := slices.Clone(r.handles)
	slices.Reverse(handles)
	return handles
}

// wasVictim reports whether the attempt failed because of a deadlock. With ReleaseOwner, the loss
// of its locks can arrive first and cancel the wait, in which case err is ErrLost.
func (r *runScope) wasVictim(err error) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return errors.Is(err, ErrDeadlockVictim) || errors.Is(err, ErrLost) && r.victim
}

// recordLoss remembers whether a handle of the run was lost as a deadlock victim. lost may be nil.
func (r *runScope) recordLoss(lost *LostError) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.victim = r.victim || lost != nil && lost.Reason == LostVictim
}

// add registers h, so that its loss cancels the Run. block is true for Do.
func (r *runScope) add(h *Handle, block bool) {
	s := h.hold.s
	s.lock()
	defer s.unlock()
	h.leaveRun = context.AfterFunc(h.hold.lossContextLocked(), func() {
		r.recordLoss(h.hold.lost) // set before the loss context ends, and never changed
		r.cancel(h.hold.lost)
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	if !block && !r.done {
		r.handles = append(r.handles, h)
	}
}

// removeLocked undoes add when h is released.
func (r *runScope) removeLocked(h *Handle) {
	h.leaveRun()
	r.recordLoss(h.hold.lost)
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := slices.Index(r.handles, h); i >= 0 {
		r.handles = slices.Delete(r.handles, i, i+1)
	}
}
