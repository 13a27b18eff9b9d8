package locktable

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Hard edges of the wait-for graph in a namespace with nested grants (HF-8.1).
//
// A request that a grant blocks waits for that grant's owner, and also for the owners of the grant's
// children: the waiters that list it as a parent. For example, job 1 holds a and its task waits for
// b, while job 2 holds b and its task waits for a. Neither job is waiting, but each task has an edge
// to the other, so the cycle is found.

// hasNesting reports whether hard edges depend on individual grants. If so, two waiters with the
// same claim can have different edges, and the shortcuts that assume otherwise do not apply.
func (ns *namespace) hasNesting() bool { return len(ns.children) > 0 || ns.overlaps > 0 }

// planForEnclosing returns a function that aborts the first waiter to have arrived among those that one of
// their own parents blocks, or nil if there is none. That is a cycle of one owner (HF-5.5). It arises when
// the parent is upgraded, which makes its children suspects.
func (t *Table) planForEnclosing(ns *namespace) func() {
	if len(ns.children) == 0 {
		return nil
	}
	var first cycleEdge
	for _, o := range ns.suspects {
		for _, r := range o.requests {
			t.meter.visit(1)
			if len(r.entered) == len(r.parents) || first.request != nil && first.arrival.Before(r.arrival) {
				continue
			}
			if qe := r.entryBlockedByParent(); qe != nil {
				first = cycleEdge{r, qe}
			}
		}
	}
	if first.request == nil {
		return nil
	}
	return func() { t.abortRequest(first.request, cycleSteps([]cycleEdge{first})) }
}

// entryBlockedByParent returns the first entry that has to wait for one of r's parents, or nil.
func (r *request) entryBlockedByParent() *queueEntry {
	for i := range r.entries {
		qe := &r.entries[i]
		r.ns.t.meter.visit(1)
		if qe.lock.conflictingHolds(qe.mode) == 0 {
			continue
		}
		for g := range r.ns.t.liveGrants(r.parents) {
			if qe.isBlockedBy(g) {
				return qe
			}
		}
	}
	return nil
}

// isBlockedBy reports whether the entry has to wait for a live grant.
func (qe *queueEntry) isBlockedBy(g *grant) bool {
	qe.lock.ns.t.meter.visit(1)
	return !qe.request.ignores(g) && !qe.mode.Compatible(g.modeOn(qe.lock.name))
}

// waitsForHolder reports whether another owner has a live grant that blocks the entry.
func (qe *queueEntry) waitsForHolder(o *owner) bool {
	l := qe.lock
	l.ns.t.meter.visit(lookupSteps)
	if qe.mode.Compatible(l.coverOf(o)) {
		return false
	}
	conflicts := int32(1)
	if t := l.ns.t; l.onlyHoldOf(o) == nil {
		conflicts = t.holdGroups.At(ownerHoldsRef(t.findHolds(l, o) &^ groupBit)).live.conflicting(qe.mode)
	}
	for g := range qe.conflictingParents {
		if g.owner == o {
			conflicts--
		}
	}
	return conflicts > 0
}

// hasHardEdgeTo reports whether the entry is blocked by a grant of o or by a parent of one of o's requests.
func (qe *queueEntry) hasHardEdgeTo(o *owner) bool {
	if qe.waitsForHolder(o) {
		return true
	}
	if len(qe.lock.ns.children) == 0 {
		return false
	}
	for _, r := range o.requests {
		r.ns.t.meter.visit(1)
		for g := range r.ns.t.liveGrants(r.parents) {
			if qe.isBlockedBy(g) {
				return true
			}
		}
	}
	return false
}

// parentsOfWaiters returns the live grants on the lock that have waiting children, by ID. It scans
// the lock's holders or the namespace's parents, whichever are fewer.
func (l *lock) parentsOfWaiters() (parents []*grant) {
	ns := l.ns
	var ids []lockcmd.GrantID
	if len(ns.children) < l.holders() {
		ns.t.meter.visit(entrySteps * len(ns.children))
		for id := range ns.children {
			ids = append(ids, id)
		}
		slices.Sort(ids)
	} else {
		for h := range l.eachHold() {
			ids = append(ids, ns.t.grantOf(h).id)
		}
	}
	for g := range ns.t.liveGrants(ids) {
		if ns.children[g.id] != nil && g.modeOn(l.name) != lockcmd.None {
			parents = append(parents, g)
		}
	}
	return parents
}

