package session

import (
	"cmp"
	"context"
	"runtime"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
)

// ReleaseGrace is how long a release is awaited although its context is done (HF-11.9).
const ReleaseGrace = 5 * time.Second

// Reference is one acquire's share of a grant. An Owner or a Grant binds a zero Reference, which must
// not be copied. Until then, only Nest and Owner may be called. The session points to a Reference only while its
// loss is observed or a request lists it, so a handle that contains one can be garbage collected (HF-11.37).
type Reference struct {
	hold    *hold
	outer   *Reference // may be nil
	created bool       // it neither re-entered nor reused a grant
	inner   *innerUse  // nil unless it re-entered a cached grant locally

	// The remaining fields are guarded by Session.mu.
	released          bool
	lostBeforeRelease bool
	cleanup           runtime.Cleanup         // see DetectAbandonment
	lost              chan struct{}           // created on demand
	cancel            context.CancelCauseFunc // see CancelOnEnd
	cancelBlock       context.CancelCauseFunc // set between EnterBlock and LeaveBlock
	cancelCause       error                   // also applies to a context that is created later
	final             finalState              // see detachedLocked
}

// State is a snapshot of a Reference.
type State struct {
	Token      int64
	Claims     []Claim // shared, and therefore never modified
	Converting bool    // a conversion may be about to change Claims
	Released   bool
	Lost       LossReason // empty unless the grant is known to be lost
}

// Nest makes the loss of outer, which may be nil, cancel the contexts of r. It must be called before r is bound,
// and both must belong to one session.
func (r *Reference) Nest(outer *Reference) { r.outer = outer }

// Owner returns the owner of the grant, or nil if r is not bound.
func (r *Reference) Owner() *Owner {
	if r.hold == nil {
		return nil
	}
	return r.hold.owner
}

// GrantID returns the ID of the grant.
func (r *Reference) GrantID() int64 { return r.hold.id }

// Label describes the claims with which the grant was made.
func (r *Reference) Label() string { return r.hold.name }

// State returns what the session knows of r. It does not read the clock.
func (r *Reference) State() State {
	h := r.hold
	h.s.lock()
	defer h.s.unlock()
	if r.detachedLocked() {
		return State{Token: r.final.token, Claims: r.final.claims, Released: true}
	}
	state := State{Token: h.token, Claims: h.claims, Converting: h.converting, Released: r.released}
	if h.lost != nil {
		state.Lost = h.lost.Reason
	}
	return state
}

// Check returns an exported error if r is released or lost. It reads the clock (HF-11.2).
func (r *Reference) Check() error {
	r.hold.s.lock()
	defer r.hold.s.unlock()
	if r.released {
		return r.releasedError()
	}
	return r.hold.checkLocked()
}

// Err is like Check, but does not read the clock, and reports a loss even after the release, unless r is a use.
func (r *Reference) Err() error {
	r.hold.s.lock()
	defer r.hold.s.unlock()
	if r.hold.lost != nil && !r.detachedLocked() {
		return r.hold.lost.exported
	}
	if r.released {
		return r.releasedError()
	}
	return nil
}

// Loss is like Check, but ignores a release. It reports a loss only if that came first.
func (r *Reference) Loss() error {
	r.hold.s.lock()
	defer r.hold.s.unlock()
	if r.released && !r.lostBeforeRelease {
		return nil
	}
	return r.hold.checkLocked()
}

// LoseWithParent marks the grant as lost and releases it, because it has the token of a lost grant of another session.
func (r *Reference) LoseWithParent(reason LossReason, detail string) {
	r.hold.s.lock()
	defer r.hold.s.unlock()
	if r.hold.lost == nil {
		r.hold.inheritLossLocked(reason, detail)
	}
}

// Remaining returns how long the grant stays valid without another renewal, or 0 if r is lost or released.
func (r *Reference) Remaining() time.Duration {
	h := r.hold
	h.s.lock()
	defer h.s.unlock()
	if r.released || h.checkLocked() != nil {
		return 0
	}
	validUntil := h.validUntilLocked()
	for _, parent := range h.inheritedFrom {
		if !parent.released {
			validUntil = min(validUntil, parent.validUntilLocked())
		}
	}
	return validUntil - h.s.clock.Now()
}

