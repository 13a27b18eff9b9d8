package holdfast

import (
	"context"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// hold is one grant of the session. Several handles may share it: an owner that acquires what it
// holds already gets another handle of the same hold. Everything but the first group is guarded by
// the session's mutex.
type hold struct {
	s     *session
	owner *owner
	id    int64
	name  string // of its claims when it was granted, for messages

	lossCtx       context.Context // ends when the lock is lost, and only then; nil until asked for
	cancelLossCtx context.CancelCauseFunc
	lostChans     []chan struct{}      // of the handles that have asked for Lost, and are not released
	subscribers   map[*Handle]struct{} // whose contexts end with its loss: see context.go
	convertPermit chan struct{}        // holds one token: who takes it may convert; nil until asked for

	token          int64
	claims         []Claim
	claimsAt       Stamp // of the answer that told them
	refs           int   // handles that are not released
	depth          int   // how many releases the server expects; never more than uses
	released       bool  // given back, as far as this process is concerned
	converting     bool
	reentered      bool  // by an answer, since the conversion began: somebody may rely on the new mode
	heapPos        int32 // among the session's timed holds, from 1; 0 means none
	leaseMS        int64 // deadlines in cluster time; 0 means none
	maxHoldMS      int64
	grantedAt      uint64 // index
	unverifiedUpTo uint64 // index up to which its end may not have been told; 0 means it was looked at
	lost           *LostError
	indexed        []Claim // under whose names its owner finds it; nil if it is one of the few

	inheritedFrom []*hold        // parents whose token it shares (HF-5.4)
	inheritors    map[*hold]bool // held children that share its token
}

// acquireAlloc is what one acquire makes if it is granted, in one piece. If it is not a new grant, or
// not for a new owner, some of it stays empty.
type acquireAlloc struct {
	owner  owner
	hold   hold
	handle Handle
}

// addGrantLocked takes a grant that an answer or event brought: a new hold, or one more use of one.
func (s *session) addGrantLocked(o *op, g *v1.Grant, stamp *v1.Stamp) *hold {
	if h := s.holds[g.GetId()]; h != nil {
		h.refs++
		h.depth++
		h.reentered = true
		h.updateLocked(g, stamp)
		return h
	}
	h := o.hold
	h.s, h.owner, h.id, h.name = s, o.owner, g.GetId(), o.label
	h.claims = o.claims // a grant that has ended since comes without
	h.refs, h.depth, h.grantedAt = 1, 1, stamp.GetIndex()
	h.updateLocked(g, stamp)
	s.holds[h.id] = h
	o.owner.holds.add(h)
	if len(s.earlyLosses) > 0 {
		if e := s.earlyLosses[h.id]; e != nil {
			h.markLostLocked(lostReasonFromProto(e.GetEnded()), e.GetDetail())
		}
	}
	if s.pendingReleases[h.id] > 0 && h.lost == nil {
		s.releasePendingLocked(h.owner, h.id, h.name)
	}
	if s.streamStarted && h.grantedAt < s.streamStart && h.lost == nil {
		s.verifyHoldLocked(h)
	}
	return h
}

// lossContextLocked is the context that ends when the lock is lost.
func (h *hold) lossContextLocked() context.Context {
	if h.lossCtx == nil {
		h.lossCtx, h.cancelLossCtx = context.WithCancelCause(context.Background())
		if h.lost != nil {
			h.cancelLossCtx(h.lost)
		}
	}
	return h.lossCtx
}

// convertPermitLocked is the channel whose one token allows to convert.
func (h *hold) convertPermitLocked() chan struct{} {
	if h.convertPermit == nil {
		h.convertPermit = make(chan struct{}, 1)
		h.convertPermit <- struct{}{}
	}
	return h.convertPermit
}

// updateLocked takes what an answer says about the grant as it was then. Answers of two batches may come the
// other way round.
func (h *hold) updateLocked(g *v1.Grant, stamp *v1.Stamp) {
	if g == nil {
		return
	}
	h.token = max(h.token, g.GetToken())
	if asOf := stampFromProto(stamp); len(g.GetClaims()) > 0 && !asOf.before(h.claimsAt) {
		h.claimsAt = asOf
		if !sameClaims(h.claims, g.GetClaims()) {
			h.claims = claimsFromProto(g.GetClaims())
		}
	}
	h.leaseMS = max(h.leaseMS, g.GetDeadlines().GetLeaseMs())
	h.maxHoldMS = max(h.maxHoldMS, g.GetDeadlines().GetMaxHoldMs())
	h.s.extendDeadlineLocked(g.GetDeadlines())
	if h.deadlineLocked() > 0 && h.lost == nil && !h.released {
		h.s.timed.put(h)
		if h.validUntilLocked() < h.s.nextCheck {
			h.s.checkTimer.Reset(0)
		}
	}
}

func sameClaims(have []Claim, received []*v1.Claim) bool {
	return slices.EqualFunc(have, received, func(h Claim, t *v1.Claim) bool {
		return h.Name == t.GetName() && modeToProto(h.Mode) == t.GetMode()
	})
}

// coversLocked says whether the hold makes every one of the claims superfluous.
func (h *hold) coversLocked(claims []Claim) bool {
	for _, want := range claims {
		covered := false
		for _, have := range h.claims {
			covered = covered || have.Name == want.Name && have.Mode.covers(want.Mode)
		}
		if !covered {
			return false
		}
	}
	return true
}

// hasNameLocked says whether a name is one of those held.
func (h *hold) hasNameLocked(name string) bool {
	return slices.ContainsFunc(h.claims, func(c Claim) bool { return c.Name == name })
}

// validUntilLocked is until when the hold may be relied on: the earliest of its session, lease and
// longest hold.
func (h *hold) validUntilLocked() time.Duration {
	if deadline := h.deadlineLocked(); deadline > 0 {
		return h.s.validUntilLocked(min(deadline, h.s.deadlineMS))
	}
	return h.s.validUntilLocked(h.s.deadlineMS)
}

// deadlineLocked is the earlier of its own deadlines, in cluster time; 0 if it has none.
func (h *hold) deadlineLocked() int64 {
	if h.leaseMS > 0 && h.maxHoldMS > 0 {
		return min(h.leaseMS, h.maxHoldMS)
	}
	return max(h.leaseMS, h.maxHoldMS)
}

// checkLocked is nil while the hold may be relied on; it looks at the clock, and a hold that has
// passed its deadline is lost from that moment (HF-11.2).
func (h *hold) checkLocked() error {
	for _, parent := range h.inheritedFrom {
		parent.expireLocked()
	}
	h.expireLocked()
	if h.lost != nil {
		return h.lost
	}
	return nil
}

// expireLocked marks the hold as lost if its own deadline, or that of the session, has passed.
func (h *hold) expireLocked() {
	if h.lost == nil && !h.released && h.s.ended == nil {
		now := h.s.clock.Now()
		switch {
		case h.s.validUntilLocked(h.s.deadlineMS) <= now:
			h.s.markLostLocked(LostExpired, "no renewal got through in time", true)
		case h.validUntilLocked() <= now:
			h.markLostLocked(LostExpired, "its lease or longest hold ran out")
		}
	}
}

// markLostLocked makes the hold lost, for good.
func (h *hold) markLostLocked(reason LostReason, detail string) {
	if h.lost != nil || h.released {
		return
	}
	h.lost = &LostError{Name: h.name, Token: h.token, Reason: reason, Detail: detail}
	h.s.pendingReleases[h.id] = h.depth
	h.removeLocked()
	for subscriber := range h.subscribers {
		subscriber.cancelLocked(h.lost)
	}
	for _, lost := range h.lostChans {
		close(lost)
	}
	if h.cancelLossCtx != nil {
		h.cancelLossCtx(h.lost)
	}
	h.s.c.telemetry.recordLoss(reason)
	for child := range h.inheritors {
		child.inheritLossLocked(h)
	}
}

// notHeldLocked makes the hold lost since the service does not know it any more. Why it ended is mostly
// forgotten there too; but what may still be relied on has not run out (HF-2.6): somebody took it away.
func (h *hold) notHeldLocked(ended EndReason) {
	if ended == "" && h.checkLocked() == nil {
		h.markLostLocked(LostRevoked, "")
		return
	}
	h.markLostLocked(lostReasonOf(ended), "")
}

// removeLocked takes the hold out of the session.
func (h *hold) removeLocked() {
	delete(h.s.holds, h.id)
	h.s.timed.remove(h)
	h.owner.holds.remove(h)
	h.unverifiedUpTo = 0
	for _, parent := range h.inheritedFrom {
		delete(parent.inheritors, h)
	}
}

// newHandle makes a handle of a hold in its room.
func newHandle(ctx context.Context, hd *hold, alloc *acquireAlloc) (*Handle, error) {
	h := &alloc.handle
	h.hold, h.acquireCtx = hd, ctx
	h.updateReservation()
	if t := hd.s.c.telemetry; t.enabled(ctx) {
		h.acquiredAt = time.Now()
		h.startHoldSpan(t)
	}
	if h.run != nil && !h.run.add(h) {
		_ = h.Release(ctx) // it goes on in the background
		return nil, &Error{Reason: ReasonReleased, Message: hd.name + " was released, since its Run had ended"}
	}
	return h, nil
}

// startHoldSpan begins the span of the hold, which ends with the handle's context.
func (h *Handle) startHoldSpan(t *telemetry) {
	base, span := t.startHold(context.WithoutCancel(h.acquireCtx), h.hold)
	h.acquireCtx = base
	if !span.IsRecording() {
		return
	}
	ctx := h.Context()
	context.AfterFunc(ctx, func() {
		span.SetAttributes(attribute.String("holdfast.end", context.Cause(ctx).Error()))
		span.End()
	})
}

// markReleasedLocked is what a release does to the handle.
func (h *Handle) markReleasedLocked() {
	h.released, h.lostBeforeRelease = true, h.hold.lost != nil
	h.hold.lostChans = slices.DeleteFunc(h.hold.lostChans, func(lost chan struct{}) bool { return lost == h.lost })
	if h.leaveRun != nil {
		h.leaveRun()
		h.run.recordLoss(h.hold.lost)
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
	return &Error{Reason: ReasonReleased, Message: h.name + " was released"}
}

// release gives up this handle's use of the hold, and with the last use the grant.
func (h *Handle) release(ctx context.Context) error {
	s := h.hold.s
	timeout := max(s.c.cfg.callTimeout, releaseGrace)
	s.lock()
	if h.released {
		s.unlock()
		return nil
	}
	defer h.updateReservation() // only after the response, or a sibling could overtake the release and reuse the token
	h.markReleasedLocked()
	o := h.hold.unrefLocked()
	if o != nil && s.submitLocked(o, timeout) != nil {
		o = nil // the session is over, and the grant with it
	}
	s.unlock()

	if h.run != nil {
		h.run.remove(h)
	}
	if !h.acquiredAt.IsZero() {
		s.c.telemetry.recordRelease(h.acquireCtx, time.Since(h.acquiredAt))
	}
	if o == nil {
		return nil
	}
	if cause := s.awaitRelease(ctx, o, timeout); cause != nil {
		return interruptedError(cause, cause, "release "+o.label, s.c.lastError())
	}
	_, err := s.c.ops.recycle(o)
	switch reasonOf(err) {
	case ReasonSessionExpired, ReasonSessionNotFound, ReasonClosed:
		return nil
	}
	return err
}

// awaitRelease waits for the outcome of a release. If the caller goes, it waits until 5 s after the
// beginning (HF-11.9). It returns nil if the outcome is known.
func (s *session) awaitRelease(ctx context.Context, o *op, timeout time.Duration) error {
	if ctx.Done() == nil {
		<-o.wake
	} else if !awaitSignal(ctx, o.wake) && !s.awaitGracePeriod(o, timeout) {
		return context.Canceled
	}
	if o.timedOut {
		return context.DeadlineExceeded
	}
	return nil
}

// awaitGracePeriod waits on for the wake-up of a release whose caller has gone, and says whether it came.
func (s *session) awaitGracePeriod(o *op, timeout time.Duration) bool {
	grace := time.NewTimer(o.deadline - timeout + releaseGrace - s.elapsed())
	defer grace.Stop()
	select {
	case <-o.wake:
		return true
	case <-grace.C:
		return s.stopWaiting(o)
	}
}

// unrefLocked takes one use from the hold. It returns the release to send; nil if none is due,
// because the grant is lost or because another handle of the same grant was counted here alone.
func (h *hold) unrefLocked() *op {
	h.refs--
	if h.refs >= h.depth || h.lost != nil {
		return nil
	}
	h.depth--
	if h.refs == 0 {
		h.released = true
		h.removeLocked()
	}
	return releaseOp(h.owner, h.id, h.name)
}

func releaseOp(own *owner, grantID int64, name string) *op {
	o := own.s.c.ops.get()
	o.kind, o.owner, o.label, o.grant = opRelease, own, name, grantID
	return o
}

// renew renews the lease, and those of the parents whose token the handle inherited.
func (h *Handle) renew(ctx context.Context) error {
	if err := h.Check(); err != nil {
		return err
	}
	h.hold.s.lock()
	leased := slices.DeleteFunc(slices.Clone(h.hold.inheritedFrom), func(p *hold) bool { return p.released || p.leaseMS == 0 })
	h.hold.s.unlock()
	for _, parent := range leased {
		// A parent that is not held was either released, which is harmless, or lost, which Check reports.
		if err := parent.renew(ctx); err != nil && reasonOf(err) != ReasonNotHolder {
			return err
		}
		if err := h.Check(); err != nil {
			return err
		}
	}
	if err := h.hold.renew(ctx); err != nil {
		return err
	}
	return h.Check()
}

func (h *hold) renew(ctx context.Context) error {
	o, s := renewOp(h), h.s
	if err := s.submit(o, s.c.responseTimeout(ctx, &acquireConfig{hasLimit: true})); err != nil {
		return err
	}
	if err := s.wait(ctx, o); err != nil {
		return err
	}
	return o.err
}

func renewOp(hd *hold) *op {
	return &op{kind: opRenew, owner: hd.owner, label: hd.name, hold: hd, grant: hd.id}
}
