package locktable

import (
	"slices"
	"sort"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Deadlocks that involve permits (HF-27.6, HF-27.7).
//
// A waiter for permits needs only some of the holders to finish, so a cycle does not prove a deadlock.
// For example, with 2 permits:
//
//	lock   holders    queue
//	pool   A 1, B 1   C 1
//	x      C X        A X
//
// A and C wait for each other, but B will return its permit, after which C and then A can finish. If B
// requests x too, all three are stuck. Permits therefore add no edges to the wait-for graph. Once that
// graph is acyclic, a reduction (deadlock_reduce.go) determines which owners can never finish.
//
// Invariants:
//   - No owner is stuck between batches.
//   - Within a batch, every deadlock has a cycle through an owner in namespace.permitSuspects. Granting a
//     waiter or releasing a grant is a step of the reduction, so it cannot cause a deadlock by itself.

// markPermitSuspect schedules a check for deadlocks that involve o and a semaphore.
func (ns *namespace) markPermitSuspect(o *owner) {
	if ns.permitWaits > 0 && !o.isPermitSuspect {
		o.isPermitSuspect = true
		ns.permitSuspects = append(ns.permitSuspects, o)
	}
}

// planForPermits returns a function that aborts or moves a request, or nil if no owner is stuck. The
// wait-for graph must be acyclic.
func (t *Table) planForPermits(ns *namespace) func() {
	var stuck []*request
	if ns.mayHavePermitDeadlock() {
		reached := ns.reachedByPermitSuspects()
		stuck = stuckInOrder(reached)
		if len(stuck) > 0 && len(reached) < ns.order.Len { // others may be waiting for these
			stuck = stuckInOrder(ns.waiters())
		}
	}
	ns.keepStuckSuspects(stuck)
	if len(stuck) == 0 {
		return nil
	}
	deadlocked := stuckInAnyOrder(stuck)
	if len(deadlocked) == 0 {
		moved, target := movesAheadOfStuck(newReduction(stuck).ownersToMove(), stuck)
		return func() { t.moveAhead(moved, target) }
	}
	victim, set := chooseVictim(deadlocked)
	sortByVictimOrder(set)
	steps := cycleSteps(newReduction(set).cycleThrough(victim))
	return func() { t.abortRequest(victim, steps) }
}

// keepStuckSuspects clears the other suspects, so that they are not aborted if the search is interrupted.
func (ns *namespace) keepStuckSuspects(stuck []*request) {
	isStuck := make(map[*owner]bool, len(stuck))
	for _, r := range stuck {
		isStuck[r.owner] = true
	}
	ns.permitSuspects = slices.DeleteFunc(ns.permitSuspects, func(o *owner) bool {
		o.isPermitSuspect = isStuck[o]
		return !o.isPermitSuspect
	})
}

// waiters returns the wait order.
func (ns *namespace) waiters() []*request {
	ns.t.meter.visit(ns.order.Len)
	all := make([]*request, 0, ns.order.Len)
	for r := ns.order.First; r != nil; r = r.order.Next {
		all = append(all, r)
	}
	return all
}

// maxPriorityVictims is the number of requests that may be aborted in favor of higher priorities. Each
// victim costs several reductions, and one request can deadlock with thousands of holders (HF-27.7).
const maxPriorityVictims = 4

// chooseVictim returns the request to abort, and the requests with which it is deadlocked.
func chooseVictim(deadlocked []*request) (victim *request, set []*request) {
	sortByVictimOrder(deadlocked)
	samePriority := deadlocked[0].priority == deadlocked[len(deadlocked)-1].priority // then both orders agree
	for n, rest := 0, deadlocked; len(rest) > 0; n++ {
		if n == maxPriorityVictims || samePriority {
			sort.Slice(deadlocked, func(i, j int) bool { return deadlocked[i].arrival.Before(deadlocked[j].arrival) })
			set = shortestDeadlockedPrefix(deadlocked)
			break
		}
		prefix := shortestDeadlockedPrefix(rest)
		if n == 0 {
			set = prefix
		}
		rest = stuckInAnyOrder(slices.Concat(prefix[:len(prefix)-1], rest[len(prefix):]))
	}
	return set[len(set)-1], stuckInAnyOrder(set)
}

// sortByVictimOrder puts the preferred victim last.
func sortByVictimOrder(requests []*request) {
	sort.Slice(requests, func(i, j int) bool { return requests[j].isPreferredVictim(requests[i]) })
}

// shortestDeadlockedPrefix admits the requests in order, up to the first that completes a deadlock. That
// one cannot be spared if the earlier ones are to survive.
func shortestDeadlockedPrefix(deadlocked []*request) []*request {
	last := len(deadlocked) - 1
	if len(stuckInAnyOrder(deadlocked[:last])) == 0 { // usually the newest request has caused the deadlock
		return deadlocked
	}
	isDeadlocked := func(n int) bool { return len(stuckInAnyOrder(deadlocked[:n])) > 0 }
	bound := 1 // with many deadlocks, as after a thaw, a short prefix has one
	for bound < last && !isDeadlocked(bound) {
		bound *= 2
	}
	return deadlocked[:sort.Search(min(bound, last), isDeadlocked)]
}

// cycleThrough returns the shortest cycle of obstacles that starts with the victim, rotated to its
// smallest owner. The reduction's requests must be sorted with the preferred victim last.
func (x *reduction) cycleThrough(victim *request) []cycleEdge {
	start := x.parties[victim.owner]
	start.obstacles = slices.DeleteFunc(start.obstacles, func(o obstacle) bool { return o.entry.request != victim })
	reached, from := start.search()
	closes := map[*holderSet]bool{}
	leadsBack := func(o obstacle) bool {
		if _, known := closes[o.holders]; !known {
			closes[o.holders] = slices.Contains(o.holders.parties, start)
		}
		return closes[o.holders]
	}
	// If no other owner leads back, this selects start, which then needs more permits than exist.
	last := reached[1+slices.IndexFunc(reached[1:], func(p *party) bool { return slices.ContainsFunc(p.obstacles, leadsBack) })]
	var edges []cycleEdge
	for p, next := last, start; p != nil; p, next = from[p], p {
		edges = append(edges, p.edgeTo(next))
	}
	slices.Reverse(edges)
	least := slices.Index(edges, slices.MinFunc(edges, func(a, b cycleEdge) int { return a.owner.compare(b.owner) }))
	return slices.Concat(edges[least:], edges[:least])
}

// edgeTo returns the preferred victim among the requests that wait for next, with its first such entry.
func (p *party) edgeTo(next *party) (edge cycleEdge) {
	for _, o := range p.obstacles {
		o.entry.lock.ns.t.meter.visit(1 + len(o.holders.parties)/8)
		if r := o.entry.request; r != edge.request && (next == p && o.demand != nil || slices.Contains(o.holders.parties, next)) {
			edge = cycleEdge{r, o.entry}
		}
	}
	return edge
}

// search follows obstacles breadth first, in owner order. It returns p and the parties that it reaches,
// and the predecessor of each.
func (p *party) search() (reached []*party, from map[*party]*party) {
	reached, from = []*party{p}, map[*party]*party{p: nil}
	expanded := map[*holderSet]bool{}
	for i := 0; i < len(reached); i++ {
		known := len(reached)
		for _, o := range reached[i].obstacles {
			if expanded[o.holders] {
				continue
			}
			expanded[o.holders] = true
			for _, next := range o.holders.parties {
				if _, seen := from[next]; !seen {
					from[next], reached = reached[i], append(reached, next)
				}
			}
		}
		slices.SortFunc(reached[known:], func(a, b *party) int { return a.owner.compare(b.owner) })
	}
	return reached, from
}

// ownersToMove returns owners that only the queue holds up, among the owner of the first request and
// those for which it waits. There is one unless they are stuck in any order. An owner with several
// requests moves alone, because other requests between them could leave it stuck.
func (x *reduction) ownersToMove() map[*owner]bool {
	_, reached := x.parties[x.requests[0].owner].search()
	chosen := map[*owner]bool{}
	for _, r := range x.requests {
		p := x.parties[r.owner]
		switch _, ok := reached[p]; {
		case !ok || len(p.obstacles) > 0:
		case len(r.owner.requests) == 1:
			chosen[r.owner] = true
		case len(chosen) == 0:
			return map[*owner]bool{r.owner: true}
		}
	}
	return chosen
}

// movesAheadOfStuck returns the requests of the chosen owners, last first, that must move ahead of target, the
// first request of another stuck owner.
// The waiters that are not stuck move along if they would otherwise be passed, because a chosen owner may
// depend on them. Fewer owners are stuck afterwards, so the move marks no suspect.
func movesAheadOfStuck(chosen map[*owner]bool, stuck []*request) (moved []*request, target *request) {
	stuck = slices.DeleteFunc(stuck, func(r *request) bool { return chosen[r.owner] })
	target, ns := stuck[0], stuck[0].ns
	claimed := claimSet{}
	for r := ns.order.Last; r != target; r = r.order.Prev {
		ns.t.meter.visit(lookupSteps * len(r.entries))
		if r == stuck[len(stuck)-1] {
			stuck = stuck[:len(stuck)-1]
		} else if chosen[r.owner] || claimed.competesWith(r) {
			claimed.add(r)
			moved = append(moved, r)
		}
	}
	return moved, target
}

// moveAhead performs the moves of movesAheadOfStuck. If it runs out of steps, the owners stay stuck, and
// the next search aborts the suspects.
func (t *Table) moveAhead(moved []*request, target *request) {
	for _, r := range slices.Backward(moved) {
		t.dequeue(r)
		t.insertAfter(r, target.order.Prev)
		r.ns.wokenRequests = append(r.ns.wokenRequests, r)
		if !t.hasSearchSteps() {
			return
		}
	}
}

// claimSet is the join of the claims of several waiters.
type claimSet map[*lock]lockcmd.Claim

func (s claimSet) add(r *request) {
	for i := range r.entries {
		qe := &r.entries[i]
		s[qe.lock] = lockcmd.Claim{Mode: s[qe.lock].Mode.Join(qe.mode), Take: max(s[qe.lock].Take, qe.take)}
	}
}

// competesWith reports whether r claims an incompatible mode or the same permits.
func (s claimSet) competesWith(r *request) bool {
	return slices.ContainsFunc(r.entries, func(qe queueEntry) bool {
		return !qe.mode.Compatible(s[qe.lock].Mode) || qe.take > 0 && s[qe.lock].Take > 0
	})
}
