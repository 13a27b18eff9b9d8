package holdfast

import (
	"context"
	"time"
)

// Handle is a lock that is held. It says when the lock is at risk and when it is lost, and it is
// how the lock is given back. Its methods may be called by many goroutines.
type Handle struct {
	hold       *hold
	acquireCtx context.Context // of the acquire, for its values
	enclosing  *Handle         // within whose context this one was acquired
	nesting    nesting         // its parents
	run        *runScope
	acquiredAt time.Time // zero if nobody wants to know
	block      bool      // acquired by Do

	// What follows is guarded by the session's mutex.
	ctx               context.Context // nil until asked for
	cancel            context.CancelCauseFunc
	cancelBlock       context.CancelCauseFunc // while the function of Do runs
	leaveRun          func() bool             // after it a loss does not end the Run; nil outside of one
	lost              chan struct{}           // nil until asked for
	reserved          []Claim                 // its entries in owner.reserved
	released          bool
	lostBeforeRelease bool  // before the release
	cancelCause       error // what has ended its contexts, or the loss before the release if it had none
}

// Name is the first name that the handle holds.
func (h *Handle) Name() string { return h.Claims()[0].Name }

// Claims are the names and modes that are held.
func (h *Handle) Claims() []Claim {
	h.hold.s.lock()
	defer h.hold.s.unlock()
	return append([]Claim(nil), h.hold.claims...)
}

// Token is the fencing token: hand it to the resource with every access, which refuses those that
// are too old (package fence). It is greater than that of every earlier grant in the namespace, unless
// it is inherited from an enclosing handle of the same lock (HF-5.4). A raised conversion brings a new one.
func (h *Handle) Token() int64 {
	h.hold.s.lock()
	defer h.hold.s.unlock()
	return h.hold.token
}

// GrantID is the id of the grant, which never changes.
func (h *Handle) GrantID() int64 { return h.hold.id }

// SessionID is the id of the session that holds the lock.
func (h *Handle) SessionID() uint64 { return h.hold.s.id }

// Ref returns the grant reference, which Admin.RevokeGrant and WithParents take (HF-5.3).
func (h *Handle) Ref() GrantRef { return GrantRef{SessionID: h.SessionID(), GrantID: h.GrantID()} }

// Lost is closed when the lock is lost. A release is no loss. Err and LostReason tell why.
func (h *Handle) Lost() <-chan struct{} {
	h.hold.s.lock()
	defer h.hold.s.unlock()
	if h.lost == nil {
		h.lost = make(chan struct{})
		if h.lostBeforeRelease || !h.released && h.hold.lost != nil {
			close(h.lost)
		} else if !h.released {
			h.hold.lostChans = append(h.hold.lostChans, h.lost)
		}
	}
	return h.lost
}

// LostReason is why the lock was lost; empty if it was not.
func (h *Handle) LostReason() LostReason {
	h.hold.s.lock()
	defer h.hold.s.unlock()
	if h.hold.lost == nil {
		return ""
	}
	return h.hold.lost.Reason
}

// AtRisk is closed while a renewal is overdue: half of the session's ttl has passed since the last
// one. When renewals succeed again the next call returns a channel that is open again.
func (h *Handle) AtRisk() <-chan struct{} {
	h.hold.s.lock()
	defer h.hold.s.unlock()
	return h.hold.s.atRisk
}

// Context ends when the lock is lost (its cause is then a *LostError) or released (ErrReleased). It
// has the values of the context given to Acquire, but not its deadline, which was for the wait.
// Acquires within it are nested in this handle; see Lock.Acquire.
func (h *Handle) Context() context.Context {
	h.hold.s.lock()
	defer h.hold.s.unlock()
	return h.contextLocked()
}

