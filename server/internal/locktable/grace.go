package locktable

import (
	"cmp"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// The grace period (HF-23.3, HF-23.10): a time without grants, in which holders that the table may have
// forgotten reach their own deadlines.

func (t *Table) inGrace() bool { return t.globals.graceEnd != 0 }

// GraceRemaining returns the cluster time until grants resume, or 0.
func (t *Table) GraceRemaining() lockcmd.Millis { return max(0, t.globals.graceEnd-t.globals.time) }

// GraceCause returns the reason for the current grace period.
func (t *Table) GraceCause() lockcmd.GraceCause {
	if !t.inGrace() {
		return lockcmd.NoGrace
	}
	return cmp.Or(t.globals.graceCause, lockcmd.GraceAfterRecovery)
}

// startGrace starts a grace period of the leader's length, unless the current one lasts at least as long.
func (t *Table) startGrace(cause lockcmd.GraceCause) {
	g := &t.globals
	if g.term.gracePeriod > t.GraceRemaining() {
		g.graceEnd, g.graceCause = g.time+g.term.gracePeriod, cause
		t.reviewAllWaiters()
	}
}

// endGraceIfDue ends the grace period and schedules the grants that it has delayed.
func (t *Table) endGraceIfDue() {
	if t.inGrace() && t.GraceRemaining() == 0 {
		t.globals.graceEnd, t.globals.graceCause = 0, lockcmd.NoGrace
		t.reviewAllWaiters()
	}
}

// reviewAllWaiters suspends or resumes the waiters of every namespace, and leaves grants to the backlog.
func (t *Table) reviewAllWaiters() {
	for _, ns := range t.namespacesByName() {
		switch {
		case t.isV0():
			ns.sweepAll()
		case t.mayFireTimers():
			t.startReview(ns)
		default:
			t.setReviewCursor(ns, ns.order.First)
		}
		if ns.review != nil || ns.firstGrantable() != nil {
			t.deferGrants(ns, false)
		}
	}
}

// endGrace ends the grace period on behalf of an administrator. The result's TTL is the time that was left.
func (t *Table) endGrace(c *lockcmd.EndGrace) {
	if !t.requireAdmin(c) {
		return
	}
	t.succeed()
	if !t.inGrace() {
		return
	}
	t.result.TTL = t.GraceRemaining()
	t.globals.graceEnd, t.globals.graceCause = 0, lockcmd.NoGrace
	for _, ns := range t.namespacesByName() {
		t.reviewAndServe(ns.name)
	}
}