// markTargetParents records the parents of a search's targets on the locks that they hold.
func (wg *waitForGraph) markTargetParents(targets []*owner) {
	if len(targets) == 0 || len(targets[0].session.ns.children) == 0 {
		return
	}
	var ids []lockcmd.GrantID
	for _, o := range targets {
		for _, r := range o.requests {
			wg.t.meter.visit(1 + lookupSteps*len(r.parents))
			ids = append(ids, r.parents...)
		}
	}
	slices.Sort(ids)
	t := targets[0].session.ns.t
	for g := range t.liveGrants(slices.Compact(ids)) {
		for h := range g.eachHold() {
			if l := t.lockOf(h); l.queued > 0 {
				scan := wg.scanOf(l)
				if scan.targetParents == nil {
					scan.targetParents = make([][]*grant, lockcmd.ModeCount)
				}
				scan.targetParents[h.mode] = append(scan.targetParents[h.mode], g)
			}
		}
	}
}

// visitNested visits the waiting owners to which an entry has a hard edge. Within one search, each
// holder and parent of the lock is visited at most once per mode.
func (scan *lockScan) visitNested(qe *queueEntry, visit func(*owner)) {
	if qe.blockingHolds() == 0 {
		return
	}
	if scan.pending == nil {
		scan.pending = new([lockcmd.ModeCount]pendingHolders)
	}
	l, pending := qe.lock, &scan.pending[qe.mode]
	if !scan.holdersVisited[qe.mode] {
		scan.holdersVisited[qe.mode] = true
		l.visitWaitingHolders(qe.mode, nil, func(o *owner) { pending.owners = append(pending.owners, o) })
		pending.parents = slices.DeleteFunc(l.parentsOfWaiters(), func(g *grant) bool {
			return qe.mode.Compatible(g.modeOn(l.name))
		})
	}
	pending.owners = slices.DeleteFunc(pending.owners, func(o *owner) bool {
		if !qe.waitsForHolder(o) {
			return false
		}
		visit(o)
		return true
	})
	pending.parents = slices.DeleteFunc(pending.parents, func(g *grant) bool {
		l.ns.t.meter.visit(1)
		if qe.request.ignores(g) {
			return false
		}
		for child := range l.ns.childrenOf(g.id) {
			visit(child.owner)
		}
		return true
	})
}

// pendingHolders are the holders of a lock that conflict with one mode and that a search has not
// followed yet, because they block none of the waiters seen so far. A waiter is not blocked by its
// own parents.
type pendingHolders struct {
	owners  []*owner
	parents []*grant
}

// duplicatesSibling reports whether a new waiter has the same edges as the sibling just ahead of it,
// apart from the edge to that sibling. Siblings are requests with the same parents. Any cycle
// through the new waiter would imply an older cycle through the sibling, so thousands of tasks can
// queue for one lock without a search for each.
func (r *request) duplicatesSibling() bool {
	prev := r.entries[len(r.entries)-1].prev
	if len(r.parents) == 0 || prev == nil || len(r.ns.suspects) > 0 {
		return false
	}
	sibling := prev.request
	if r.owner.isBranching || sibling.owner.isBranching ||
		sibling.isSuspended() || !slices.Equal(r.parents, sibling.parents) || !slices.Equal(r.entered, sibling.entered) ||
		!slices.Equal(r.named, sibling.named) {
		return false
	}
	for i := range r.entries {
		qe := &r.entries[i]
		for m := range lockcmd.ModeCount {
			if qe.mode.Compatible(m) {
				continue
			}
			ahead, _ := qe.neighborsInMode(m)
			if ahead == qe {
				ahead = qe.prevInMode
			}
			if ahead != nil && ahead.request.label > sibling.label {
				return false
			}
		}
	}
	return true
}

// markNestedSuspects schedules a cycle search after a hold was added or strengthened. It covers the new
// edges that ownerModeChanged would miss: those to the grant's children, and those from nested waiters to
// an owner whose combined mode has not changed.
func (l *lock) markNestedSuspects(g *grant, o *owner) {
	if l.queued == 0 || !l.ns.hasNesting() {
		return
	}
	l.ns.markSuspect(o)
	for child := range l.ns.childrenOf(g.id) {
		l.ns.markSuspect(child.owner)
	}
}
