package locktable

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/waitgraph"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// HF-8.6: the search goes directly to the holder, past 1,000 simple waiters.
func TestSearchSkipsSimpleWaiters(t *testing.T) {
	for _, mode := range []lockcmd.Mode{lockcmd.X, lockcmd.S} {
		f := newFixtureWithQueue(t, 1000)
		f.mustApply(t, f.acquireX(3, "last", "rows/c"), lockcmd.Granted)
		f.mustApply(t, f.acquireX(1, "", "rows/c"), lockcmd.Queued) // so the holder may be on a cycle
		f.mustApply(t, f.acquireIn(mode, 2, "", "rows/a"), lockcmd.Queued)
		var visited []lockcmd.SessionID
		f.search.Graph.VisitSuccessors(f.sessions[2].waits.First.owner, func(o *owner) { visited = append(visited, o.session.id) })
		if !slices.Equal(visited, []lockcmd.SessionID{1}) {
			t.Errorf("mode %s: search visited sessions %v, want only the holder", mode, visited)
		}
	}
}

// HF-8.6: a simple waiter is not skipped if it is the target.
func TestSearchDoesNotSkipTarget(t *testing.T) {
	f := newFixture(1)
	f.mustApply(t, f.acquireX(1, "holder", "a"), lockcmd.Granted)
	for i, mode := range []lockcmd.Mode{lockcmd.S, lockcmd.X, lockcmd.S} {
		f.mustApply(t, f.acquireIn(mode, 1, fmt.Sprint(i), "a"), lockcmd.Queued)
	}
	if order := &f.sessions[1].waits; !f.search.Reaches([]*owner{order.Last.owner}, []*owner{order.First.owner}) {
		t.Error("no path from the last reader through the writer to the first reader")
	}
}

// HF-8.6: the search does not continue from a table waiter to the row waiters ahead of it.
func TestSearchSkipsRowWaiters(t *testing.T) {
	f := newFixture(1)
	f.mustApply(t, f.acquireX(1, "holder", "table/row"), lockcmd.Granted)
	for i := range 1000 {
		f.mustApply(t, f.acquireX(1, fmt.Sprint(i), "table/row"), lockcmd.Queued)
	}
	f.mustApply(t, f.acquireX(1, "whole", "table"), lockcmd.Queued)
	f.search.Graph.VisitSuccessors(f.sessions[1].waits.Last.owner, func(o *owner) { t.Fatalf("search visited %s", o.key) })
}

// countingGraph counts the owners that searches visit or target.
type countingGraph struct {
	waitgraph.Graph[*owner]
	n int
}

func (l *countingGraph) SetTargets(targets []*owner) {
	l.n += len(targets)
	l.Graph.SetTargets(targets)
}

func (l *countingGraph) Visited(o *owner) *bool {
	l.n++
	return l.Graph.Visited(o)
}

// HF-8.6: a table waiter connects all row waiters in the graph, but resolving a deadlock must not
// visit them.
func TestTableDeadlockVisitsFewOwners(t *testing.T) {
	f := newFixture(1)
	f.mustApply(t, f.acquireX(1, "active", "table/first"), lockcmd.Granted)
	f.mustApply(t, f.acquireX(1, "elsewhere", "other"), lockcmd.Granted)
	for i := range 500 { // row holders that wait elsewhere must be skipped too
		f.mustApply(t, f.acquireX(1, fmt.Sprint("holder ", i), fmt.Sprint("table/held-", i)), lockcmd.Granted)
		f.mustApply(t, f.acquireX(1, fmt.Sprint("holder ", i), "other"), lockcmd.Queued)
	}
	for i := range 2000 {
		if i%500 == 0 {
			f.mustApply(t, f.acquireX(1, fmt.Sprintf("whole %04d", 2000-i), "table"), lockcmd.Queued)
		}
		f.mustApply(t, f.acquireX(1, fmt.Sprint(i), fmt.Sprint("table/", i)), lockcmd.Queued)
	}
	counted := &countingGraph{Graph: f.search.Graph}
	f.search.Graph = counted
	reorders := 0
	for _, e := range f.apply([]lockcmd.Command{f.acquireX(1, "active", "table/1999")}).Events {
		if e.Kind == lockcmd.EventDeadlock && e.Victim == (lockcmd.Index{}) {
			reorders++
		}
	}
	if reorders != 4 || counted.n > 100 {
		t.Errorf("got %d reorders and %d owner visits, want 4 and at most 100", reorders, counted.n)
	}
}

