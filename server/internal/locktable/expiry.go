package locktable

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/admit"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// advanceTime advances cluster time and fires the timers that are due. The batch's renewals are
// applied first, so they win over an expiry in the same batch (HF-2.8). Timers that exceed the batch's
// steps fire in the next one, which is safe because an expiry may be late (HF-2.7).
func (t *engine) advanceTime(stamp lockcmd.Millis, commands []lockcmd.Command) {
	t.state.Globals.Time = max(t.state.Globals.Time, stamp)
	t.allowed.expiryStart = t.state.Meter.Steps // for the review that lockcmd.BeginTerm may start
	for _, c := range commands {
		if c.MinVersion() <= t.state.BatchVersion {
			t.keepAlive(c)
		}
	}
	t.allowed.expiryStart = t.state.Meter.Steps
	t.evictionsDone = t.evictEnded()
	for t.state.HasDueTimer() && t.mayFireTimers() {
		t.fireTimer(t.state.Deadlines[0].Timer)
	}
	t.endGraceIfDue()
}

// fireTimer applies one expiry and schedules its cleanup in the backlog.
func (t *engine) fireTimer(d *state.Timer) {
	//exhaustive:enforce
	switch d.Kind {
	case state.SessionTimer:
		s := t.state.Sessions[lockcmd.SessionID(d.ID.Entry)]
		if s.Deadline != d.At { // renewed since the timer was set
			t.state.Deadlines.Set(d, s.Deadline)
			return
		}
		t.endSession(s, lockcmd.SessionTTLExpired, "")
		t.state.EnqueueBacklog(s.NS, &state.BacklogItem{Kind: state.ItemEndSession, SessionID: s.ID, Session: s})
	case state.LeaseTimer, state.MaxHoldTimer:
		t.state.Deadlines.Remove(d)
		t.state.Meter.Add(state.EntitySteps)
		switch g := t.state.Grant(lockcmd.GrantID(d.ID.Entry)); {
		case t.state.IsV0() && g.IsEnding():
		case !g.Session().Alive(): // Restore would set the timer again unless the grant itself is ending
			t.setEnding(g, g.Session().Ended, g.Session().Detail)
		case d.Kind == state.LeaseTimer:
			t.scheduleEnd(g, lockcmd.LeaseExpired, "")
		case d.At == g.MaxHoldEnd():
			t.scheduleEnd(g, lockcmd.MaxHoldExpired, "")
		default:
			t.scheduleEnd(g, lockcmd.RevokedByOperator, g.Notice.Reason)
		}
	case state.TombstoneTimer:
		t.state.Deadlines.Remove(d)
		ts := t.state.Tombstones[lockcmd.GrantID(d.ID.Entry)]
		t.state.Store.Touch(ts.Header())
		ts.Expired = true
		t.state.EnqueueBacklog(ts.NS, &state.BacklogItem{Kind: state.ItemEndTombstone, Grant: ts.Grant, Tombstone: ts})
	case state.WaitTimer:
		r := d.Request
		t.expireWait(r)
		t.state.EnqueueBacklog(r.NS, &state.BacklogItem{Kind: state.ItemEndWait, Arrival: r.Arrival, Request: r})
	}
}

// scheduleEnd marks a grant as ending and schedules its removal in the backlog.
func (t *engine) scheduleEnd(g *state.Grant, reason lockcmd.EndReason, detail string) {
	t.setEnding(g, reason, detail)
	t.state.EnqueueBacklog(g.Session().NS, &state.BacklogItem{Kind: state.ItemEndGrant, Grant: g.ID})
}

func (t *engine) extendIfAlive(id lockcmd.SessionID, principal string) {
	if s := t.state.Session(id); s != nil && s.Alive() && s.Principal == principal {
		t.extendSession(s)
	}
}

// extendCaller renews the caller's session if it is in the expected namespace.
func (t *engine) extendCaller(c *lockcmd.Caller, namespace string) {
	if t.state.Session(c.Session).InNamespace(namespace) {
		t.extendIfAlive(c.Session, c.Principal)
	}
}

// renewBeforeExpiry extends a lease before the batch's timers fire, provided that the Renew is
// authorized and is not a retry.
func (t *engine) renewBeforeExpiry(c *lockcmd.Renew) {
	s := t.state.Session(c.Session)
	if !s.InNamespace(c.Namespace) || !s.Alive() || s.Principal != c.Principal {
		return
	}
	if id := c.Request; id != 0 {
		if id <= max(s.Floor, c.Acked) || t.state.FindDedupEntry(s, id) != nil || s.WaitsByID[id] != nil {
			return
		}
	}
	g := t.state.LiveGrant(s, c.Grant)
	if g == nil || (c.Lease != 0 || c.MinHold != 0 || c.SetMetadata) && !t.mayCheckRenewals() {
		return
	}
	denied := admit.FirstDenied(t.state.AccessOf(c.Sender()), policy.Lock, s.Namespace, admit.ClaimsToAuthorize(g, c))
	if denied == "" && admit.Durations(t.state, g, c.Lease, c.MinHold) == nil {
		t.renewLease(g, c.Lease)
	}
}

func (t *engine) NextDeadline() (at lockcmd.Millis, ok bool) {
	switch {
	case t.state.InGrace() && (len(t.state.Deadlines) == 0 || t.state.Globals.GraceEnd < t.state.Deadlines[0].At):
		return t.state.Globals.GraceEnd, true
	case len(t.state.Deadlines) > 0:
		return t.state.Deadlines[0].At, true
	case t.state.Globals.MemoryFull, admit.MayRunOutOfBytes(t.state) && t.state.EndedSessions.Len()+t.state.CancelledNonces.Len() > 0:
		// Time must advance so that ended sessions are evicted.
		return t.state.Globals.Time + endedSessionRetention, true
	}
	return 0, false
}

// refreshFirstTimer reschedules renewed sessions at the top of the timer heap, which keeps
// NextDeadline accurate.
func (t *engine) refreshFirstTimer() {
	for len(t.state.Deadlines) > 0 && t.state.Deadlines[0].Kind == state.SessionTimer {
		d := t.state.Deadlines[0].Timer
		s := t.state.Sessions[lockcmd.SessionID(d.ID.Entry)]
		if s.Deadline == d.At {
			return
		}
		t.state.Deadlines.Set(d, s.Deadline)
	}
}
