package locktable

import "github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"

// Suspended requests (HF-4.13).
//
// A freeze, a move, the grace period and an unsafe declaration all hold a request back in
// the same way. The request stays in the wait order, but its queue entries have the mode None. It therefore
// keeps its place, has a wait limit and counts toward the limits, but blocks nothing and has no wait-for
// edges. For example, with db frozen, A requests both db and cache, and then B requests cache:
//
//	lock    holders   queue
//	cache   B X       A none
//	db                A none
//
// Only suspensionOf decides whether a request is held back, and only setSuspension changes a waiter.

// suspension is the reason why a request is held back. If several apply, it is the first in this list.
type suspension uint8

const (
	notSuspended  suspension = iota
	byFreeze                 // HF-28.7
	byMove                   // HF-30.4, HF-30.5
	byGracePeriod            // HF-23.3
	byDeclaration            // deferred by the banker's algorithm (HF-29.7)

	frozenV0 // see suspensionV0
	frozenDeferredV0
)

// requestInfo is what suspensionOf needs to know of an acquire or upgrade.
type requestInfo struct {
	owner       *owner
	named       []lockcmd.Claim
	parents     []lockcmd.GrantID
	declaration *lockcmd.Declaration
	arrival     lockcmd.Index
	admission   admission
	upgrade     bool
}

// admission tells suspensionOf what is known about the safety of a declared request (HF-29.7).
type admission uint8

const (
	untested admission = iota
	admitted
	refused
)

// suspensionOf returns the reason to hold a request back.
func (t *Table) suspensionOf(c *requestInfo) suspension {
	s := c.owner.session
	switch {
	case t.isV0():
		return t.suspensionV0(c)
	case t.freezeCount > 0 && t.isFrozen(c):
		return byFreeze
	case len(t.draining) > 0 && t.isDrained(s, c.parents, c.declaration):
		return byMove
	case t.inGrace():
		return byGracePeriod
	case c.declaration == nil || c.admission == admitted:
		return notSuspended
	case c.admission == refused || !s.admits(c):
		return byDeclaration
	}
	return notSuspended
}

func (r *request) isSuspended() bool { return r.suspension != notSuspended }

func (r *request) isDeferred() bool {
	return r.suspension == byDeclaration || r.suspension == frozenDeferredV0
}

// isAdmitted reports whether the request's claims count as allocated to its job.
func (r *request) isAdmitted() bool { return r.suspension == notSuspended || r.suspension == frozenV0 }

// info describes a waiter. Once a declared request has been tested, only admitDeferred tests it again.
func (r *request) info() *requestInfo {
	c := &requestInfo{owner: r.owner, named: r.named, parents: r.parents, declaration: r.Declaration, arrival: r.arrival, upgrade: r.converts != 0}
	switch {
	case r.isAdmitted():
		c.admission = admitted
	case r.isDeferred():
		c.admission = refused
	}
	return c
}

// review brings a waiter's suspension up to date, and reports whether it has changed.
func (t *Table) review(r *request) bool {
	t.meter.add(1)
	reason := t.suspensionOf(r.info())
	if reason == r.suspension {
		return false
	}
	t.setSuspension(r, reason)
	return true
}

// startReview begins to review the waiters of a namespace after a freeze, a placement or the grace period
// has changed. The caller must then serve the namespace, which completes the review.
func (t *Table) startReview(ns *namespace) {
	t.setReviewCursor(ns, ns.order.First)
	t.continueReview(ns)
}

// reviewGroupSize bounds the waiters that are resumed together, times the size of the wait queue. Each of
// them may need a deadlock search of that whole queue.
const reviewGroupSize = 1 << 17

// continueReview reviews waiters until it has changed a group of them.
func (t *Table) continueReview(ns *namespace) {
	r, end := ns.review, t.meter.steps+t.allowed.limit/8
	for group := max(1, reviewGroupSize/max(1, ns.queueSize.total)); r != nil && group > 0 && t.meter.steps <= end; r = r.order.Next {
		if t.review(r) && !t.isV0() {
			group--
		}
	}
	t.setReviewCursor(ns, r)
}

// setReviewCursor records where the namespace's review continues. r is nil at its end.
func (t *Table) setReviewCursor(ns *namespace, r *request) {
	if old := ns.review; old != nil {
		t.store.touch(old.header())
		old.reviewNext = false
	}
	if r != nil {
		t.store.touch(r.header())
		r.reviewNext = true
	}
	ns.review = r
}

// reviewAndServe is startReview for a command.
func (t *Table) reviewAndServe(namespace string) {
	if ns := t.namespaces[namespace]; ns != nil {
		t.startReview(ns)
		t.grantWaitersOrDefer(ns)
	}
}

// setSuspension suspends or resumes a waiter without moving it.
func (t *Table) setSuspension(r *request, reason suspension) {
	t.store.touch(r.header())
	t.meter.add(entitySteps + entrySteps*len(r.entries))
	t.wakeBehind(r)
	if r.Declaration != nil {
		r.uncountInJob()
	}
	for i := range r.entries {
		r.entries[i].unlinkMode()
	}
	r.suspension = reason
	for i := range r.entries {
		r.entries[i].linkMode()
	}
	if r.Declaration != nil {
		r.countInJob().update(r.owner, 0, 0)
	}
	t.noteWaiter(r)
	if !r.isSuspended() {
		r.ns.wokenRequests = append(r.ns.wokenRequests, r)
		r.ns.markSuspect(r.owner)
	}
}

// suspensionBlockers returns the blockers of a suspended request and their total number (HF-4.13).
func (r *request) suspensionBlockers() (blockers []lockcmd.Blocker, total int) {
	t, first := r.ns.t, r.named[0]
	only := lockcmd.Blocker{Kind: lockcmd.Frozen, Name: first.Name, Mode: first.Mode}
	//exhaustive:enforce
	switch r.suspension {
	case notSuspended:
		return nil, 0
	case byFreeze, frozenV0, frozenDeferredV0:
		if c, f := t.firstFreeze(r.ns.name, r.named...); f != nil { // nil until a thaw's review reaches r
			only.Name, only.Mode, only.Reason = c.Name, c.Mode, f.Reason
		}
	case byMove:
		only.ForMove = true
	case byGracePeriod:
		only.Kind, only.Mode, only.Remaining, only.Grace = lockcmd.GracePeriod, lockcmd.X, t.GraceRemaining(), t.GraceCause()
	case byDeclaration:
		return r.competitors()
	}
	return []lockcmd.Blocker{only}, 1
}
