package deadlock

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/conflict"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Hard edges of the wait-for graph in a namespace with nested grants (HF-8.1).
//
// A request that a grant blocks waits for that grant's owner, and also for the owners of the grant's
// children: the waiters that list it as a parent. For example, job 1 holds a and its task waits for
// b, while job 2 holds b and its task waits for a. Neither job is waiting, but each task has an edge
// to the other, so the cycle is found.

// firstBlockedByEnclosing returns the first waiter to have arrived among those that one of their own parents blocks,
// if there is one. That is a cycle of one owner (HF-5.5). It arises when the parent is upgraded, which makes its
// children suspects.
func firstBlockedByEnclosing(ns *state.Namespace) (first cycleEdge) {
	if len(ns.Children) == 0 {
		return first
	}
	for _, o := range ns.Suspects {
		for _, r := range o.Requests {
			ns.State.Meter.Visit(1)
			if len(r.Entered) == len(r.Parents) || first.Request != nil && first.Arrival.Before(r.Arrival) {
				continue
			}
			if qe := conflict.EntryBlockedByParent(r); qe != nil {
				first = cycleEdge{r, qe}
			}
		}
	}
	return first
}

// waitsForHolder reports whether another owner has a live grant that blocks the entry.
func waitsForHolder(qe *state.QueueEntry, o *state.Owner) bool {
	l := qe.Lock
	l.NS.State.Meter.Visit(state.LookupSteps)
	if qe.Mode.Compatible(l.CoverOf(o)) {
		return false
	}
	conflicts := int32(1)
	if st := l.NS.State; l.OnlyHoldOf(o) == nil {
		conflicts = st.HoldGroups.At(state.OwnerHoldsRef(st.FindHolds(l, o) &^ state.GroupBit)).Live.Conflicting(qe.Mode)
	}
	for g := range conflict.ConflictingParents(qe) {
		if g.Owner == o {
			conflicts--
		}
	}
	return conflicts > 0
}

// hasHardEdgeTo reports whether the entry is blocked by a grant of o or by a parent of one of o's requests.
func hasHardEdgeTo(qe *state.QueueEntry, o *state.Owner) bool {
	if waitsForHolder(qe, o) {
		return true
	}
	if len(qe.Lock.NS.Children) == 0 {
		return false
	}
	for _, r := range o.Requests {
		r.NS.State.Meter.Visit(1)
		for g := range r.NS.State.LiveGrants(r.Parents) {
			if conflict.IsBlockedBy(qe, g) {
				return true
			}
		}
	}
	return false
}

// parentsOfWaiters returns the live grants on the lock that have waiting children, by ID. It scans
// the lock's holders or the namespace's parents, whichever are fewer.
func parentsOfWaiters(l *state.Lock) (parents []*state.Grant) {
	ns := l.NS
	var ids []lockcmd.GrantID
	if len(ns.Children) < l.Holders() {
		ns.State.Meter.Visit(state.EntrySteps * len(ns.Children))
		for id := range ns.Children {
			ids = append(ids, id)
		}
		slices.Sort(ids)
	} else {
		for h := range l.EachHold() {
			ids = append(ids, ns.State.GrantOf(h).ID)
		}
	}
	for g := range ns.State.LiveGrants(ids) {
		if ns.Children[g.ID] != nil && g.ModeOn(l.Name) != lockcmd.None {
			parents = append(parents, g)
		}
	}
	return parents
}

// markTargetParents records the parents of a search's targets on the locks that they hold.
func (wg *waitForGraph) markTargetParents(targets []*state.Owner) {
	if len(targets) == 0 || len(targets[0].Session.NS.Children) == 0 {
		return
	}
	var ids []lockcmd.GrantID
	for _, o := range targets {
		for _, r := range o.Requests {
			wg.st.Meter.Visit(1 + state.LookupSteps*len(r.Parents))
			ids = append(ids, r.Parents...)
		}
	}
	slices.Sort(ids)
	st := targets[0].Session.NS.State
	for g := range st.LiveGrants(slices.Compact(ids)) {
		for h := range g.EachHold() {
			if l := st.LockOf(h); l.Queued > 0 {
				scan := wg.scanOf(l)
				if scan.targetParents == nil {
					scan.targetParents = make([][]*state.Grant, lockcmd.ModeCount)
				}
				scan.targetParents[h.Mode] = append(scan.targetParents[h.Mode], g)
			}
		}
	}
}

// visitNested visits the waiting owners to which an entry has a hard edge. Within one search, each
// holder and parent of the lock is visited at most once per mode.
func (scan *lockScan) visitNested(qe *state.QueueEntry, visit func(*state.Owner)) {
	if conflict.BlockingHolds(qe) == 0 {
		return
	}
	if scan.pending == nil {
		scan.pending = new([lockcmd.ModeCount]pendingHolders)
	}
	l, pending := qe.Lock, &scan.pending[qe.Mode]
	if !scan.holdersVisited[qe.Mode] {
		scan.holdersVisited[qe.Mode] = true
		l.VisitWaitingHolders(qe.Mode, nil, func(o *state.Owner) { pending.owners = append(pending.owners, o) })
		pending.parents = slices.DeleteFunc(parentsOfWaiters(l), func(g *state.Grant) bool {
			return qe.Mode.Compatible(g.ModeOn(l.Name))
		})
	}
	pending.owners = slices.DeleteFunc(pending.owners, func(o *state.Owner) bool {
		if !waitsForHolder(qe, o) {
			return false
		}
		visit(o)
		return true
	})
	pending.parents = slices.DeleteFunc(pending.parents, func(g *state.Grant) bool {
		l.NS.State.Meter.Visit(1)
		if conflict.Ignores(qe.Request, g) {
			return false
		}
		for child := range l.NS.ChildrenOf(g.ID) {
			visit(child.Owner)
		}
		return true
	})
}

// pendingHolders are the holders of a lock that conflict with one mode and that a search has not
// followed yet, because they block none of the waiters seen so far. A waiter is not blocked by its
// own parents.
type pendingHolders struct {
	owners  []*state.Owner
	parents []*state.Grant
}

// DuplicatesSibling reports whether a new waiter has the same edges as the sibling just ahead of it,
// apart from the edge to that sibling. Siblings are requests with the same parents. Any cycle
// through the new waiter would imply an older cycle through the sibling, so thousands of tasks can
// queue for one lock without a search for each.
func DuplicatesSibling(r *state.Request) bool {
	prev := r.Entries[len(r.Entries)-1].Prev
	if len(r.Parents) == 0 || prev == nil || len(r.NS.Suspects) > 0 {
		return false
	}
	sibling := prev.Request
	if r.Owner.IsBranching || sibling.Owner.IsBranching ||
		sibling.IsSuspended() || !slices.Equal(r.Parents, sibling.Parents) || !slices.Equal(r.Entered, sibling.Entered) ||
		!slices.Equal(r.Named, sibling.Named) {
		return false
	}
	for i := range r.Entries {
		qe := &r.Entries[i]
		for m := range lockcmd.ModeCount {
			if qe.Mode.Compatible(m) {
				continue
			}
			ahead, _ := qe.NeighborsInMode(m)
			if ahead == qe {
				ahead = qe.PrevInMode
			}
			if ahead != nil && ahead.Request.Label > sibling.Label {
				return false
			}
		}
	}
	return true
}