// Bind is Context as a child of ctx: it also ends when ctx ends.
func (h *Handle) Bind(ctx context.Context) (context.Context, context.CancelFunc) {
	handleCtx := h.Context()
	child, cancel := h.newContext(ctx)
	if handleCtx.Err() != nil {
		cancel(context.Cause(handleCtx))
	}
	stop := context.AfterFunc(handleCtx, func() { cancel(context.Cause(handleCtx)) })
	return child, func() {
		stop()
		cancel(context.Cause(handleCtx)) // that may still be on its way; nil stands for context.Canceled
	}
}

// Check returns nil while the lock may be relied on: it looks at the clock at the time of the call,
// so that a program that was stopped for a while finds out before its next write. Otherwise it
// returns a *LostError, or ErrReleased.
func (h *Handle) Check() error {
	h.hold.s.lock()
	defer h.hold.s.unlock()
	if h.released {
		return releasedError(h.hold)
	}
	return h.hold.checkLocked()
}

// Err is why the handle does not hold the lock any more, as far as is known already; nil while it
// does. Check looks closer.
func (h *Handle) Err() error {
	h.hold.s.lock()
	defer h.hold.s.unlock()
	if h.hold.lost != nil {
		return h.hold.lost
	}
	if h.released {
		return releasedError(h.hold)
	}
	return nil
}

// Remaining is how long the lock may be relied on without another renewal; 0 if it is lost.
func (h *Handle) Remaining() time.Duration {
	h.hold.s.lock()
	defer h.hold.s.unlock()
	if h.released || h.hold.checkLocked() != nil {
		return 0
	}
	validUntil := h.hold.validUntilLocked()
	for _, parent := range h.hold.inheritedFrom {
		if !parent.released {
			validUntil = min(validUntil, parent.validUntilLocked())
		}
	}
	return validUntil - h.hold.s.clock.Now()
}

// Release gives the lock back. It may be called again, and on a lock that is lost: both do nothing.
// If ctx has ended already, it is still tried, for up to 5 s. When it returns an error the
// release goes on in the background until it succeeds or the session ends.
func (h *Handle) Release(ctx context.Context) error { return h.release(ctx) }

// Renew raises the deadline of the lease (WithLease) to now + lease. Locks without a lease need no
// Renew: their session is renewed by itself. A handle that inherited its token also renews its parent's lease.
func (h *Handle) Renew(ctx context.Context) error { return h.renew(ctx) }

// Upgrade makes every name of the handle exclusive, waiting for the others to leave. Two holders of
// a shared lock who both upgrade are a deadlock; one of them gets ErrDeadlockVictim and stays shared.
// Like Convert, it waits for handles nested in this one unless they enclose ctx (HF-5.4).
func (h *Handle) Upgrade(ctx context.Context, opts ...AcquireOption) error {
	return h.convertAll(ctx, Exclusive, opts)
}

// Downgrade makes every name of the handle shared, at once, and lets other readers in. While other
// handles of the owner share the lock, nothing is lowered: they rely on it. From the call on rely on the
// shared mode alone, as after every lowering: one that returns an error may have happened all the same.
func (h *Handle) Downgrade(ctx context.Context) error { return h.convertAll(ctx, Shared, nil) }

// Convert changes the mode of one of the handle's names. It waits if others are in the way, keeping
// the old mode meanwhile; WithWaitLimit, WithPriority and WithDeadlockAction apply. While other handles
// of the owner share the lock, nothing is lowered: they rely on it.
//
// A conversion between Shared and IntentionExclusive goes through SharedIntentionExclusive, so the old mode is still
// held if it fails or is cancelled (HF-11.5).
func (h *Handle) Convert(ctx context.Context, name string, mode Mode, opts ...AcquireOption) error {
	return h.convert(ctx, name, mode, false, opts)
}

// Drop gives up one of several names of the handle and keeps the others. While other handles of the
// owner share the lock, nothing is lowered: they rely on it.
func (h *Handle) Drop(ctx context.Context, name string) error {
	defer h.updateReservation()
	return h.convert(ctx, name, Exclusive, true, nil)
}
