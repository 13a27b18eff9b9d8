package holdfast

import (
	"context"
	"runtime"
	"slices"
	"time"
)

// Handle represents a held lock. It provides the fencing token, reports when the lock is at risk or
// lost, and releases it. A Handle is safe for concurrent use.
type Handle struct {
	hold        *hold
	acquireCtx  context.Context // used only for its values
	outer       *Handle         // the handle of the acquire's context, or else its parent; may be nil
	nesting     nesting
	run         *runScope
	group       *acquireGroup   // may be nil
	standIn     *owner          // what Owner returns if the group has other members; otherwise nil
	acquiredAt  time.Time       // zero if telemetry is disabled
	endSpan     func()          // nil unless the hold span is recorded
	isNew       bool            // it did not re-enter a grant of its owner
	declaration *declaration    // nil if the acquire had none
	cleanup     runtime.Cleanup // see detectAbandonment

	// The remaining fields are guarded by session.mu.
	ctx               context.Context // created on demand
	cancel            context.CancelCauseFunc
	cancelBlock       context.CancelCauseFunc // set while the function of Do runs
	leaveRun          func() bool             // stops a loss from cancelling the Run; nil outside a Run
	lost              chan struct{}           // created on demand
	released          bool
	lostBeforeRelease bool
	cancelCause       error // also applies to a context that is created later
}

// Name returns the lock's name, or the first name if the handle holds several.
func (h *Handle) Name() string { return h.Claims()[0].Name }

// Claims returns a copy of the names and modes that the handle holds.
func (h *Handle) Claims() []Claim {
	h.hold.s.lock()
	defer h.hold.s.unlock()
	return append([]Claim(nil), h.hold.claims...)
}

// Token returns the fencing token. Send it with every access to the protected resource, so that the
// resource can reject stale holders; see package fence.
//
// The token is greater than that of every earlier grant in the namespace (HF-6.1), unless it is
// inherited from the lock that the acquire entered (HF-5.4). An upgrade assigns a new token.
func (h *Handle) Token() int64 {
	h.hold.s.lock()
	defer h.hold.s.unlock()
	return h.hold.token
}

// GrantID returns the ID of the grant. Unlike the token, it never changes.
func (h *Handle) GrantID() int64 { return h.hold.id }

// SessionID returns the ID of the session that holds the lock.
func (h *Handle) SessionID() uint64 { return h.hold.s.id }

// Ref returns the grant reference, which Admin.RevokeGrant and WithParentGrants take (HF-5.3).
func (h *Handle) Ref() GrantRef { return GrantRef{SessionID: h.SessionID(), GrantID: h.GrantID()} }

// Lost returns a channel that is closed when the lock is lost (HF-11.3). Release does not close it.
// Use [Handle.Err] or [Handle.LostReason] for the reason.
func (h *Handle) Lost() <-chan struct{} {
	h.hold.s.lock()
	defer h.hold.s.unlock()
	if h.lost == nil {
		h.lost = make(chan struct{})
		h.cleanup.Stop() // the channel may outlive the handle
		if h.lostBeforeRelease || !h.released && h.hold.lost != nil {
			close(h.lost)
		} else if !h.released {
			h.hold.lostChans = append(h.hold.lostChans, h.lost)
		}
	}
	return h.lost
}

// LostReason returns why the lock was lost, or "" if it has not been lost.
func (h *Handle) LostReason() LostReason {
	h.hold.s.lock()
	defer h.hold.s.unlock()
	if h.hold.lost == nil {
		return ""
	}
	return h.hold.lost.Reason
}

// AtRisk returns a channel that is closed when the session has gone half its TTL without a renewal
// (HF-11.3). The lock is still held at that point. After a successful renewal, AtRisk returns a
// new, open channel.
func (h *Handle) AtRisk() <-chan struct{} {
	h.hold.s.lock()
	defer h.hold.s.unlock()
	return h.hold.s.atRisk
}

