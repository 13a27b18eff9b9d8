package holdfast

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

const (
	// runReleaseWait is how long a retry waits for the goroutines of the failed attempt to release their handles.
	runReleaseWait = time.Second
	runReleasePoll = 20 * time.Millisecond
)

// Run calls fn, and calls it again after a backoff if it fails as the victim of a deadlock, until ctx
// is done (HF-11.7). That is the case after [ErrDeadlockVictim], or the loss of one of its locks with
// [LostVictim]. The context of fn is cancelled when one of its locks is lost, and when fn returns.
//
// fn must release its locks, with [Lock.Do] or a deferred [Handle.Release]. Run never does, because it
// cannot tell whether another goroutine is still working under them. If a victim's handle is still held
// after 1s, Run returns the error with the name of that lock instead of retrying.
//
// The server detects deadlocks among the acquires that use the context of fn, even if they are not
// nested in each other's blocks (HF-11.5). They never enter each other's locks, so one that conflicts
// with an earlier handle waits for it; use [WithParent] to enter that handle.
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
		err := run.attempt(withScope(ctx, scope{c: c, handle: outer.handle, borrowed: outer.borrowed, run: run}), fn)
		handles := run.takeHandles()
		if !run.wasVictim(err) || outer.handle.innermostUnreleased() != nil ||
			slices.ContainsFunc(outer.borrowed, (*BorrowedGrant).isActive) || ctx.Err() != nil {
			return err
		}
		if !clock.Sleep(ctx, transport.Backoff(failures)) {
			return err
		}
		if kept := awaitReleases(ctx, handles); kept != nil {
			return fmt.Errorf("%w; Run cannot retry, because its function did not release %s", err, kept.Name())
		}
	}
}

// runScope is one attempt of Run. A nil runScope stands for code outside any Run.
type runScope struct {
	cancel context.CancelCauseFunc

	mu      sync.Mutex
	handles []*Handle // unreleased handles that do not belong to a Do, oldest first
	victim  bool      // a handle was lost to resolve a deadlock
	done    bool
	group   *acquireGroup // the newest; may be nil
}

// acquireGroup is a set of acquires of a Run that are pending at the same time. They cannot list each other's grants,
// so they share an owner, which lets the server detect their deadlocks (HF-11.5). Their names never overlap, so none
// enters another's lock. The Run's mutex guards the fields.
type acquireGroup struct {
	owner   *session.Owner
	claims  map[*Handle][]session.Claim // of pending acquires and unreleased handles
	pending int
	shared  bool // more than one acquire has joined
}

// join adds the acquire of h to a group if it can, and returns the owner to use instead of own. It also returns
// the Run's handles, newest first. implicit is false if the acquire names an owner, and own is then nil.
// A Do needs a group only if the Run also has plain acquires.
func (r *runScope) join(h *Handle, own *session.Owner, claims []session.Claim, block, implicit bool) (*session.Owner, []*Handle) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.done {
		return own, nil
	}
	earlier := slices.Clone(r.handles)
	slices.Reverse(earlier)
	g := r.group
	switch {
	case !implicit:
		return own, earlier
	case g != nil && g.pending > 0 && g.owner.Session() == own.Session():
		for _, other := range g.claims {
			if session.Overlap(other, claims) {
				return own, earlier
			}
		}
		g.shared = true
	case block && len(earlier) == 0:
		return own, nil
	default:
		g = &acquireGroup{owner: own, claims: map[*Handle][]session.Claim{}}
	}
	g.claims[h] = claims
	g.pending++
	r.group, h.group = g, g
	return g.owner, earlier
}

// settle ends the pending acquire of h in its group. After a grant, add must be called first, so that a
// concurrent acquire either joins the group or lists the handle.
func (r *runScope) settle(h *Handle) {
	r.mu.Lock()
	defer r.mu.Unlock()
	h.group.pending--
	switch {
	case h.ref.Owner() == nil || h.ref.State().Released:
		delete(h.group.claims, h)
	case h.group.shared:
		h.standIn = h.session().NewOwner()
	}
}

// takeHandles returns the unreleased handles of a finished attempt, which stops keeping them reachable (HF-11.37).
func (r *runScope) takeHandles() []*Handle {
	r.mu.Lock()
	defer r.mu.Unlock()
	handles := r.handles
	r.handles, r.group = nil, nil
	return handles
}

// awaitReleases returns nil once none of the handles is held, or else one for which a retry might wait forever.
func awaitReleases(ctx context.Context, handles []*Handle) *Handle {
	for waited := time.Duration(0); ; waited += runReleasePoll {
		handles = slices.DeleteFunc(handles, func(h *Handle) bool { return h.Check() != nil })
		if len(handles) == 0 {
			return nil
		}
		if waited >= runReleaseWait || !clock.Sleep(ctx, runReleasePoll) {
			return handles[0]
		}
	}
}

func (r *runScope) attempt(ctx context.Context, fn func(context.Context) error) error {
	ctx, r.cancel = context.WithCancelCause(ctx)
	defer func() {
		r.cancel(context.Canceled)
		r.mu.Lock()
		defer r.mu.Unlock()
		r.done = true
	}()
	err := fn(ctx)
	return withLoss(err, context.Cause(ctx))
}

func (r *runScope) active() bool {
	if r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.done
}

// wasVictim reports whether the attempt failed because of a deadlock. With ReleaseOwner, the loss
// of its locks can arrive first and cancel the wait, in which case err is ErrLost.
func (r *runScope) wasVictim(err error) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return errors.Is(err, ErrDeadlockVictim) || errors.Is(err, ErrLost) && r.victim
}

// recordLoss remembers whether a handle of the run was lost as a deadlock victim. reason may be empty.
func (r *runScope) recordLoss(reason session.LossReason) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.victim = r.victim || reason == session.LostVictim
}

// add registers h, so that its loss cancels the Run. block is true for Do.
func (r *runScope) add(h *Handle, block bool) {
	h.leaveRun = h.ref.OnLoss(func(reason session.LossReason, err error) {
		r.recordLoss(reason)
		r.cancel(err)
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	if !block && !r.done {
		r.handles = append(r.handles, h)
	}
}

// remove undoes add when h is released.
func (r *runScope) remove(h *Handle) {
	if r == nil {
		return
	}
	h.leaveRun()
	r.recordLoss(h.ref.State().Lost)
	r.mu.Lock()
	defer r.mu.Unlock()
	if h.group != nil {
		delete(h.group.claims, h)
	}
	if i := slices.Index(r.handles, h); i >= 0 {
		r.handles = slices.Delete(r.handles, i, i+1)
	}
}