// Renew restarts the lease of the grant, and of the parents whose token it has inherited. trace may be nil.
func (r *Reference) Renew(ctx context.Context, opts *Options, trace *Trace) error {
	if err := cmp.Or(r.retire(), r.Check()); err != nil {
		return err
	}
	h := r.hold
	h.s.lock()
	leased := slices.DeleteFunc(slices.Clone(h.inheritedFrom), func(p *hold) bool { return p.released || p.leaseMS == 0 })
	h.s.unlock()
	for _, parent := range leased {
		// A parent that is not held was either released, which is harmless, or lost, which Check reports.
		if err := parent.renew(ctx, &noOptions, nil); err != nil && reasonOf(err) != apierror.NotHolder {
			return err
		}
		if err := r.Check(); err != nil {
			return err
		}
	}
	if err := h.renew(ctx, opts, trace); err != nil {
		return err
	}
	return r.Check()
}

// Release gives up r, and waits for the server if that ends the grant or a re-entry that the server has counted.
// Before it waits, it calls submitted. Later calls do nothing. trace may be nil.
//
// Even if ctx is done, Release waits for ReleaseGrace. After an *Interrupted, the session keeps retrying.
func (r *Reference) Release(ctx context.Context, trace *Trace, submitted func()) (err error) {
	s := r.hold.s
	timeout := max(s.cfg.CallTimeout, ReleaseGrace)
	s.lock()
	if r.released {
		s.unlock()
		return nil
	}
	r.markReleasedLocked()
	registration := r.hold.endInnerUseLocked(r.inner)
	o := r.hold.unrefLocked()
	if o != nil {
		o.trace = trace
	}
	if o != nil && s.submitLocked(o, timeout) != nil {
		o = nil // the session has ended, and the grant with it
	}
	s.unlock()

	submitted()
	if registration != nil {
		defer func() { err = cmp.Or(err, registration.Release(ctx, trace, func() {})) }()
	}
	if o == nil {
		return nil
	}
	if !s.awaitRelease(ctx, o, timeout) {
		s.lock()
		defer s.unlock()
		return o.interruptedLocked("release " + o.label)
	}
	err = s.ops.recycle(o)
	switch reasonOf(err) {
	case apierror.SessionExpired, apierror.SessionNotFound, apierror.Closed:
		return nil
	}
	return err
}

// awaitRelease reports whether a release has finished in time. Even if ctx is done, it waits until 5s after the
// release was submitted (HF-11.9).
func (s *Session) awaitRelease(ctx context.Context, o *op, timeout time.Duration) bool {
	if ctx.Done() == nil {
		<-o.wake
	} else if !awaitSignal(ctx, o.wake) && !s.awaitGracePeriod(o, timeout) {
		return false
	}
	return !o.timedOut
}

// awaitGracePeriod waits for the rest of the grace period, and reports whether the caller was
// woken.
func (s *Session) awaitGracePeriod(o *op, timeout time.Duration) bool {
	grace := time.NewTimer(o.deadline - timeout + ReleaseGrace - s.elapsed())
	defer grace.Stop()
	select {
	case <-o.wake:
		return true
	case <-grace.C:
		return s.stopWaiting(o)
	}
}

// Discard releases a reference that the application never received, in the background (HF-11.9). The minimum
// hold of a new grant is waived (HF-11.26).
func (r *Reference) Discard() {
	r.hold.s.lock()
	defer r.hold.s.unlock()
	r.discardLocked()
}

func (r *Reference) discardLocked() {
	r.markReleasedLocked()
	r.hold.dropLocked(r.inner, r.created)
}

// dropLocked gives up a reference in the background. use is nil unless it is an inner use.
func (h *hold) dropLocked(use *innerUse, unused bool) {
	if registration := h.endInnerUseLocked(use); registration != nil {
		registration.discardLocked()
	}
	h.unrefInBackgroundLocked(unused)
}

// markReleasedLocked unsubscribes r from losses and cancels its contexts.
func (r *Reference) markReleasedLocked() {
	r.released, r.lostBeforeRelease = true, r.hold.lost != nil
	r.cleanup.Stop()
	if r.hold.reuse != nil {
		r.endUseLocked()
	}
	r.hold.lostChans = slices.DeleteFunc(r.hold.lostChans, func(lost chan struct{}) bool { return lost == r.lost })
	r.eachHold(func(h *hold) {
		delete(h.subscribers, r)
		if h.lost != nil && r.cancelCause == nil {
			r.cancelCause = h.lost.exported
		}
	})
	if r.cancel != nil || r.cancelBlock != nil {
		r.cancelLocked(r.releasedError())
	}
}

func (r *Reference) releasedError() error {
	return r.hold.s.cfg.Export(&apierror.Error{Reason: apierror.Released, Message: r.hold.name + " was released"})
}
