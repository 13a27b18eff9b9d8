package deadlock

import (
	"cmp"
	"iter"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/conflict"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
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
type softEdge struct{ waiter, ahead *state.Request }

// softEdges returns up to maxReorderAttempts soft edges of a cycle, sorted by the position of the
// waiter and then by that of the request ahead.
func softEdges(cycle []*state.Owner) (edges []softEdge) {
	type wait struct {
		*state.Request
		next *state.Owner // successor on the cycle
	}
	var waits []wait
	for i, o := range cycle {
		for _, r := range o.Requests {
			r.NS.State.Meter.Visit(state.EntrySteps + len(r.Entries)) // includes its share of the sorting
			if mayHaveSoftEdges(r) {
				waits = append(waits, wait{r, cycle[(i+1)%len(cycle)]})
			}
		}
	}
	slices.SortFunc(waits, func(a, b wait) int { return byLabel(a.Request, b.Request) })
	for _, w := range waits {
		var ahead []*state.Request
		for i := range w.Entries {
			ahead = slices.AppendSeq(ahead, waitsAheadBy(&w.Entries[i], w.next))
		}
		w.NS.State.Meter.Visit(len(w.Entries) + state.EntrySteps*len(ahead))
		slices.SortFunc(ahead, byLabel)
		for _, r := range slices.Compact(ahead) {
			edges = append(edges, softEdge{w.Request, r})
			if len(edges) == maxReorderAttempts {
				return edges
			}
		}
	}
	return edges
}

// mayHaveSoftEdges returns false only if no conflicting waiter is ahead of r.
func mayHaveSoftEdges(r *state.Request) bool {
	for i := range r.Entries {
		if qe := &r.Entries[i]; qe.Prev != nil && conflict.IsContested(qe) {
			return true
		}
	}
	return false
}

func byLabel(a, b *state.Request) int { return cmp.Compare(a.Label, b.Label) }

// waitsAheadBy yields the requests of o that are ahead of qe and conflict with it. It scans o's
// requests or the queue, whichever is shorter.
func waitsAheadBy(qe *state.QueueEntry, o *state.Owner) iter.Seq[*state.Request] {
	return func(yield func(*state.Request) bool) {
		if qe.Lock.Queued < len(o.Requests) {
			for other := range qe.ConflictsAhead() {
				if other.Request.Owner == o && !yield(other.Request) {
					return
				}
			}
			return
		}
		for _, w := range o.Requests {
			w.NS.State.Meter.Visit(1)
			if w.Label < qe.Request.Label && conflict.ConflictsAt(w, qe) && !yield(w) {
				return
			}
		}
	}
}

// overtaken returns the conflicting requests that the waiter would overtake and that satisfy
// include. It returns at most one per owner, because an owner may have thousands of entries in
// these queues.
func (e softEdge) overtaken(include func(*state.Request) bool) (waits []*state.Request) {
	defer func() {
		for _, u := range waits {
			u.Owner.Visited = false
		}
	}()
	meter := e.waiter.NS.State.Meter
	for i := range e.waiter.Entries {
		qe := &e.waiter.Entries[i]
		meter.Visit(1)
		for m := range lockcmd.ModeCount {
			if qe.Mode.Compatible(m) {
				continue
			}
			for other, _ := qe.NeighborsInMode(m); other != nil && other.Request.Label >= e.ahead.Label; other = other.PrevInMode {
				meter.Visit(1)
				if u := other.Request; !u.Owner.Visited && other.Conflicts(qe) && include(u) {
					u.Owner.Visited, waits = true, append(waits, u)
				}
			}
		}
	}
	return waits
}

// tryReorder moves the waiter directly in front of e.ahead. It undoes the move and returns false if
// that violates the invariant at the top of this file. It also returns false if the move would
// overtake a starved waiter that does not already wait for the moved waiter's owner.
func (d *Detector) tryReorder(e softEdge, cycle []*state.Owner) (moved bool) {
	w := e.waiter
	for _, u := range e.overtaken(func(u *state.Request) bool { return u.Starved }) {
		// A starved waiter may be overtaken only if it already waits for w's owner, directly or
		// indirectly. Reaching any owner on the cycle is enough for that.
		d.st.Meter.Visit(len(cycle) / 8)
		if !slices.Contains(cycle, u.Owner) && !d.st.Search.Reaches([]*state.Owner{u.Owner}, cycle) {
			return false
		}
	}
	// Collect the requests whose owners do not wait for w's owner yet but will after the move.
	newWaiters := e.overtaken(func(*state.Request) bool { return true })
	newWaiters = slices.DeleteFunc(newWaiters, func(u *state.Request) bool { return waitsFor(u.Owner, w.Owner) })
	before := w.Order.Prev
	d.st.Dequeue(w)
	d.st.InsertAfter(w, e.ahead.Order.Prev)
	defer func() {
		if !moved { // also if the search is interrupted
			d.st.Dequeue(w)
			d.st.InsertAfter(w, before) // w is blocked here, so no wakeup is needed
		}
	}()
	return !waitsFor(w.Owner, e.ahead.Owner) && !d.closesCycle(e, newWaiters)
}

// closesCycle reports whether the moved waiter's owner can reach an owner that now waits for it.
func (d *Detector) closesCycle(e softEdge, newWaiters []*state.Request) bool {
	targets := make([]*state.Owner, len(newWaiters))
	for i, u := range newWaiters {
		targets[i] = u.Owner
	}
	return len(targets) > 0 && d.mayReach(e, newWaiters, targets) && d.st.Search.Reaches([]*state.Owner{e.waiter.Owner}, targets)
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
func (d *Detector) mayReach(e softEdge, newWaiters []*state.Request, targets []*state.Owner) bool {
	if e.waiter.NS.HasNesting() || e.ahead.Owner.IsSuspect || slices.ContainsFunc(targets, func(o *state.Owner) bool { return o.IsSuspect }) {
		return true
	}
	for i := range e.ahead.Entries {
		d.st.Meter.Visit(1)
		if other := &e.ahead.Entries[i]; conflict.IsContested(other) && !slices.ContainsFunc(newWaiters, func(r *state.Request) bool { return notDominatedBy(other, r) }) {
			d.graph.excludeSuccessors(other)
		}
	}
	return d.st.Search.Reaches(append([]*state.Owner{e.waiter.Owner}, e.waiter.NS.Suspects...), targets)
}

// notDominatedBy reports whether r might not reach all successors of qe. r must not be ahead of qe.
func notDominatedBy(qe *state.QueueEntry, r *state.Request) bool {
	other := r.EntryAt(qe.Lock)
	return other == nil || other.Satisfied || other.Mode.Compatible(qe.Mode) && !other.Mode.Covers(qe.Mode)
}
