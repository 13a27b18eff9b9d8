package holdfast

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/cache"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
)

// Handle represents a held lock. It provides the fencing token, reports when the lock is at risk or
// lost, and releases it. A Handle is safe for concurrent use.
type Handle struct {
	ref         session.Reference
	c           *Client
	acquireCtx  context.Context // used only for its values
	outer       *Handle         // the handle of the acquire's context, or else its parent; may be nil
	nesting     nesting
	lender      *BorrowedGrant // the borrowed grant whose token it has inherited; may be nil
	run         *runScope
	leaveRun    func() bool          // stops a loss from cancelling the Run; nil outside a Run
	group       *acquireGroup        // may be nil
	acquiredAt  time.Time            // zero if telemetry is disabled
	endSpan     func()               // nil unless the hold span is recorded
	declaration *session.Declaration // nil if the acquire had none
	cached      *cache.Grant         // nil if the acquire was an ordinary one
	hit         bool                 // it reused a cached grant

	mu  sync.Mutex
	ctx context.Context // guarded by mu; created on demand, because many handles never need it
	// standIn is what Owner returns if the handle's own owner is shared with its group, or with other uses of a
	// cached grant. It is guarded by mu once the handle has been returned.
	standIn *session.Owner
}

func (h *Handle) session() *session.Session { return h.ref.Owner().Session() }

// reference returns nil if h is nil.
func (h *Handle) reference() *session.Reference {
	if h == nil {
		return nil
	}
	return &h.ref
}

// Name returns the lock's name, or the first name if the handle holds several.
func (h *Handle) Name() string { return h.Claims()[0].Name }

// Claims returns a copy of the names and modes that the handle holds.
func (h *Handle) Claims() []Claim { return mapSlice(h.ref.State().Claims, publicClaim) }

// Token returns the fencing token. Send it with every access to the protected resource, so that the
// resource can reject stale holders; see package fence.
//
// The token is greater than that of every earlier grant in the namespace (HF-6.1), unless it is
// inherited from the lock that the acquire entered (HF-5.4), or the grant is reused ([WithCached]). An upgrade assigns a new token.
func (h *Handle) Token() int64 { return h.ref.State().Token }

// GrantID returns the ID of the grant. Unlike the token, it never changes.
func (h *Handle) GrantID() int64 { return h.ref.GrantID() }

// SessionID returns the ID of the session that holds the lock.
func (h *Handle) SessionID() uint64 { return h.session().ID() }

// Ref returns the grant reference, which Admin.RevokeGrant and WithParentGrants take (HF-5.3).
func (h *Handle) Ref() GrantRef { return GrantRef{SessionID: h.SessionID(), GrantID: h.GrantID()} }

// Lost returns a channel that is closed when the lock is lost (HF-11.3). Release does not close it.
// Use [Handle.Err] or [Handle.LostReason] for the reason.
func (h *Handle) Lost() <-chan struct{} { return h.ref.Lost() }

// LostReason returns why the lock was lost, or "" if it has not been lost.
func (h *Handle) LostReason() LostReason { return LostReason(h.ref.State().Lost) }

// AtRisk returns a channel that is closed when the session has gone half its TTL without a renewal
// (HF-11.3). The lock is still held at that point. After a successful renewal, AtRisk returns a
// new, open channel.
func (h *Handle) AtRisk() <-chan struct{} { return h.session().AtRisk() }

// Check returns nil if the lock is still valid, and otherwise a [*LostError] or [ErrReleased]. It
// makes no RPC. It compares the deadline with the clock on every call, so it detects expiry
// immediately after the process was paused (HF-11.2).
func (h *Handle) Check() error {
	h.checkLender()
	return h.ref.Check()
}

// Err returns a [*LostError] or [ErrReleased] if the handle is already known to be lost or
// released, and otherwise nil. Unlike [Handle.Check], it does not read the clock.
func (h *Handle) Err() error { return h.ref.Err() }

// Remaining returns how long the lock stays valid without another renewal, or 0 if it is lost or
// released.
func (h *Handle) Remaining() time.Duration {
	if h.lender != nil && h.lender.isActive() {
		return min(h.ref.Remaining(), h.lender.Remaining())
	}
	return h.ref.Remaining()
}

// Release releases the lock. A re-entered lock stays held until all its handles are released.
// Releasing a handle that is already released or lost has no effect.
//
// Release waits for the server for up to 5s even if ctx is done (HF-11.9). If it times out, the
// client keeps retrying in the background until the release succeeds or the session ends.
func (h *Handle) Release(ctx context.Context) error {
	err := h.ref.Release(ctx, traceContextOf(h.acquireCtx), func() {
		h.cached.Released()
		h.run.remove(h)
		h.lender.removeHeir(h)
		if h.endSpan != nil {
			h.endSpan() // before the caller can shut down its tracer provider
		}
		if !h.acquiredAt.IsZero() {
			h.c.telemetry.recordRelease(h.acquireCtx, time.Since(h.acquiredAt))
		}
	})
	if i, ok := errors.AsType[*session.Interrupted](err); ok {
		return interruptedRelease(i, h.c.lastError())
	}
	return publicError(err)
}

// Renew restarts the lease set by [WithLease]. Locks without a lease do not need it, because the
// client renews their session. If the handle inherited its token, Renew also renews the parent's
// lease. It returns a [*LostError] if the lease has already expired.
//
// [WithLease] changes the duration of an existing lease, but never moves its deadline earlier.
// [WithMinHold] replaces the minimum hold with one that counts from now (HF-11.26).
func (h *Handle) Renew(ctx context.Context, opts ...RenewOption) error {
	cfg := configure(opts, RenewOption.applyToRenew)
	return sessionError(ctx, h.ref.Renew(ctx, &cfg.Options, traceContextOf(h.acquireCtx)))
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
	h.ref.Discard()
	h.cached.Released()
	h.run.remove(h)
	h.lender.removeHeir(h)
}
