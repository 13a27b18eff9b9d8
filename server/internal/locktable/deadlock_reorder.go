package locktable

import (
	"cmp"
	"iter"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// A cycle that contains a soft edge can often be broken without a victim, by moving a waiter ahead
// of the one that it waits behind (HF-8.3). PostgreSQL's deadlock detector does the same.
//
// For example:
//
//	lock   holders   queue       edges
//	a      A S       B X, C S    B -> A (hard), C -> B (soft)
//	b      C X       A X         A -> C (hard)
//
// C is compatible with the holder of a and waits only because B is ahead of it. Moving C ahead of B
// replaces the edge C -> B with B -> C. C can then be granted, and no request is aborted.
//
// Invariant: a move is kept only if it removes the edge between the two owners and none of the edges
// that it adds is on a cycle. Reordering therefore never creates a cycle and marks no suspects.

// maxReorderAttempts is the maximum number of soft edges that are tried per cycle (HF-8.3).
const maxReorderAttempts = 64

// softEdge is a waiter and a conflicting request that is queued ahead of it.
type softEdge struct{ waiter, ahead *request }

// softEdges returns up to maxReorderAttempts soft edges of a cycle, sorted by the position of the
// waiter and then by that of the request ahead.
func softEdges(cycle []*owner) (edges []softEdge) {
	type wait struct {
		*request
		next *owner // successor on the cycle
	}
	var waits []wait
	for i, o := range cycle {
		for _, r := range o.requests {
			r.ns.t.meter.visit(entrySteps + len(r.entries)) // includes its share of the sorting
			if r.mayHaveSoftEdges() {
				waits = append(waits, wait{r, cycle[(i+1)%len(cycle)]})
			}
		}
	}
	slices.SortFunc(waits, func(a, b wait) int { return byLabel(a.request, b.request) })
	for _, w := range waits {
		var ahead []*request
		for i := range w.entries {
			ahead = slices.AppendSeq(ahead, w.entries[i].waitsAheadBy(w.next))
		}
		w.ns.t.meter.visit(len(w.entries) + entrySteps*len(ahead))
		slices.SortFunc(ahead, byLabel)
		for _, r := range slices.Compact(ahead) {
			edges = append(edges, softEdge{w.request, r})
			if len(edges) == maxReorderAttempts {
				return edges
			}
		}
	}
	return edges
}

// mayHaveSoftEdges returns false only if no conflicting waiter is ahead of r.
func (r *request) mayHaveSoftEdges() bool {
	for i := range r.entries {
		if qe := &r.entries[i]; qe.prev != nil && qe.isContested() {
			return true
		}
	}
	return false
}

func byLabel(a, b *request) int { return cmp.Compare(a.label, b.label) }

// waitsAheadBy yields the requests of o that are ahead of qe and conflict with it. It scans o's
// requests or the queue, whichever is shorter.
func (qe *queueEntry) waitsAheadBy(o *owner) iter.Seq[*request] {
	return func(yield func(*request) bool) {
		if qe.lock.queued < len(o.requests) {
			for other := range qe.conflictsAhead() {
				if other.request.owner == o && !yield(other.request) {
					return
				}
			}
			return
		}
		for _, w := range o.requests {
			w.ns.t.meter.visit(1)
			if w.label < qe.request.label && w.conflictsAt(qe) && !yield(w) {
				return
			}
		}
	}
}

// finishReorder handles the effects of a successful tryReorder. behind is w's former successor.
func (t *Table) finishReorder(w, behind *request, steps []lockcmd.CycleStep) {
	t.store.touch(w.header())
	t.countOvertakes(w, behind)
	w.ns.wokenRequests = append(w.ns.wokenRequests, w)
	w.ns.markPermitSuspect(w.owner)
	t.reportDeadlock(w.ns, steps, lockcmd.Index{})
	t.promoteStarved(w.ns)
}

// overtaken returns the conflicting requests that the waiter would overtake and that satisfy
// include. It returns at most one per owner, because an owner may have thousands of entries in
// these queues.
func (e softEdge) overtaken(include func(*request) bool) (waits []*request) {
	defer func() {
		for _, u := range waits {
			u.owner.visited = false
		}
	}()
	meter := e.waiter.ns.t.meter
	for i := range e.waiter.entries {
		qe := &e.waiter.entries[i]
		meter.visit(1)
		for m := range lockcmd.ModeCount {
			if qe.mode.Compatible(m) {
				continue
			}
			for other, _ := qe.neighborsInMode(m); other != nil && other.request.label >= e.ahead.label; other = other.prevInMode {
				meter.visit(1)
				if u := other.request; !u.owner.visited && other.conflicts(qe) && include(u) {
					u.owner.visited, waits = true, append(waits, u)
				}
			}
		}
	}
	return waits
}

// tryReorder moves the waiter directly in front of e.ahead. It undoes the move and returns false if
// that violates the invariant at the top of this file. It also returns false if the move would
// overtake a starved waiter that does not already wait for the moved waiter's owner.
func (t *Table) tryReorder(e softEdge, cycle []*owner) (moved bool) {
	w := e.waiter
	for _, u := range e.overtaken(func(u *request) bool { return u.starved }) {
		// A starved waiter may be overtaken only if it already waits for w's owner, directly or
		// indirectly. Reaching any owner on the cycle is enough for that.
		t.meter.visit(len(cycle) / 8)
		if !slices.Contains(cycle, u.owner) && !t.search.Reaches([]*owner{u.owner}, cycle) {
			return false
		}
	}
	// Collect the requests whose owners do not wait for w's owner yet but will after the move.
	newWaiters := e.overtaken(func(*request) bool { return true })
	newWaiters = slices.DeleteFunc(newWaiters, func(u *request) bool { return u.owner.waitsFor(w.owner) })
	before := w.order.Prev
	t.dequeue(w)
	t.insertAfter(w, e.ahead.order.Prev)
	defer func() {
		if !moved { // also if the search is interrupted
			t.dequeue(w)
			t.insertAfter(w, before) // w is blocked here, so no wakeup is needed
		}
	}()
	return !w.owner.waitsFor(e.ahead.owner) && !t.closesCycle(e, newWaiters)
}

// closesCycle reports whether the moved waiter's owner can reach an owner that now waits for it.
func (t *Table) closesCycle(e softEdge, newWaiters []*request) bool {
	targets := make([]*owner, len(newWaiters))
	for i, u := range newWaiters {
		targets[i] = u.owner
	}
	return len(targets) > 0 && t.mayReach(e, newWaiters, targets) && t.search.Reaches([]*owner{e.waiter.owner}, targets)
}

// mayReach is a cheap filter for the search in closesCycle. It returns false only if that search
// would find nothing, and avoids visiting the thousands of owners that may hold locks below a
// common ancestor.
//
// It excludes the direct successors of e.ahead on each lock where all targets reach them too. A
// path from an excluded owner to a target would complete a cycle that existed before the move, and
// every such cycle contains a suspect. If neither e.ahead nor a target is a suspect, the suspect
// lies on that path. So any path to a target ends with a segment that avoids the excluded owners
// and starts at the moved waiter or at a suspect. It is enough to search from those.
func (t *Table) mayReach(e softEdge, newWaiters []*request, targets []*owner) bool {
	if e.waiter.ns.hasNesting() || e.ahead.owner.isSuspect || slices.ContainsFunc(targets, func(o *owner) bool { return o.isSuspect }) {
		return true
	}
	for i := range e.ahead.entries {
		t.meter.visit(1)
		if other := &e.ahead.entries[i]; other.isContested() && !slices.ContainsFunc(newWaiters, other.notDominatedBy) {
			t.graph.excludeSuccessors(other)
		}
	}
	return t.search.Reaches(append([]*owner{e.waiter.owner}, e.waiter.ns.suspects...), targets)
}

// notDominatedBy reports whether r might not reach all successors of qe. r must not be ahead of qe.
func (qe *queueEntry) notDominatedBy(r *request) bool {
	other := r.entryAt(qe.lock)
	return other == nil || other.satisfied || other.mode.Compatible(qe.mode) && !other.mode.Covers(qe.mode)
}
