package locktable

import (
	"fmt"
	"maps"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// checkModeLists verifies that the per-mode lists agree with the queue.
func (l *contention) checkModeLists() error {
	next, last := l.firstOf, [lockcmd.ModeCount]*queueEntry{}
	for qe := l.first; qe != nil; qe = qe.next {
		if next[qe.mode] != qe || qe.prevInMode != last[qe.mode] {
			return fmt.Errorf("waiter %s is misplaced in its per-mode list", qe.request.arrival)
		}
		next[qe.mode], last[qe.mode] = qe.nextInMode, qe
	}
	if next != [lockcmd.ModeCount]*queueEntry{} || last != l.lastOf || l.scanPos != 0 {
		return fmt.Errorf("a per-mode list has the wrong tail, or search state was not reset")
	}
	return nil
}

// checkOrder verifies the wait order, and that no waiter is expired or needlessly left waiting
// (HF-4.3, HF-4.4, HF-4.7).
func (t *Table) checkOrder() error {
	waits := 0
	for _, ns := range t.namespacesByName() {
		var ahead lockcmd.Index
		var size sharedCount
		label, branching := uint64(0), map[*owner]bool{}
		for r := ns.order.First; r != nil; r = r.order.Next {
			waits++
			switch {
			case r.predecessor != ahead:
				return fmt.Errorf("waiter %s has predecessor %s, want %s", r.arrival, r.predecessor, ahead)
			case r.label <= label:
				return fmt.Errorf("waiter %s: labels are not increasing", r.arrival)
			case !r.isQueued() || !r.session.alive() || r.deadline <= t.globals.time && !t.hasDueTimer():
				return fmt.Errorf("waiter %s should have been dequeued", r.arrival)
			case r.starved != (len(r.overtakers) >= t.tuning.PassLimit):
				return fmt.Errorf("waiter %s was overtaken %d times, but starved is %v", r.arrival, len(r.overtakers), r.starved)
			case r.isGrantable() && t.backlog.byNamespace[ns.name] == nil:
				return fmt.Errorf("waiter %s is grantable but still queued", r.arrival)
			case r.entryBlockedByParent() != nil:
				return fmt.Errorf("waiter %s is blocked by an enclosing grant", r.arrival)
			case slices.ContainsFunc(ns.rankHints, r.violates):
				return fmt.Errorf("waiter %s violates a rank hint", r.arrival)
			case r.owner.isBranching != (r.owner.grants.Len != 0 || len(r.owner.requests) > 1):
				return fmt.Errorf("owner of waiter %s has isBranching=%v", r.arrival, r.owner.isBranching)
			case r.owner.visited:
				return fmt.Errorf("a search has left the owner of waiter %s marked", r.arrival)
			case !slices.Contains(r.owner.requests, r):
				return fmt.Errorf("waiter %s is not listed by its owner", r.arrival)
			}
			ahead, label = r.arrival, r.label
			size.add(r.session.principal, r.size())
			if r.owner.isBranching {
				branching[r.owner] = true
			}
		}
		if listed := setOf(ns.branching).Items(); len(listed) != len(branching) || slices.ContainsFunc(listed, func(o *owner) bool { return !branching[o] }) {
			return fmt.Errorf("the %d branching owners of namespace %s are not listed", len(branching), ns.name)
		}
		if size.total != ns.queueSize.total || !maps.Equal(size.byPrincipal, ns.queueSize.byPrincipal) {
			return fmt.Errorf("the queue size of namespace %s is %v, want %v", ns.name, ns.queueSize, size)
		}
		if err := ns.checkCaches(); err != nil {
			return err
		}
		if len(ns.starving) > 0 {
			return fmt.Errorf("starving waiters were not promoted")
		}
	}
	if waits != t.waiterCount {
		return fmt.Errorf("found %d waiters, but the count is %d", waits, t.waiterCount)
	}
	return nil
}

// checkCaches verifies that the pending work of a namespace is what Restore would rebuild. Otherwise the
// replicas would count different steps (HF-12.1).
func (ns *namespace) checkCaches() error {
	var sweep *request
	if ns.t.backlog.byNamespace[ns.name] != nil {
		sweep = ns.order.First
	}
	if ns.sweep != sweep || len(ns.wokenLocks)+len(ns.wokenRequests) > 0 {
		return fmt.Errorf("the wakeups of namespace %s were not reset", ns.name)
	}
	if len(ns.suspects)+len(ns.permitSuspects)+len(ns.cycles.Alternatives) > 0 || ns.isSuspect || ns.declarations.changed {
		return fmt.Errorf("namespace %s has a pending search", ns.name)
	}
	return nil
}

// eachEdge visits every owner that r waits for, without pruning (HF-8.1).
func (r *request) eachEdge(visit func(*owner)) {
	for i := range r.entries {
		qe, t := &r.entries[i], r.ns.t
		for h := range qe.eachBlockingHold(qe.blockingHolds()) {
			if g := t.grantOf(h); !g.isEnding() {
				visit(g.owner)
				for child := range r.ns.childrenOf(g.id) {
					if child.owner != r.owner {
						visit(child.owner)
					}
				}
			}
		}
		for q := range qe.conflictsAhead() {
			visit(q.request.owner)
		}
	}
}

// checkGraph verifies that the wait-for graph is acyclic (HF-8.2). It repeatedly removes owners
// without edges to the remaining ones, which empties the graph unless there is a cycle.
func (t *Table) checkGraph() error {
	for _, ns := range t.namespacesByName() {
		remaining := map[*owner][]*owner{}
		for r := ns.order.First; r != nil; r = r.order.Next {
			r.eachEdge(func(o *owner) { remaining[r.owner] = append(remaining[r.owner], o) })
			if remaining[r.owner] == nil {
				remaining[r.owner] = []*owner{}
			}
		}
		for shrunk := true; shrunk; {
			shrunk = false
			for o, edges := range remaining {
				if !slices.ContainsFunc(edges, func(other *owner) bool { _, waits := remaining[other]; return waits }) {
					delete(remaining, o)
					shrunk = true
				}
			}
		}
		if len(remaining) > 0 {
			return fmt.Errorf("wait-for graph of namespace %s has a cycle among %d owners", ns.name, len(remaining))
		}
	}
	return nil
}

// checkTimers verifies the heap order and that every deadline has a timer.
func (t *Table) checkTimers() error {
	for i, d := range t.deadlines {
		if d.pos != i+1 || i > 0 && d.before(t.deadlines[(i-1)/4]) {
			return fmt.Errorf("timer heap is invalid at index %d", i)
		}
	}
	want := t.waiterCount
	for _, s := range t.sessions {
		if s.alive() {
			want++
		}
	}
	grants := t.grantsByID()
	for _, g := range grants {
		if g.ending == lockcmd.NotEnded && g.leaseEnd > 0 {
			want++
		}
		if g.ending == lockcmd.NotEnded && g.finalDeadline() > 0 {
			want++
		}
	}
	for _, ts := range t.tombstones {
		if !ts.expired {
			want++
		}
	}
	// The grants of an ended session keep their timers until the backlog removes them.
	for _, d := range t.deadlines {
		if d.kind == leaseTimer || d.kind == maxHoldTimer {
			if g := t.grant(lockcmd.GrantID(d.id.Entry)); g == nil {
				return fmt.Errorf("an ended grant still has a timer")
			}
		}
	}
	if len(t.deadlines) != want {
		return fmt.Errorf("heap has %d timers, want %d", len(t.deadlines), want)
	}
	return nil
}