// HF-8.3, HF-8.6: a waiter that is overtaken on 64 names is examined only once.
func TestReorderVisitsEachWaiterOnce(t *testing.T) {
	f := newFixture(1)
	all := func(mode lockcmd.Mode, owner string) *lockcmd.Acquire {
		acquire := f.acquireIn(mode, 1, owner, "0")
		for i := 1; i < 64; i++ {
			acquire.Claims = append(acquire.Claims, lockcmd.Claim{Name: fmt.Sprint(i), Mode: mode})
		}
		return acquire
	}
	f.mustApply(t, f.acquireX(1, "active", "a"), lockcmd.Granted)
	f.mustApply(t, f.acquireIn(lockcmd.S, 1, "reader", "0"), lockcmd.Granted)
	f.mustApply(t, f.acquireX(1, "reader", "a"), lockcmd.Queued)
	for i := range 100 {
		f.mustApply(t, all(lockcmd.X, fmt.Sprint(i)), lockcmd.Queued)
	}
	counted := &countingGraph{Graph: f.search.Graph}
	f.search.Graph = counted
	f.mustApply(t, all(lockcmd.S, "active"), lockcmd.Granted)
	if counted.n > 10_000 {
		t.Errorf("got %d owner visits, want at most 10,000", counted.n)
	}
}

// HF-4.4, HF-8.6: owners with one wait and no grants cannot deadlock, so overtaking them needs no
// search.
func TestPriorityWaitNeedsNoSearch(t *testing.T) {
	f := newFixture(1)
	f.mustApply(t, f.acquireX(1, "holder", "table/row"), lockcmd.Granted)
	counted := &countingGraph{Graph: f.search.Graph}
	f.search.Graph = counted
	for i := range 100 {
		wait := f.acquireIn([]lockcmd.Mode{lockcmd.S, lockcmd.X}[i%2], 1, fmt.Sprint(i), []string{"table", "table/row", "table/row"}[i%3])
		wait.Priority = int32(i % 5)
		f.mustApply(t, wait, lockcmd.Queued)
	}
	if counted.n > 0 {
		t.Errorf("got %d owner visits, want 0", counted.n)
	}
}

// HF-8.6: the check that avoids a search must not cost more than the search.
func TestBranchingCheckIsBoundedByQueueLength(t *testing.T) {
	for branching, want := range map[int]bool{1: true, 100: false} {
		f := newFixture(2)
		f.mustApply(t, f.acquireX(1, "holder", "far"), lockcmd.Granted)
		f.mustApply(t, f.acquireX(1, "holder", "near"), lockcmd.Granted)
		for i := range branching {
			f.mustApply(t, f.acquireX(1, fmt.Sprint(i), fmt.Sprint(i)), lockcmd.Granted)
			f.mustApply(t, f.acquireX(1, fmt.Sprint(i), "far"), lockcmd.Queued)
		}
		f.mustApply(t, f.acquireX(2, "", "near"), lockcmd.Queued)
		if got := f.sessions[2].waits.First.owner.isBehindAllBranching(); got != want {
			t.Errorf("with %d branching owners: isBehindAllBranching() = %v", branching, got)
		}
	}
}

// HF-8.6: after finding a conflicting waiter ahead, addsEdges must not scan the holders.
func TestAddsEdgesStopsAtConflictingWaiter(t *testing.T) {
	f := newFixture(2)
	f.mustApply(t, f.acquireIn(lockcmd.S, 1, "reader", "a"), lockcmd.Granted)
	f.mustApply(t, f.acquireIn(lockcmd.S, 1, "reader too", "a"), lockcmd.Granted)
	f.mustApply(t, f.acquireX(1, "holder", "b"), lockcmd.Granted)
	f.mustApply(t, f.acquireX(1, "ahead", "b"), lockcmd.Queued)
	f.mustApply(t, f.acquireX(1, "ahead", "a"), lockcmd.Queued)
	f.mustApply(t, f.acquireX(2, "", "a"), lockcmd.Queued)
	r := f.sessions[2].waits.First
	r.ns.branching = nil // a scan of the holders would panic
	if !r.addsEdges() {
		t.Error("addsEdges() = false, want true")
	}
}