// Context returns a context that is cancelled when the lock is released, or when it or an enclosing
// lock is lost. The cause is [ErrReleased] or a [*LostError].
//
// The context has the values of the one passed to Acquire, but not its deadline or cancellation.
// Acquires that use it are in the block of this handle; see [Lock.Acquire].
func (h *Handle) Context() context.Context {
	h.hold.s.lock()
	defer h.hold.s.unlock()
	return h.contextLocked()
}

// Bind is like [Handle.Context], but returns a child of ctx, which is also cancelled when ctx is
// done. Call the returned function to free its resources; that does not release the lock.
func (h *Handle) Bind(ctx context.Context) (context.Context, context.CancelFunc) {
	handleCtx := h.Context()
	child, cancel := h.newContext(ctx)
	if handleCtx.Err() != nil {
		cancel(context.Cause(handleCtx))
	}
	stop := context.AfterFunc(handleCtx, func() { cancel(context.Cause(handleCtx)) })
	return child, func() {
		stop()
		cancel(context.Cause(handleCtx)) // the AfterFunc may not have run; nil means context.Canceled
	}
}

// Check returns nil if the lock is still valid, and otherwise a [*LostError] or [ErrReleased]. It
// makes no RPC. It compares the deadline with the clock on every call, so it detects expiry
// immediately after the process was paused (HF-11.2).
func (h *Handle) Check() error {
	h.hold.s.lock()
	defer h.hold.s.unlock()
	if h.released {
		return releasedError(h.hold)
	}
	return h.hold.checkLocked()
}

// Err returns a [*LostError] or [ErrReleased] if the handle is already known to be lost or
// released, and otherwise nil. Unlike [Handle.Check], it does not read the clock.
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

// Remaining returns how long the lock stays valid without another renewal, or 0 if it is lost or
// released.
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

// Release releases the lock. A re-entered lock stays held until all its handles are released.
// Releasing a handle that is already released or lost has no effect.
//
// Release waits for the server for up to 5s even if ctx is done (HF-11.9). If it times out, the
// client keeps retrying in the background until the release succeeds or the session ends.
func (h *Handle) Release(ctx context.Context) error {
	s := h.hold.s
	timeout := max(s.c.cfg.callTimeout, releaseGrace)
	trace := traceContextOf(h.acquireCtx)
	s.lock()
	if h.released {
		s.unlock()
		return nil
	}
	h.markReleasedLocked()
	o := h.hold.unrefLocked()
	if o != nil {
		o.trace = trace
	}
	if o != nil && s.submitLocked(o, timeout) != nil {
		o = nil // the session has ended, and the grant with it
	}
	s.unlock()

	if h.endSpan != nil {
		h.endSpan() // before the caller can shut down its tracer provider
	}
	if !h.acquiredAt.IsZero() {
		s.c.telemetry.recordRelease(h.acquireCtx, time.Since(h.acquiredAt))
	}
	if o == nil {
		return nil
	}
	if cause := s.awaitRelease(ctx, o, timeout); cause != nil {
		err := interruptedError(context.DeadlineExceeded, cause, "release "+o.label, s.c.lastError())
		s.lock()
		defer s.unlock()
		return o.unfinishedErrorLocked(err, "release "+o.label)
	}
	_, err := s.c.ops.recycle(o)
	switch reasonOf(err) {
	case ErrSessionExpired, ErrSessionNotFound, ErrClosed:
		return nil
	}
	return err
}

