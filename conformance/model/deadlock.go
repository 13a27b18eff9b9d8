package model

import (
	"cmp"
	"slices"
	"strings"
)

// edge is an edge of the wait-for graph: a request of one owner is blocked by another (HF-8.1).
type edge struct {
	from   Owner
	waiter *Request
	index  int // queue index of waiter
	to     blockerInfo
}

func (t *Table) edges(namespace string) (all []edge) {
	for i, r := range t.Queue {
		if r.Session.Namespace == namespace && r.Suspended == "" {
			for _, o := range t.blockers(r, i) {
				if o.Kind != "tombstone" && !o.ending && !o.permits {
					all = append(all, t.withChildren(edge{r.Owner, r, i, o})...)
				}
			}
		}
	}
	return all
}

// reaches reports whether a path of at least one edge leads from one owner to another.
func reaches(edges []edge, from, to Owner) bool {
	reached := []Owner{from}
	for i := 0; i < len(reached); i++ {
		for _, e := range edges {
			if e.from == reached[i] && e.to.Owner == to {
				return true
			}
			if e.from == reached[i] && !slices.Contains(reached, e.to.Owner) {
				reached = append(reached, e.to.Owner)
			}
		}
	}
	return false
}

// pruneAcyclic repeatedly removes owners that have no outgoing edge, since they cannot be on a
// cycle. This is only an optimization, needed for tests with long queues.
func pruneAcyclic(edges []edge) []edge {
	outDegree, predecessors := map[Owner]int{}, map[Owner][]Owner{}
	for _, e := range edges {
		outDegree[e.from]++
		predecessors[e.to.Owner] = append(predecessors[e.to.Owner], e.from)
	}
	var sinks []Owner
	for owner := range predecessors {
		if outDegree[owner] == 0 {
			sinks = append(sinks, owner)
		}
	}
	removed := map[Owner]bool{}
	for i := 0; i < len(sinks); i++ {
		removed[sinks[i]] = true
		for _, from := range predecessors[sinks[i]] {
			outDegree[from]--
			if outDegree[from] == 0 {
				sinks = append(sinks, from)
			}
		}
	}
	return without(edges, func(e edge) bool { return removed[e.to.Owner] || removed[e.from] })
}

// findCycle returns the shortest cycle, starting at its smallest owner, or nil. Ties are broken
// lexicographically (HF-8.2).
func findCycle(edges []edge) []Owner {
	edges = pruneAcyclic(edges)
	onCycle := map[Owner]bool{}
	for _, e := range edges {
		if _, ok := onCycle[e.from]; !ok {
			onCycle[e.from] = reaches(edges, e.from, e.from)
		}
	}
	edges = without(edges, func(e edge) bool { return !onCycle[e.from] || !onCycle[e.to.Owner] })
	edges = sorted(edges, func(a, b edge) int {
		return cmp.Or(a.from.compare(b.from), a.to.Owner.compare(b.to.Owner))
	})
	var search func(path []Owner, length int) []Owner
	search = func(path []Owner, length int) (found []Owner) {
		for _, e := range edges {
			switch {
			case found != nil || e.from != path[len(path)-1]:
			case e.to.Owner == path[0] && len(path) == length:
				found = path
			case len(path) < length && path[0].compare(e.to.Owner) < 0 && !slices.Contains(path, e.to.Owner):
				found = search(append(slices.Clone(path), e.to.Owner), length)
			}
		}
		return found
	}
	for length := 2; len(edges) > 0; length++ {
		for _, e := range edges {
			if found := search([]Owner{e.from}, length); found != nil {
				return found
			}
		}
	}
	return nil
}

// byVictimOrder sorts the preferred victim first: lowest priority, then latest arrival (HF-8.3).
func byVictimOrder(a, b *Request) int {
	return cmp.Or(cmp.Compare(a.Command.Priority, b.Command.Priority), byArrival(b, a))
}

