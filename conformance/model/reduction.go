package model

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// reduction evaluates HF-27.6 in one namespace. Its methods take the requests of the unfinished owners.
type reduction struct {
	*Table
	queue []*Request
	graph map[*Request][]edge // the wait-for graph, which has no edges for permits
}

func (t *Table) newReduction(namespace string) reduction {
	x := reduction{Table: t, graph: map[*Request][]edge{}}
	queue := without(t.Queue, func(r *Request) bool { return r.Session.Namespace != namespace })
	if slices.ContainsFunc(queue, func(r *Request) bool { return takesPermits(r.activeClaims()) }) {
		x.queue = queue
		for _, e := range t.edges(namespace) {
			x.graph[e.waiter] = append(x.graph[e.waiter], e)
		}
	}
	return x
}

func hasOwner(requests []*Request, o Owner) bool {
	return slices.ContainsFunc(requests, func(r *Request) bool { return r.Owner == o })
}

// kept returns the number of permits that unfinished owners keep, and those owners.
func (x reduction) kept(name string, unfinished []*Request) (permits uint32, keepers []Owner) {
	for _, g := range x.Grants {
		take, before := claimOn(g.Claims, name).Take, len(keepers)
		for _, r := range x.queue {
			if take > 0 && g.Ending == "" && (r.Owner == g.Owner || r.nestedIn(g)) && hasOwner(unfinished, r.Owner) {
				keepers = append(keepers, r.Owner)
			}
		}
		if len(keepers) > before {
			permits += take
		}
	}
	return permits, keepers
}

// stuck returns the requests of the owners that the ordered reduction leaves unfinished.
func (x reduction) stuck() []*Request {
	unfinished, waiting := x.queue, x.queue
	for {
		next := find(waiting, func(r *Request) bool { return x.canServe(r, unfinished, waiting) })
		if next == nil {
			return unfinished
		}
		waiting = drop(waiting, next)
		if !hasOwner(waiting, next.Owner) {
			unfinished = without(unfinished, func(r *Request) bool { return r.Owner == next.Owner })
		}
	}
}

func (x reduction) canServe(r *Request, unfinished, waiting []*Request) bool {
	for _, c := range r.activeClaims() {
		if c.Take == 0 {
			continue
		}
		taken, _ := x.kept(c.Name, unfinished)
		for _, w := range unfinished[:slices.Index(unfinished, r)] {
			if x.competes(r, w, c.Name) && slices.Contains(waiting, w) {
				return false
			}
			taken += claimOn(w.activeClaims(), c.Name).Take
		}
		if taken+c.Take > c.Permits {
			return false
		}
	}
	return !slices.ContainsFunc(x.graph[r], func(e edge) bool { return hasOwner(unfinished, e.to.Owner) })
}

// obstacles returns an edge for each obstacle of each request. A request that lacks permits also gets an
// edge to its own owner, so that it has one even if nobody keeps any.
func (x reduction) obstacles(unfinished []*Request) (all []edge) {
	for _, r := range unfinished {
		all = append(all, without(x.graph[r], func(e edge) bool { return e.to.Kind != "holder" || !hasOwner(unfinished, e.to.Owner) })...)
		for _, c := range without(r.activeClaims(), func(c Claim) bool { return c.Take == 0 }) {
			need, keepers := x.kept(c.Name, unfinished)
			for _, w := range without(unfinished, func(w *Request) bool { return w.Owner != r.Owner }) {
				need += claimOn(w.activeClaims(), c.Name).Take
			}
			for _, o := range append(keepers, r.Owner) {
				if need > c.Permits {
					all = append(all, edge{from: r.Owner, waiter: r, to: blockerInfo{Blocker: Blocker{Name: c.Name, Owner: o}}})
				}
			}
		}
	}
	return all
}

func hasEdgeFrom(edges []edge, o Owner) bool {
	return slices.ContainsFunc(edges, func(e edge) bool { return e.from == o })
}

// deadlocked returns the requests of the owners that the unordered reduction leaves unfinished.
func (x reduction) deadlocked(unfinished []*Request) []*Request {
	obstacles := x.obstacles(unfinished)
	rest := without(unfinished, func(r *Request) bool { return !hasEdgeFrom(obstacles, r.Owner) })
	if len(rest) == len(unfinished) {
		return rest
	}
	return x.deadlocked(rest)
}

