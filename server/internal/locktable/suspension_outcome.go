package locktable

import "github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"

// The outcome Suspended (HF-4.14).
//
// A client may skip its work after Held or lockcmd.WaitLimitReached, because another client is doing it. A request
// that only the service holds back must therefore end differently. For example, during the drain of a move:
//
//	the name is free                                 Suspended
//	another owner holds it                           Held
//	it has the tombstone of a minimum hold           Held, because the job has run
//	it has a tombstone that a recovery has imposed   Suspended, because there may never have been a holder

// isEvicted reports whether the service has ended the session for reasons that have nothing to do with its client.
func (s *session) isEvicted() bool { return s.ended == lockcmd.Restored || s.ended == lockcmd.Moved }

// obstacles reports whether grants or tombstones would block the entry if its request were not suspended, and
// whether another client is responsible for one of them. Waiters do not count. The entry need not be linked.
func (qe *queueEntry) obstacles() (blocked, taken bool) {
	l, active := qe.lock, queueEntry{request: qe.request, lock: qe.lock, mode: qe.wanted}
	blocked = active.blockingHolds() > 0
	taken = blocked
	if s := l.semaphore; qe.wantedTake > 0 && !s.fits(qe.wantedTake) {
		blocked, taken = true, taken || s.taken-s.imposed+int64(qe.wantedTake) > int64(s.permits)
	}
	// All holders are evicted together, so the oldest grant shows whether the backlog has yet to remove some.
	if t := l.ns.t; taken && l.firstHold() != 0 && t.grantOf(t.holds.At(l.firstHold())).session().isEvicted() {
		taken = false
	}
	if n := active.blockingTombstones(); n > 0 && !l.coverOf(qe.request.owner).Covers(qe.wanted) {
		blocked, taken = true, taken || n > l.imposed.conflicting(qe.wanted)
	}
	return blocked, taken
}

// suspensionCause explains why the service holds back a request that is about to fail. The cause is nil if the
// service does not, or if the request is also taken: another client has one of its names. detail is the reason of a freeze.
func (r *request) suspensionCause() (_ *lockcmd.Cause, detail string, taken bool) {
	t, imposed, until := r.ns.t, false, lockcmd.Millis(0)
	if t.isV0() {
		return nil, "", false
	}
	for i := range r.entries {
		switch blocked, taken := r.entries[i].obstacles(); {
		case taken:
			return nil, "", true
		case blocked:
			imposed, until = true, max(until, r.entries[i].blockedUntil())
		}
	}
	switch {
	case r.suspension == byFreeze:
		if _, f := t.firstFreeze(r.ns.name, r.named...); f != nil { // nil until a thaw's review reaches r
			detail = f.Reason
		}
		return lockcmd.NewCause(lockcmd.SuspendedByFreeze, ""), detail, false
	case r.suspension == byMove:
		return lockcmd.NewCause(lockcmd.SuspendedByMove, ""), "", false
	case r.suspension == byGracePeriod:
		return lockcmd.NewCause(lockcmd.SuspendedByGracePeriod, "", max(until, t.globals.graceEnd), int64(t.globals.graceCause)), "", false
	case imposed:
		return lockcmd.NewCause(lockcmd.SuspendedByTombstone, "", until), "", false
	}
	return nil, "", false
}

// blockedUntil returns the latest deadline of an imposed tombstone that blocks the entry, or 0. It examines the
// first maxBlockers tombstones.
func (qe *queueEntry) blockedUntil() (until lockcmd.Millis) {
	l, seen := qe.lock, 0
	for ts := range l.eachTombstone() {
		l.ns.t.meter.add(lookupSteps)
		if b := ts.blocker(l); ts.imposed && (!qe.wanted.Compatible(b.Mode) || qe.wantedTake > 0 && b.Take > 0) {
			until = max(until, ts.deadline)
		}
		seen++
		if seen == maxBlockers {
			break
		}
	}
	return until
}

// refuseTry sets the outcome of a new request that is not grantable and may not wait.
func (t *Table) refuseTry(r *request) {
	cause, detail, taken := r.suspensionCause()
	if taken && r.isSuspended() && !r.isDeferred() { // report the other client as the blocker
		t.dequeue(r)
		r.suspension = notSuspended
		t.enqueue(r)
	}
	t.result.Outcome, t.result.Cause, t.result.Detail = lockcmd.Held, cause, detail
	if cause != nil {
		t.result.Outcome = lockcmd.Suspended
	}
	t.setBlockers(r)
	t.result.Position = 0
	if r.converts != 0 {
		t.result.Converting = r.named[0].Name
	}
}

// expireWait aborts a waiter that has reached its wait limit.
func (t *Table) expireWait(r *request) {
	cause, detail, _ := r.suspensionCause()
	outcome := lockcmd.WaitLimitReached
	if cause != nil {
		outcome = lockcmd.Suspended
	}
	t.abortWait(r, outcome, lockcmd.NotEnded, detail)
	r.cause = cause
}
