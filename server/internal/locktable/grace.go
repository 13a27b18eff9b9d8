package locktable

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/admit"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/conflict"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// The grace period (HF-23.3, HF-23.10): a time without grants, in which holders that the table may have
// forgotten reach their own deadlines.

// startGrace starts a grace period of the leader's length, unless the current one lasts at least as long.
func (t *engine) startGrace(cause lockcmd.GraceCause) {
	g := &t.state.Globals
	if g.Term.GracePeriod > t.state.GraceRemaining() {
		g.GraceEnd, g.GraceCause = g.Time+g.Term.GracePeriod, cause
		t.reviewAllWaiters()
	}
}

// endGraceIfDue ends the grace period and schedules the grants that it has delayed.
func (t *engine) endGraceIfDue() {
	if t.state.InGrace() && t.state.GraceRemaining() == 0 {
		t.state.Globals.GraceEnd, t.state.Globals.GraceCause = 0, lockcmd.NoGrace
		t.reviewAllWaiters()
	}
}

// reviewAllWaiters suspends or resumes the waiters of every namespace, and leaves grants to the backlog.
func (t *engine) reviewAllWaiters() {
	for _, ns := range t.state.NamespacesByName() {
		switch {
		case t.state.IsV0():
			ns.SweepAll()
		case t.mayFireTimers():
			t.startReview(ns)
		default:
			t.state.SetReviewCursor(ns, ns.Order.First)
		}
		if ns.Review != nil || conflict.FirstGrantable(ns) != nil {
			t.deferGrants(ns, false)
		}
	}
}

// endGrace ends the grace period on behalf of an administrator. The result's TTL is the time that was left.
func (t *engine) endGrace(c *lockcmd.EndGrace) {
	if !t.require(admit.Admin(t.state, c)) {
		return
	}
	t.succeed()
	if !t.state.InGrace() {
		return
	}
	t.result.TTL = t.state.GraceRemaining()
	t.state.Globals.GraceEnd, t.state.Globals.GraceCause = 0, lockcmd.NoGrace
	for _, ns := range t.state.NamespacesByName() {
		t.reviewAndServe(ns.Name)
	}
}

func (t *engine) GraceRemaining() lockcmd.Millis { return t.state.GraceRemaining() }

func (t *engine) GraceCause() lockcmd.GraceCause { return t.state.GraceCause() }
