package locktable

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// advanceTime advances cluster time and fires the timers that are due. The batch's renewals are
// applied first, so they win over an expiry in the same batch (HF-2.8). Timers that exceed the batch's
// steps fire in the next one, which is safe because an expiry may be late (HF-2.7).
func (t *Table) advanceTime(stamp lockcmd.Millis, commands []lockcmd.Command) {
	t.globals.time = max(t.globals.time, stamp)
	t.allowed.expiryStart = t.meter.steps // for the review that lockcmd.BeginTerm may start
	for _, c := range commands {
		if c.MinVersion() <= t.batchVersion {
			t.keepAlive(c)
		}
	}
	t.allowed.expiryStart = t.meter.steps
	t.evictionsDone = t.evictEnded()
	for t.hasDueTimer() && t.mayFireTimers() {
		t.fireTimer(t.deadlines[0].timer)
	}
	t.endGraceIfDue()
}

func (t *Table) hasDueTimer() bool {
	return len(t.deadlines) > 0 && t.deadlines[0].at <= t.globals.time
}

// fireTimer applies one expiry and schedules its cleanup in the backlog.
func (t *Table) fireTimer(d *timer) {
	//exhaustive:enforce
	switch d.kind {
	case sessionTimer:
		s := t.sessions[lockcmd.SessionID(d.id.Entry)]
		if s.deadline != d.at { // renewed since the timer was set
			t.deadlines.set(d, s.deadline)
			return
		}
		t.endSession(s, lockcmd.SessionTTLExpired, "")
		t.enqueueBacklog(s.ns, &backlogItem{kind: itemEndSession, sessionID: s.id, session: s})
	case leaseTimer, maxHoldTimer:
		t.deadlines.remove(d)
		t.meter.add(entitySteps)
		switch g := t.grant(lockcmd.GrantID(d.id.Entry)); {
		case t.isV0() && g.isEnding():
		case !g.session().alive(): // Restore would set the timer again unless the grant itself is ending
			t.setEnding(g, g.session().ended, g.session().detail)
		case d.kind == leaseTimer:
			t.scheduleEnd(g, lockcmd.LeaseExpired, "")
		case d.at == g.maxHoldEnd():
			t.scheduleEnd(g, lockcmd.MaxHoldExpired, "")
		default:
			t.scheduleEnd(g, lockcmd.RevokedByOperator, g.notice.Reason)
		}
	case tombstoneTimer:
		t.deadlines.remove(d)
		ts := t.tombstones[lockcmd.GrantID(d.id.Entry)]
		t.store.touch(ts.header())
		ts.expired = true
		t.enqueueBacklog(ts.ns, &backlogItem{kind: itemEndTombstone, grant: ts.grant, tombstone: ts})
	case waitTimer:
		r := d.request
		t.expireWait(r)
		t.enqueueBacklog(r.ns, &backlogItem{kind: itemEndWait, arrival: r.arrival, request: r})
	}
}

// scheduleEnd marks a grant as ending and schedules its removal in the backlog.
func (t *Table) scheduleEnd(g *grant, reason lockcmd.EndReason, detail string) {
	t.setEnding(g, reason, detail)
	t.enqueueBacklog(g.session().ns, &backlogItem{kind: itemEndGrant, grant: g.id})
}

func (t *Table) extendIfAlive(id lockcmd.SessionID, principal string) {
	if s := t.session(id); s != nil && s.alive() && s.principal == principal {
		t.extendSession(s)
	}
}

// extendCaller renews the caller's session if it is in the expected namespace.
func (t *Table) extendCaller(c *lockcmd.Caller, namespace string) {
	if t.session(c.Session).inNamespace(namespace) {
		t.extendIfAlive(c.Session, c.Principal)
	}
}

// renewBeforeExpiry extends a lease before the batch's timers fire, provided that the Renew is
// authorized and is not a retry.
func (t *Table) renewBeforeExpiry(c *lockcmd.Renew) {
	s := t.session(c.Session)
	if !s.inNamespace(c.Namespace) || !s.alive() || s.principal != c.Principal {
		return
	}
	if id := c.Request; id != 0 {
		if id <= max(s.floor, c.Acked) || t.findDedupEntry(s, id) != nil || s.waitsByID[id] != nil {
			return
		}
	}
	g := t.liveGrant(s, c.Grant)
	if g == nil || (c.Lease != 0 || c.MinHold != 0) && !t.mayCheckRenewals() {
		return
	}
	denied := firstDenied(t.accessOf(c.Sender()), policy.Lock, s.namespace, g.claimsToAuthorize(c))
	if denied == "" && t.changeViolation(g, c.Lease, c.MinHold) == nil {
		t.renewLease(g, c.Lease)
	}
}

// NextDeadline returns the earliest cluster time at which something may expire. ok is false if
// nothing depends on time advancing.
func (t *Table) NextDeadline() (at lockcmd.Millis, ok bool) {
	switch {
	case t.inGrace() && (len(t.deadlines) == 0 || t.globals.graceEnd < t.deadlines[0].at):
		return t.globals.graceEnd, true
	case len(t.deadlines) > 0:
		return t.deadlines[0].at, true
	case t.globals.memoryFull, t.mayRunOutOfBytes() && t.endedSessions.len()+t.cancelledNonces.len() > 0:
		// Time must advance so that ended sessions are evicted.
		return t.globals.time + endedSessionRetention, true
	}
	return 0, false
}

// refreshFirstTimer reschedules renewed sessions at the top of the timer heap, which keeps
// NextDeadline accurate.
func (t *Table) refreshFirstTimer() {
	for len(t.deadlines) > 0 && t.deadlines[0].kind == sessionTimer {
		d := t.deadlines[0].timer
		s := t.sessions[lockcmd.SessionID(d.id.Entry)]
		if s.deadline == d.at {
			return
		}
		t.deadlines.set(d, s.deadline)
	}
}
