package session

import (
	"context"
	"slices"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// hold is the client's record of one grant. A re-entrant acquire creates another Reference for the
// same hold. The first group of fields is immutable; the others are guarded by Session.mu.
type hold struct {
	s     *Session
	owner *Owner
	id    int64
	name  string // label for error messages, from the original claims
	reuse *reuse // nil unless the grant is cached
	// queued is true if the acquire that created the grant had to wait.
	queued bool

	lossCtx       context.Context // cancelled on loss but not on release; created on demand
	cancelLossCtx context.CancelCauseFunc
	lostChans     []chan struct{}         // the Lost channels of unreleased references
	subscribers   map[*Reference]struct{} // references whose contexts are cancelled on loss
	convertPermit chan struct{}           // binary semaphore that serializes conversions; created on demand

	token          int64
	claims         []Claim
	claimsAt       logPosition // of the response that reported claims
	refs           int         // number of unreleased references
	abandoned      int         // how many of refs have become unreachable
	depth          int         // number of releases that the server expects; at most refs, unless the grant is idle
	released       bool        // the last reference was released; the RPC may still be in flight
	converting     bool
	warned         bool  // it has been logged as the blocker of an acquire
	reentered      bool  // the server granted a re-entry since the last conversion began
	heapPos        int32 // 1-based position in Session.timed; 0 if absent
	leaseMS        int64 // this and maxHoldMS are deadlines in cluster time; 0 means none
	maxHoldMS      int64
	grantedAt      uint64 // log index
	unverifiedUpTo uint64 // loss events up to this log index may have been missed; 0 if none
	lost           *Loss
	indexed        []Claim // its keys in holdIndex.byName; nil if unindexed

	notice           *v1.ReleaseNotice // the most urgent release request; nil if there is none
	releaseRequested chan struct{}     // closed when notice is first set; created on demand

	inheritedFrom []*hold        // parents whose token it shares (HF-5.4)
	inheritors    map[*hold]bool // held children that share its token
	registers     *hold          // for the registration of an inner use, the cached grant; otherwise nil

	onEnd func(recalled bool) // see Grant.OnEnd
}

// logPosition identifies a command in the replicated log.
type logPosition struct {
	index  uint64
	offset uint32
}

func (p logPosition) before(other logPosition) bool {
	return p.index < other.index || p.index == other.index && p.offset < other.offset
}

// addGrantLocked records a grant for o. It creates a hold, or adds a reference to an existing one.
func (s *Session) addGrantLocked(o *op, g *v1.Grant, stamp *v1.Stamp) *hold {
	if h := s.holds[g.GetId()]; h != nil {
		h.refs++
		h.depth++
		h.reentered = true
		h.updateLocked(g, stamp)
		return h
	}
	h := &o.owner.first
	if h.s != nil {
		h = new(hold)
	}
	o.created = true
	h.s, h.owner, h.id, h.name = s, o.owner, g.GetId(), o.label
	h.claims = o.claims // the response omits the claims if the grant has already ended
	h.refs, h.depth, h.grantedAt, h.queued = 1, 1, stamp.GetIndex(), o.waiting || o.reported
	if g.GetCached() {
		h.startReuseLocked(o.sentAt)
	}
	h.updateLocked(g, stamp)
	s.holds[h.id] = h
	o.owner.holds.add(h)
	if len(s.earlyEvents) > 0 {
		if e := s.earlyEvents[h.id]; e != nil {
			h.applyEventLocked(e)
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

// applyEventLocked applies a LOST or RELEASE_REQUESTED event.
func (h *hold) applyEventLocked(e *v1.EventsResponse) {
	if e.GetKind() == v1.SessionEventKind_SESSION_EVENT_KIND_LOST {
		h.markLostLocked(LossReasonOf(e.GetEnded()), e.GetDetail())
	} else {
		h.requestReleaseLocked(e.GetGrant().GetReleaseRequested())
	}
}

// lossContextLocked returns a context that is cancelled when the hold is lost.
func (h *hold) lossContextLocked() context.Context {
	if h.lossCtx == nil {
		h.lossCtx, h.cancelLossCtx = context.WithCancelCause(context.Background())
		if h.lost != nil {
			h.cancelLossCtx(h.lost.exported)
		}
	}
	return h.lossCtx
}

// convertPermitLocked returns the hold's conversion semaphore. Receive to acquire it; send to
// release it.
func (h *hold) convertPermitLocked() chan struct{} {
	if h.convertPermit == nil {
		h.convertPermit = make(chan struct{}, 1)
		h.convertPermit <- struct{}{}
	}
	return h.convertPermit
}

// updateLocked merges the state of the grant as of stamp. Concurrent batches can return out of
// order, so older values never replace newer ones.
func (h *hold) updateLocked(g *v1.Grant, stamp *v1.Stamp) {
	if g == nil {
		return
	}
	h.token = max(h.token, g.GetToken())
	if asOf := (logPosition{stamp.GetIndex(), stamp.GetOffset()}); len(g.GetClaims()) > 0 && !asOf.before(h.claimsAt) {
		h.claimsAt = asOf
		if !sameClaims(h.claims, g.GetClaims()) {
			h.claims = ClaimsFromProto(g.GetClaims())
		}
	}
	h.leaseMS = max(h.leaseMS, g.GetDeadlines().GetLeaseMs())
	h.maxHoldMS = max(h.maxHoldMS, g.GetDeadlines().GetMaxHoldMs())
	h.s.extendDeadlineLocked(g.GetDeadlines())
	h.requestReleaseLocked(g.GetReleaseRequested())
	h.scheduleExpiryLocked()
}

// scheduleExpiryLocked must be called whenever deadlineLocked changes.
func (h *hold) scheduleExpiryLocked() {
	if h.deadlineLocked() > 0 && h.lost == nil && !h.released {
		h.s.timed.put(h)
		if h.validUntilLocked() < h.s.nextCheck {
			h.s.checkTimer.Reset(0)
		}
	}
}

func sameClaims(have []Claim, received []*v1.Claim) bool {
	return slices.EqualFunc(have, received, func(h Claim, t *v1.Claim) bool { return h.equal(claimFromProto(t)) })
}

// coversLocked reports whether the hold has every one of the claims, in the same or a stronger
// mode. Permits are never covered (HF-11.25).
func (h *hold) coversLocked(claims []Claim) bool {
	for _, want := range claims {
		covered := false
		for _, have := range h.claims {
			covered = covered || have.Name == want.Name && covers(have.Mode, want.Mode)
		}
		if !covered || want.Take != 0 {
			return false
		}
	}
	return true
}

func (h *hold) hasNameLocked(name string) bool {
	return slices.ContainsFunc(h.claims, func(c Claim) bool { return c.Name == name })
}

// validUntilLocked returns the local time at which the session, the lease or the maximum hold time
// expires, whichever is first.
func (h *hold) validUntilLocked() time.Duration {
	if deadline := h.deadlineLocked(); deadline > 0 {
		return h.s.validUntilLocked(min(deadline, h.s.deadlineMS))
	}
	return h.s.validUntilLocked(h.s.deadlineMS)
}

// deadlineLocked returns the earliest of leaseMS, maxHoldMS and the time of a revocation, or 0 if none
// is set.
func (h *hold) deadlineLocked() int64 {
	return earlierDeadline(earlierDeadline(h.leaseMS, h.maxHoldMS), h.notice.GetDeadlineMs())
}

// earlierDeadline returns the earlier of two deadlines, where 0 means none.
func earlierDeadline(a, b int64) int64 {
	if a > 0 && b > 0 {
		return min(a, b)
	}
	return max(a, b)
}

// checkLocked returns the exported loss if the hold is lost. It reads the clock, so it detects expiry
// even if no timer has fired yet (HF-11.2).
func (h *hold) checkLocked() error {
	now := h.s.clock.Now()
	for _, parent := range h.inheritedFrom {
		parent.expireLocked(now)
	}
	h.expireLocked(now)
	if h.lost != nil {
		return h.lost.exported
	}
	return nil
}

// expireLocked marks the hold as lost if its own deadline, or that of the session, has passed.
func (h *hold) expireLocked(now time.Duration) {
	if h.lost == nil && !h.released && h.s.ended == nil {
		switch {
		case h.s.validUntilLocked(h.s.deadlineMS) <= now:
			h.s.expireLocked()
		case h.validUntilLocked() > now:
		case h.deadlineLocked() == h.notice.GetDeadlineMs():
			h.markLostLocked(LostRevoked, h.notice.GetReason())
		default:
			h.markLostLocked(LostExpired, "the lease or maximum hold time elapsed")
		}
	}
}

// markLostLocked permanently marks the hold as lost, and notifies its references and the holds that
// inherited its token.
func (h *hold) markLostLocked(reason LossReason, detail string) {
	if h.lost != nil || h.released {
		return
	}
	h.lost = &Loss{Name: h.name, Token: h.token, Reason: reason, Detail: detail}
	h.lost.exported = h.s.cfg.Export(h.lost)
	h.s.pendingReleases[h.id] = h.depth
	h.removeLocked()
	for subscriber := range h.subscribers {
		subscriber.cancelLocked(h.lost.exported)
	}
	for _, lost := range h.lostChans {
		close(lost)
	}
	if h.cancelLossCtx != nil {
		h.cancelLossCtx(h.lost.exported)
	}
	if h.inUseLocked() {
		h.s.cfg.OnLoss(reason)
	}
	for child := range h.inheritors {
		child.inheritLossLocked(reason, detail)
	}
	if h.registers != nil && h.registers.lost == nil {
		h.registers.inheritLossLocked(reason, detail)
	}
	h.endedLocked()
}

// inUseLocked reports whether the application has a handle for the grant.
func (h *hold) inUseLocked() bool { return h.refs > 0 && h.registers == nil }

// holdsAnythingLocked ignores idle grants.
func (s *Session) holdsAnythingLocked() bool {
	for _, h := range s.holds {
		if h.inUseLocked() {
			return true
		}
	}
	return false
}

// notHeldLocked marks the hold as lost after a NOT_HOLDER error. The server usually no longer knows
// the reason. A hold that is still valid locally cannot have expired (HF-2.6), so it must have been
// revoked.
func (h *hold) notHeldLocked(ended v1.EndReason) {
	if ended == v1.EndReason_END_REASON_UNSPECIFIED && h.checkLocked() == nil {
		h.markLostLocked(LostRevoked, "")
		return
	}
	h.markLostLocked(LossReasonOf(ended), "")
}

// removeLocked removes the hold from the indexes of its session, owner and parents.
func (h *hold) removeLocked() {
	delete(h.s.holds, h.id)
	h.s.timed.remove(h)
	h.owner.holds.remove(h)
	h.unverifiedUpTo = 0
	h.s.notifyCloseLocked()
	if h.reuse != nil {
		h.reuse.timer.Stop()
	}
	for _, parent := range h.inheritedFrom {
		delete(parent.inheritors, h)
	}
}

// unrefLocked drops one reference and returns the release to send. It returns nil if the hold is
// lost or becomes idle, or if the reference came from a local re-entry that the server never counted.
func (h *hold) unrefLocked() *op {
	h.refs--
	if h.refs >= h.depth || h.lost != nil || h.reuse != nil && !h.reuse.retired {
		return nil
	}
	h.depth--
	o := releaseOp(h.owner, h.id, h.name)
	if h.refs == 0 {
		h.released, o.hold = true, h
		h.removeLocked()
	}
	return o
}

// unrefInBackgroundLocked drops one reference, and does not wait for the release. unused waives the minimum hold.
func (h *hold) unrefInBackgroundLocked(unused bool) {
	if o := h.unrefLocked(); o != nil && h.s.ended == nil {
		o.unused = unused
		h.s.enqueueLocked(o)
		h.s.flushLocked()
	}
}

func releaseOp(own *Owner, grantID int64, name string) *op {
	o := own.s.ops.get()
	o.kind, o.owner, o.label, o.grant = opRelease, own, name, grantID
	return o
}

func (h *hold) renew(ctx context.Context, cfg *Options, trace *Trace) error {
	o, s := renewOp(h), h.s
	o.cfg, o.trace = cfg, trace
	noWait := Options{HasLimit: true}
	if err := s.execute(ctx, o, noWait.ResponseTimeout(ctx, s.cfg.CallTimeout)); err != nil {
		return err
	}
	return o.err
}

func renewOp(hd *hold) *op {
	return &op{kind: opRenew, owner: hd.owner, label: hd.name, hold: hd, grant: hd.id, cfg: &noOptions}
}

// inherit ties the hold to the parents whose token it shares, so that it is lost with them.
func (h *hold) inherit(around []*Reference) {
	if len(around) == 0 {
		return
	}
	h.s.lock()
	defer h.s.unlock()
	for _, r := range around {
		parent := r.hold
		if parent.token != h.token || h.lost != nil || parent.inheritors[h] {
			continue
		}
		if parent.lost != nil {
			h.inheritLossLocked(parent.lost.Reason, parent.lost.Detail)
			return
		}
		if parent.inheritors == nil {
			parent.inheritors = map[*hold]bool{}
		}
		parent.inheritors[h] = true
		h.inheritedFrom = append(h.inheritedFrom, parent)
	}
}

// inheritLossLocked marks the hold as lost with a parent, and releases its grant, which the server would otherwise keep.
func (h *hold) inheritLossLocked(reason LossReason, detail string) {
	h.markLostLocked(reason, detail)
	if h.s.ended == nil {
		h.s.releasePendingLocked(h.owner, h.id, h.name)
	}
}