// HF-8.1, HF-8.6: pruning does not change reachability.
func TestReachabilityMatchesNaiveGraph(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	reached := 0
	for range 300 {
		f := newFixture(1)
		for command := range f.randomAcquires(rng) {
			f.apply([]lockcmd.Command{command})
		}
		if err := f.CheckInvariants(); err != nil {
			t.Fatal(err)
		}
		order := &f.namespaces[lockcmd.DefaultNamespace].order
		for from := order.First; from != nil; from = from.order.Next {
			all := reachable(from.owner, map[*owner]bool{})
			reached += len(all)
			for to := order.First; to != nil; to = to.order.Next {
				if to.owner != from.owner && f.search.Reaches([]*owner{from.owner}, []*owner{to.owner}) != all[to.owner] {
					t.Fatalf("path from %s to %s: naive graph returns %v, but the pruned search disagrees:\n%s",
						from.ownerKey, to.ownerKey, all[to.owner], f)
				}
			}
		}
	}
	if reached < 10_000 {
		t.Errorf("insufficient coverage: %d reachable pairs", reached)
	}
}

// HF-8.3, HF-8.6: pruning does not change how deadlocks are resolved.
func TestResolutionMatchesNaiveGraph(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	deadlocks := 0
	for range 800 {
		f, naive := newFixture(1), newFixture(1)
		naive.search.Graph = naiveGraph{&naive.graph}
		for command := range f.randomAcquires(rng) {
			f.apply([]lockcmd.Command{command})
			naive.apply([]lockcmd.Command{command})
		}
		if f.Hash() != naive.Hash() {
			t.Fatalf("got state\n%s\nwant\n%s", f.Dump(), naive.Dump())
		}
		deadlocks += f.reports.len()
	}
	if deadlocks < 2000 {
		t.Errorf("insufficient coverage: %d deadlocks", deadlocks)
	}
}

// randomAcquires yields acquires from 15 owners on a few names. In most runs, most waiters are
// simple.
func (f *fixture) randomAcquires(rng *rand.Rand) iter.Seq[lockcmd.Command] {
	names := []string{"d/t/a", "d/t/b", "d/t", "d/t/c", "d/t/d", "d/t", "d/u", "o", "d"}
	modes := []lockcmd.Mode{lockcmd.X, lockcmd.S, lockcmd.S, lockcmd.IX, lockcmd.IS, lockcmd.SIX}
	names, modes = names[:1+rng.IntN(len(names))], modes[:2+rng.IntN(len(modes)-1)]
	claim := func() lockcmd.Claim {
		return lockcmd.Claim{Name: names[rng.IntN(len(names))], Mode: modes[rng.IntN(len(modes))]}
	}
	rarity := []int{3, 20, 20}[rng.IntN(3)]
	return func(yield func(lockcmd.Command) bool) {
		for s := f.sessions[1]; f.index < 40; {
			acquire := f.acquireX(1, fmt.Sprint(rng.IntN(15)), "")
			if o := s.findOwner(acquire.Owner); o != nil && len(o.requests) > 0 && rng.IntN(rarity) > 0 {
				continue
			}
			acquire.Claims, acquire.Priority = []lockcmd.Claim{claim()}, rng.Int32N(8)/7
			if other := claim(); rng.IntN(rarity) == 0 && other.Name != acquire.Claims[0].Name {
				acquire.Claims = append(acquire.Claims, other)
			}
			if !yield(acquire) {
				return
			}
		}
	}
}

// naiveGraph computes successors by scanning all holders and waiters (HF-8.1).
type naiveGraph struct{ *waitForGraph }

func (naiveGraph) VisitSuccessors(o *owner, visit func(*owner)) {
	for _, r := range o.requests {
		for i := range r.entries {
			qe := &r.entries[i]
			for h := range qe.lock.eachHold() {
				if holder := r.ns.t.ownerOf(h); !qe.satisfied && !qe.mode.Compatible(h.mode) && len(holder.requests) > 0 {
					visit(holder)
				}
			}
			for q := qe.prev; q != nil; q = q.prev {
				if q.conflicts(qe) {
					visit(q.request.owner)
				}
			}
		}
	}
}

// reachable adds the owners that are reachable from o to all.
func reachable(o *owner, all map[*owner]bool) map[*owner]bool {
	naiveGraph{}.VisitSuccessors(o, func(next *owner) {
		if !all[next] {
			all[next] = true
			reachable(next, all)
		}
	})
	return all
}