// resolveDeadlock breaks one cycle and reports whether it found one (HF-8.3, HF-8.4). It first
// tries to reverse a soft edge by reordering the queue, and otherwise aborts a victim.
//
// For example, A holds a, B waits for both a and b, and A then requests b. A waits for B only
// because B is ahead in the queue, so moving A ahead of B breaks the cycle. If B held b, both edges
// would be hard and A's request, being the later one, would be aborted.
func (t *Table) resolveDeadlock(namespace string) bool {
	if t.abortSelfDeadlock(namespace) {
		return true
	}
	all := t.edges(namespace)
	owners := findCycle(all)
	if owners == nil {
		return t.resolvePermitDeadlock(namespace)
	}
	var soft []edge
	var steps []Step
	var waiters []*Request
	for i, from := range owners {
		edges := without(all, func(e edge) bool { return e.from != from || e.to.Owner != owners[(i+1)%len(owners)] })
		edges = sorted(edges, func(a, b edge) int {
			return cmp.Or(byVictimOrder(a.waiter, b.waiter), strings.Compare(a.to.Name, b.to.Name))
		})
		r, name := edges[0].waiter, edges[0].to.Name
		steps, waiters = append(steps, Step{from, r.ID, r.Arrival, name, modeOf(r.Claims, name)}), append(waiters, r)
		soft = append(soft, without(edges, func(e edge) bool { return e.to.Kind != "waiter" })...)
	}
	steps = steps[:min(100, len(steps))]
	sameEdge := func(a, b edge) bool { return a.index == b.index && a.to.index == b.to.index }
	soft = slices.CompactFunc(sorted(soft, func(a, b edge) int {
		return cmp.Or(cmp.Compare(a.index, b.index), cmp.Compare(a.to.index, b.to.index))
	}), sameEdge)
	for _, e := range soft[:min(64, len(soft))] {
		if t.tryReorder(e, all) {
			t.recordDeadlock(namespace, steps, Index{})
			t.enforcePassLimit()
			return true
		}
	}
	t.abort(slices.MinFunc(waiters, byVictimOrder), steps)
	return true
}

// abort gives a deadlock victim its outcome and applies its deadlock action (HF-8.4).
func (t *Table) abort(victim *Request, steps []Step) {
	t.recordDeadlock(victim.Session.Namespace, steps, victim.Arrival)
	t.finish(victim, Result{Outcome: "DEADLOCK_VICTIM", Cycle: steps})
	for _, r := range sorted(t.Queue, byArrival) {
		if victim.Command.ReleaseOwner && r.Owner == victim.Owner {
			t.finish(r, Result{Outcome: "CANCELLED", Ended: "DEADLOCK_VICTIM"})
		}
	}
	for _, g := range t.Grants {
		if victim.Command.ReleaseOwner && g.Owner == victim.Owner {
			t.scheduleEnd(g, "DEADLOCK_VICTIM", "")
		}
	}
	for _, g := range t.Grants {
		if victim.Command.ReleaseOwner && victim.nestedIn(g) && g.Session == victim.Session {
			if r := find(t.Queue, func(r *Request) bool { return r.Converts == g }); r != nil {
				t.finish(r, Result{Outcome: "CANCELLED", Ended: "DEADLOCK_VICTIM"})
			}
			t.scheduleEnd(g, "DEADLOCK_VICTIM", "")
		}
	}
}

func (t *Table) recordDeadlock(namespace string, steps []Step, victim Index) {
	t.Deadlocks = append(t.Deadlocks, Deadlock{t.at, t.T, namespace, steps, victim})
	if len(t.Deadlocks) > t.tuning.Deadlocks { // HF-8.5
		counts, most := map[string]int{}, 0
		for _, d := range t.Deadlocks {
			counts[d.Namespace]++
			most = max(most, counts[d.Namespace])
		}
		i := slices.IndexFunc(t.Deadlocks, func(d Deadlock) bool { return t.version < 3 || counts[d.Namespace] == most })
		t.Deadlocks = slices.Concat(t.Deadlocks[:i], t.Deadlocks[i+1:])
	}
	t.emit(Event{Kind: "deadlock", Namespace: namespace, Result: Result{Cycle: steps}, Victim: victim})
}

// tryReorder moves the waiter of soft edge e ahead of its blocker. It returns false and changes
// nothing if the owner would still wait for the same owner, a new cycle would form, or the move
// would pass a waiter at the pass limit that conflicts with the moved waiter and does not already
// wait for its owner, directly or indirectly.
func (t *Table) tryReorder(e edge, edges []edge) bool {
	old := t.Queue
	for _, w := range old[e.to.index:e.index] {
		conflicts := func(c Claim) bool { return t.conflict(e.waiter, w, c.Name) }
		if w.AtPassLimit && slices.ContainsFunc(e.waiter.Claims, conflicts) && !reaches(edges, w.Owner, e.from) {
			return false
		}
	}
	t.Queue = slices.Insert(drop(old, e.waiter), e.to.index, e.waiter)
	after := t.edges(e.waiter.Session.Namespace)
	t.Queue = old
	for _, n := range after {
		same := func(o edge) bool { return o.from == n.from && o.to.Owner == n.to.Owner }
		added := !slices.ContainsFunc(edges, same)
		if same(e) || added && reaches(after, n.to.Owner, n.from) {
			return false
		}
	}
	t.move(e.waiter, e.to.index)
	return true
}
