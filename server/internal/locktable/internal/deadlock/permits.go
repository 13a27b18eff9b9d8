package deadlock

import (
	"slices"
	"sort"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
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
// graph is acyclic, a reduction (reduce.go) determines which owners can never finish.
//
// Invariants:
//   - No owner is stuck between batches.
//   - Within a batch, every deadlock has a cycle through an owner in Namespace.PermitSuspects. Granting a
//     waiter or releasing a grant is a step of the reduction, so it cannot cause a deadlock by itself.

// planForPermits decides which request to abort or move if an owner is stuck. The wait-for graph must be acyclic.
func planForPermits(ns *state.Namespace) Resolution {
	var stuck []*state.Request
	if mayHavePermitDeadlock(ns) {
		reached := reachedByPermitSuspects(ns)
		stuck = StuckInOrder(reached)
		if len(stuck) > 0 && len(reached) < ns.Order.Len { // others may be waiting for these
			stuck = StuckInOrder(Waiters(ns))
		}
	}
	keepStuckSuspects(ns, stuck)
	if len(stuck) == 0 {
		return Resolution{}
	}
	deadlocked := stuckInAnyOrder(stuck)
	if len(deadlocked) == 0 {
		moved, target := movesAheadOfStuck(newReduction(stuck).ownersToMove(), stuck)
		return Resolution{Action: MoveAhead, Request: target, Moves: moved}
	}
	victim, set := chooseVictim(deadlocked)
	sortByVictimOrder(set)
	steps := cycleSteps(newReduction(set).cycleThrough(victim))
	return Resolution{Action: Abort, Request: victim, Cycle: steps}
}

// keepStuckSuspects clears the other suspects, so that they are not aborted if the search is interrupted.
func keepStuckSuspects(ns *state.Namespace, stuck []*state.Request) {
	isStuck := make(map[*state.Owner]bool, len(stuck))
	for _, r := range stuck {
		isStuck[r.Owner] = true
	}
	ns.PermitSuspects = slices.DeleteFunc(ns.PermitSuspects, func(o *state.Owner) bool {
		o.IsPermitSuspect = isStuck[o]
		return !o.IsPermitSuspect
	})
}

// Waiters returns the wait order.
func Waiters(ns *state.Namespace) []*state.Request {
	ns.State.Meter.Visit(ns.Order.Len)
	all := make([]*state.Request, 0, ns.Order.Len)
	for r := ns.Order.First; r != nil; r = r.Order.Next {
		all = append(all, r)
	}
	return all
}

// maxPriorityVictims is the number of requests that may be aborted in favor of higher priorities. Each
// victim costs several reductions, and one request can deadlock with thousands of holders (HF-27.7).
const maxPriorityVictims = 4

// chooseVictim returns the request to abort, and the requests with which it is deadlocked.
func chooseVictim(deadlocked []*state.Request) (victim *state.Request, set []*state.Request) {
	sortByVictimOrder(deadlocked)
	samePriority := deadlocked[0].Priority == deadlocked[len(deadlocked)-1].Priority // then both orders agree
	for n, rest := 0, deadlocked; len(rest) > 0; n++ {
		if n == maxPriorityVictims || samePriority {
			sort.Slice(deadlocked, func(i, j int) bool { return deadlocked[i].Arrival.Before(deadlocked[j].Arrival) })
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
func sortByVictimOrder(requests []*state.Request) {
	sort.Slice(requests, func(i, j int) bool { return isPreferredVictim(requests[j], requests[i]) })
}

// shortestDeadlockedPrefix admits the requests in order, up to the first that completes a deadlock. That
// one cannot be spared if the earlier ones are to survive.
func shortestDeadlockedPrefix(deadlocked []*state.Request) []*state.Request {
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
func (x *reduction) cycleThrough(victim *state.Request) []cycleEdge {
	start := x.parties[victim.Owner]
	start.obstacles = slices.DeleteFunc(start.obstacles, func(o obstacle) bool { return o.entry.Request != victim })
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
	least := slices.Index(edges, slices.MinFunc(edges, func(a, b cycleEdge) int { return a.Owner.Compare(b.Owner) }))
	return slices.Concat(edges[least:], edges[:least])
}

// edgeTo returns the preferred victim among the requests that wait for next, with its first such entry.
func (p *party) edgeTo(next *party) (edge cycleEdge) {
	for _, o := range p.obstacles {
		o.entry.Lock.NS.State.Meter.Visit(1 + len(o.holders.parties)/8)
		if r := o.entry.Request; r != edge.Request && (next == p && o.demand != nil || slices.Contains(o.holders.parties, next)) {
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
		slices.SortFunc(reached[known:], func(a, b *party) int { return a.owner.Compare(b.owner) })
	}
	return reached, from
}

// ownersToMove returns owners that only the queue holds up, among the owner of the first request and
// those for which it waits. There is one unless they are stuck in any order. An owner with several
// requests moves alone, because other requests between them could leave it stuck.
func (x *reduction) ownersToMove() map[*state.Owner]bool {
	_, reached := x.parties[x.requests[0].Owner].search()
	chosen := map[*state.Owner]bool{}
	for _, r := range x.requests {
		p := x.parties[r.Owner]
		switch _, ok := reached[p]; {
		case !ok || len(p.obstacles) > 0:
		case len(r.Owner.Requests) == 1:
			chosen[r.Owner] = true
		case len(chosen) == 0:
			return map[*state.Owner]bool{r.Owner: true}
		}
	}
	return chosen
}

// movesAheadOfStuck returns the requests of the chosen owners, last first, that must move ahead of target, the
// first request of another stuck owner.
// The waiters that are not stuck move along if they would otherwise be passed, because a chosen owner may
// depend on them. Fewer owners are stuck afterwards, so the move marks no suspect.
func movesAheadOfStuck(chosen map[*state.Owner]bool, stuck []*state.Request) (moved []*state.Request, target *state.Request) {
	stuck = slices.DeleteFunc(stuck, func(r *state.Request) bool { return chosen[r.Owner] })
	target, ns := stuck[0], stuck[0].NS
	claimed := claimSet{}
	for r := ns.Order.Last; r != target; r = r.Order.Prev {
		ns.State.Meter.Visit(state.LookupSteps * len(r.Entries))
		if r == stuck[len(stuck)-1] {
			stuck = stuck[:len(stuck)-1]
		} else if chosen[r.Owner] || claimed.competesWith(r) {
			claimed.add(r)
			moved = append(moved, r)
		}
	}
	return moved, target
}

// claimSet is the join of the claims of several waiters.
type claimSet map[*state.Lock]lockcmd.Claim

func (s claimSet) add(r *state.Request) {
	for i := range r.Entries {
		qe := &r.Entries[i]
		s[qe.Lock] = lockcmd.Claim{Mode: s[qe.Lock].Mode.Join(qe.Mode), Take: max(s[qe.Lock].Take, qe.Take)}
	}
}

// competesWith reports whether r claims an incompatible mode or the same permits.
func (s claimSet) competesWith(r *state.Request) bool {
	return slices.ContainsFunc(r.Entries, func(qe state.QueueEntry) bool {
		return !qe.Mode.Compatible(s[qe.Lock].Mode) || qe.Take > 0 && s[qe.Lock].Take > 0
	})
}