// resolvePermitDeadlock takes one step of HF-27.7 and reports whether any owner was stuck.
func (t *Table) resolvePermitDeadlock(namespace string) bool {
	x := t.newReduction(namespace)
	stuck := x.stuck()
	if len(stuck) == 0 {
		return false
	}
	ranked := sorted(stuck, func(a, b *Request) int { return byVictimOrder(b, a) })
	var survivors []*Request
	for _, r := range ranked {
		if len(x.deadlocked(append(survivors, r))) == 0 {
			survivors = append(survivors, r)
		}
	}
	if len(ranked)-len(survivors) > 4 {
		ranked = sorted(stuck, byArrival)
	}
	for i, victim := range ranked {
		if set := x.deadlocked(ranked[:i+1]); len(set) > 0 {
			t.abort(victim, describeCycle(victim, x.obstacles(set)))
			return true
		}
	}
	x.reorder(stuck)
	return true
}

func (x reduction) reorder(stuck []*Request) {
	obstacles, first := x.obstacles(stuck), stuck[0].Owner
	candidates := without(stuck, func(r *Request) bool {
		return hasEdgeFrom(obstacles, r.Owner) || r.Owner != first && !reaches(obstacles, first, r.Owner)
	})
	several := func(r *Request) bool { return hasOwner(drop(stuck, r), r.Owner) }
	chosen := without(candidates, several)
	if several(candidates[0]) {
		chosen = candidates[:1]
	}
	at := slices.Index(x.Queue, find(stuck, func(r *Request) bool { return !hasOwner(chosen, r.Owner) }))
	var moved, rest []*Request
	for _, r := range slices.Backward(x.Queue[at:]) {
		precedes := func(m *Request) bool {
			return slices.ContainsFunc(m.activeClaims(), func(c Claim) bool {
				return x.competes(r, m, c.Name) || !compatible(c.Mode, modeOf(r.activeClaims(), c.Name))
			})
		}
		if slices.Contains(x.queue, r) && (hasOwner(chosen, r.Owner) || !slices.Contains(stuck, r) && slices.ContainsFunc(moved, precedes)) {
			moved = slices.Insert(moved, 0, r)
		} else {
			rest = slices.Insert(rest, 0, r)
		}
	}
	x.Queue = slices.Concat(x.Queue[:at], moved, rest)
}

// describeCycle returns the cycle that is reported to a victim.
func describeCycle(victim *Request, edges []edge) (steps []Step) {
	edges = without(edges, func(e edge) bool { return e.from == victim.Owner && e.waiter != victim })
	edges = sorted(edges, func(a, b edge) int {
		return cmp.Or(byVictimOrder(a.waiter, b.waiter), strings.Compare(a.to.Name, b.to.Name))
	})
	owners := shortestCycleFrom(victim.Owner, edges)
	least := slices.Index(owners, slices.MinFunc(owners, Owner.compare))
	for i := range min(100, len(owners)) {
		from, to := owners[(least+i)%len(owners)], owners[(least+i+1)%len(owners)]
		e := find(edges, func(e edge) bool { return e.from == from && e.to.Owner == to })
		steps = append(steps, Step{from, e.waiter.ID, e.waiter.Arrival, e.to.Name, modeOf(e.waiter.Claims, e.to.Name)})
	}
	return steps
}

// shortestCycleFrom returns the smallest of the shortest cycles through start and another owner, or else
// only start. It keeps the smallest walk of the current length to each owner.
func shortestCycleFrom(start Owner, edges []edge) []Owner {
	walks := map[Owner][]Owner{start: {start}}
	for range edges {
		previous := maps.Clone(walks)
		clear(walks)
		for _, e := range edges {
			walk, best := append(slices.Clone(previous[e.from]), e.to.Owner), walks[e.to.Owner]
			if len(walk) > 1 && e.from != e.to.Owner && (best == nil || slices.CompareFunc(walk, best, Owner.compare) < 0) {
				walks[e.to.Owner] = walk
			}
		}
		if cycle := walks[start]; cycle != nil {
			return cycle[:len(cycle)-1]
		}
	}
	return []Owner{start}
}