// Renew restarts the lease set by [WithLease]. Locks without a lease do not need it, because the
// client renews their session. If the handle inherited its token, Renew also renews the parent's
// lease. It returns a [*LostError] if the lease has already expired.
//
// [WithLease] changes the duration of an existing lease, but never moves its deadline earlier.
// [WithMinHold] replaces the minimum hold with one that counts from now (HF-11.26).
func (h *Handle) Renew(ctx context.Context, opts ...RenewOption) error {
	if err := h.Check(); err != nil {
		return err
	}
	h.hold.s.lock()
	leased := slices.DeleteFunc(slices.Clone(h.hold.inheritedFrom), func(p *hold) bool { return p.released || p.leaseMS == 0 })
	h.hold.s.unlock()
	for _, parent := range leased {
		// A parent that is not held was either released, which is harmless, or lost, which Check reports.
		if err := parent.renew(ctx, &noOptions, nil); err != nil && reasonOf(err) != ErrNotHolder {
			return err
		}
		if err := h.Check(); err != nil {
			return err
		}
	}
	cfg := configure(opts, RenewOption.applyToRenew)
	if err := h.hold.renew(ctx, &cfg, traceContextOf(h.acquireCtx)); err != nil {
		return err
	}
	return h.Check()
}

// Upgrade converts each of the handle's names to [Exclusive], waiting for other holders to release
// it. It also waits for handles that have entered this one, unless they enclose ctx (HF-5.4). It
// returns [ErrSelfDeadlock] if it would wait for any other handle that encloses ctx.
//
// If two shared holders both upgrade, they deadlock. One of them receives [ErrDeadlockVictim] and,
// by default, keeps its shared lock.
func (h *Handle) Upgrade(ctx context.Context, opts ...ConvertOption) error {
	return h.convertAll(ctx, Exclusive, opts)
}

// Downgrade converts each of the handle's names to [Shared], which admits other readers. It has no
// effect while other handles share the grant through re-entry, because they rely on its mode.
//
// Stop relying on the old mode before the call: a downgrade that returns an error may still have
// taken effect.
func (h *Handle) Downgrade(ctx context.Context) error { return h.convertAll(ctx, Shared, nil) }

// Convert changes the mode of one of the handle's names (HF-5.2). If other holders conflict with
// the new mode, it waits and keeps the old mode meanwhile. The mode is never weakened while other
// handles share the grant through re-entry.
//
// A conversion between [Shared] and [IntentionExclusive] goes through [SharedIntentionExclusive],
// so the old mode is still held if it fails or is cancelled (HF-11.5).
func (h *Handle) Convert(ctx context.Context, name string, mode Mode, opts ...ConvertOption) error {
	return h.convert(ctx, name, mode, false, opts)
}

// Drop releases one of the handle's names and keeps the others. It has no effect while other
// handles share the grant through re-entry.
func (h *Handle) Drop(ctx context.Context, name string) error {
	return h.convert(ctx, name, Exclusive, true, nil)
}

// discardOnPanic runs code of the application, such as a tracer, before the acquire has returned h. If
// that code does not return, h is discarded. h may be nil.
func (h *Handle) discardOnPanic(fn func()) {
	returned := false
	defer func() {
		if !returned && h != nil {
			h.discard()
		}
	}()
	fn()
	returned = true
}

// discard releases a handle that the application never received, in the background (HF-11.9). The minimum
// hold of a new grant is waived (HF-11.26).
func (h *Handle) discard() {
	h.hold.s.lock()
	defer h.hold.s.unlock()
	h.markReleasedLocked()
	h.hold.unrefInBackgroundLocked(h.isNew)
}

// markReleasedLocked unsubscribes the handle from losses and cancels its contexts.
func (h *Handle) markReleasedLocked() {
	h.released, h.lostBeforeRelease = true, h.hold.lost != nil
	h.cleanup.Stop()
	h.hold.lostChans = slices.DeleteFunc(h.hold.lostChans, func(lost chan struct{}) bool { return lost == h.lost })
	if h.leaveRun != nil {
		h.run.removeLocked(h)
	}
	h.eachHold(func(hd *hold) {
		delete(hd.subscribers, h)
		if hd.lost != nil && h.cancelCause == nil {
			h.cancelCause = hd.lost
		}
	})
	if h.cancel != nil || h.cancelBlock != nil {
		h.cancelLocked(releasedError(h.hold))
	}
}

func releasedError(h *hold) error {
	return &Error{Reason: ErrReleased, Message: h.name + " was released"}
}
