package deadlock_test

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/deadlock"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/waitgraph"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/invariant"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
)

// HF-8.6: the search goes directly to the holder, past 1,000 simple waiters.
func TestSearchSkipsSimpleWaiters(t *testing.T) {
	for _, mode := range []lockcmd.Mode{lockcmd.X, lockcmd.S} {
		f := tabletest.NewFixtureWithQueue(t, 1000)
		f.MustApply(t, f.AcquireX(3, "last", "rows/c"), lockcmd.Granted)
		f.MustApply(t, f.AcquireX(1, "", "rows/c"), lockcmd.Queued) // so the holder may be on a cycle
		f.MustApply(t, f.AcquireIn(mode, 2, "", "rows/a"), lockcmd.Queued)
		var visited []lockcmd.SessionID
		f.State().Search.Graph.VisitSuccessors(f.State().Sessions[2].Waits.First.Owner, func(o *state.Owner) { visited = append(visited, o.Session.ID) })
		if !slices.Equal(visited, []lockcmd.SessionID{1}) {
			t.Errorf("mode %s: search visited sessions %v, want only the holder", mode, visited)
		}
	}
}

// HF-8.6: a simple waiter is not skipped if it is the target.
func TestSearchDoesNotSkipTarget(t *testing.T) {
	f := tabletest.NewFixture(1)
	f.MustApply(t, f.AcquireX(1, "holder", "a"), lockcmd.Granted)
	for i, mode := range []lockcmd.Mode{lockcmd.S, lockcmd.X, lockcmd.S} {
		f.MustApply(t, f.AcquireIn(mode, 1, fmt.Sprint(i), "a"), lockcmd.Queued)
	}
	if order := &f.State().Sessions[1].Waits; !f.State().Search.Reaches([]*state.Owner{order.Last.Owner}, []*state.Owner{order.First.Owner}) {
		t.Error("no path from the last reader through the writer to the first reader")
	}
}

// HF-8.6: the search does not continue from a table waiter to the row waiters ahead of it.
func TestSearchSkipsRowWaiters(t *testing.T) {
	f := tabletest.NewFixture(1)
	f.MustApply(t, f.AcquireX(1, "holder", "table/row"), lockcmd.Granted)
	for i := range 1000 {
		f.MustApply(t, f.AcquireX(1, fmt.Sprint(i), "table/row"), lockcmd.Queued)
	}
	f.MustApply(t, f.AcquireX(1, "whole", "table"), lockcmd.Queued)
	f.State().Search.Graph.VisitSuccessors(f.State().Sessions[1].Waits.Last.Owner, func(o *state.Owner) { t.Fatalf("search visited %s", o.Key) })
}

// countingGraph counts the owners that searches visit or target.
type countingGraph struct {
	waitgraph.Graph[*state.Owner]
	n int
}

func (l *countingGraph) SetTargets(targets []*state.Owner) {
	l.n += len(targets)
	l.Graph.SetTargets(targets)
}

func (l *countingGraph) Visited(o *state.Owner) *bool {
	l.n++
	return l.Graph.Visited(o)
}

// HF-8.6: a table waiter connects all row waiters in the graph, but resolving a deadlock must not
// visit them.
func TestTableDeadlockVisitsFewOwners(t *testing.T) {
	f := tabletest.NewFixture(1)
	f.MustApply(t, f.AcquireX(1, "active", "table/first"), lockcmd.Granted)
	f.MustApply(t, f.AcquireX(1, "elsewhere", "other"), lockcmd.Granted)
	for i := range 500 { // row holders that wait elsewhere must be skipped too
		f.MustApply(t, f.AcquireX(1, fmt.Sprint("holder ", i), fmt.Sprint("table/held-", i)), lockcmd.Granted)
		f.MustApply(t, f.AcquireX(1, fmt.Sprint("holder ", i), "other"), lockcmd.Queued)
	}
	for i := range 2000 {
		if i%500 == 0 {
			f.MustApply(t, f.AcquireX(1, fmt.Sprintf("whole %04d", 2000-i), "table"), lockcmd.Queued)
		}
		f.MustApply(t, f.AcquireX(1, fmt.Sprint(i), fmt.Sprint("table/", i)), lockcmd.Queued)
	}
	counted := &countingGraph{Graph: f.State().Search.Graph}
	f.State().Search.Graph = counted
	reorders := 0
	for _, e := range f.Send([]lockcmd.Command{f.AcquireX(1, "active", "table/1999")}).Events {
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
	f := tabletest.NewFixture(1)
	all := func(mode lockcmd.Mode, owner string) *lockcmd.Acquire {
		acquire := f.AcquireIn(mode, 1, owner, "0")
		for i := 1; i < 64; i++ {
			acquire.Claims = append(acquire.Claims, lockcmd.Claim{Name: fmt.Sprint(i), Mode: mode})
		}
		return acquire
	}
	f.MustApply(t, f.AcquireX(1, "active", "a"), lockcmd.Granted)
	f.MustApply(t, f.AcquireIn(lockcmd.S, 1, "reader", "0"), lockcmd.Granted)
	f.MustApply(t, f.AcquireX(1, "reader", "a"), lockcmd.Queued)
	for i := range 100 {
		f.MustApply(t, all(lockcmd.X, fmt.Sprint(i)), lockcmd.Queued)
	}
	counted := &countingGraph{Graph: f.State().Search.Graph}
	f.State().Search.Graph = counted
	f.MustApply(t, all(lockcmd.S, "active"), lockcmd.Granted)
	if counted.n > 10_000 {
		t.Errorf("got %d owner visits, want at most 10,000", counted.n)
	}
}

// HF-4.4, HF-8.6: owners with one wait and no grants cannot deadlock, so overtaking them needs no
// search.
func TestPriorityWaitNeedsNoSearch(t *testing.T) {
	f := tabletest.NewFixture(1)
	f.MustApply(t, f.AcquireX(1, "holder", "table/row"), lockcmd.Granted)
	counted := &countingGraph{Graph: f.State().Search.Graph}
	f.State().Search.Graph = counted
	for i := range 100 {
		wait := f.AcquireIn([]lockcmd.Mode{lockcmd.S, lockcmd.X}[i%2], 1, fmt.Sprint(i), []string{"table", "table/row", "table/row"}[i%3])
		wait.Priority = int32(i % 5)
		f.MustApply(t, wait, lockcmd.Queued)
	}
	if counted.n > 0 {
		t.Errorf("got %d owner visits, want 0", counted.n)
	}
}

// HF-8.6: the check that avoids a search must not cost more than the search.
func TestBranchingCheckIsBoundedByQueueLength(t *testing.T) {
	for branching, want := range map[int]bool{1: true, 100: false} {
		f := tabletest.NewFixture(2)
		f.MustApply(t, f.AcquireX(1, "holder", "far"), lockcmd.Granted)
		f.MustApply(t, f.AcquireX(1, "holder", "near"), lockcmd.Granted)
		for i := range branching {
			f.MustApply(t, f.AcquireX(1, fmt.Sprint(i), fmt.Sprint(i)), lockcmd.Granted)
			f.MustApply(t, f.AcquireX(1, fmt.Sprint(i), "far"), lockcmd.Queued)
		}
		f.MustApply(t, f.AcquireX(2, "", "near"), lockcmd.Queued)
		if got := deadlock.IsBehindAllBranching(f.State().Sessions[2].Waits.First.Owner); got != want {
			t.Errorf("with %d branching owners: isBehindAllBranching() = %v", branching, got)
		}
	}
}

// HF-8.6: after finding a conflicting waiter ahead, deadlock.AddsEdges must not scan the holders.
func TestAddsEdgesStopsAtConflictingWaiter(t *testing.T) {
	f := tabletest.NewFixture(2)
	f.MustApply(t, f.AcquireIn(lockcmd.S, 1, "reader", "a"), lockcmd.Granted)
	f.MustApply(t, f.AcquireIn(lockcmd.S, 1, "reader too", "a"), lockcmd.Granted)
	f.MustApply(t, f.AcquireX(1, "holder", "b"), lockcmd.Granted)
	f.MustApply(t, f.AcquireX(1, "ahead", "b"), lockcmd.Queued)
	f.MustApply(t, f.AcquireX(1, "ahead", "a"), lockcmd.Queued)
	f.MustApply(t, f.AcquireX(2, "", "a"), lockcmd.Queued)
	r := f.State().Sessions[2].Waits.First
	r.NS.Branching = nil // a scan of the holders would panic
	if !deadlock.AddsEdges(r) {
		t.Error("addsEdges() = false, want true")
	}
}

// HF-8.1, HF-8.6: pruning does not change reachability.
func TestReachabilityMatchesNaiveGraph(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	reached := 0
	for range 300 {
		f := tabletest.NewFixture(1)
		for command := range randomAcquires(f, rng) {
			f.Send([]lockcmd.Command{command})
		}
		if err := invariant.Check(f.Table); err != nil {
			t.Fatal(err)
		}
		order := &f.State().Namespaces[lockcmd.DefaultNamespace].Order
		for from := order.First; from != nil; from = from.Order.Next {
			all := reachable(from.Owner, map[*state.Owner]bool{})
			reached += len(all)
			for to := order.First; to != nil; to = to.Order.Next {
				if to.Owner != from.Owner && f.State().Search.Reaches([]*state.Owner{from.Owner}, []*state.Owner{to.Owner}) != all[to.Owner] {
					t.Fatalf("path from %s to %s: naive graph returns %v, but the pruned search disagrees:\n%s",
						from.OwnerKey, to.OwnerKey, all[to.Owner], view.DumpLocks(f.Table))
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
		f, naive := tabletest.NewFixture(1), tabletest.NewFixture(1)
		naive.State().Search.Graph = naiveGraph{naive.State().Search.Graph}
		for command := range randomAcquires(f, rng) {
			f.Send([]lockcmd.Command{command})
			naive.Send([]lockcmd.Command{command})
		}
		if f.Hash() != naive.Hash() {
			t.Fatalf("got state\n%s\nwant\n%s", view.Dump(f.Table), view.Dump(naive.Table))
		}
		deadlocks += f.State().Reports.Len()
	}
	if deadlocks < 2000 {
		t.Errorf("insufficient coverage: %d deadlocks", deadlocks)
	}
}

// randomAcquires yields acquires from 15 owners on a few names. In most runs, most waiters are
// simple.
func randomAcquires(f *tabletest.Fixture, rng *rand.Rand) iter.Seq[lockcmd.Command] {
	names := []string{"d/t/a", "d/t/b", "d/t", "d/t/c", "d/t/d", "d/t", "d/u", "o", "d"}
	modes := []lockcmd.Mode{lockcmd.X, lockcmd.S, lockcmd.S, lockcmd.IX, lockcmd.IS, lockcmd.SIX}
	names, modes = names[:1+rng.IntN(len(names))], modes[:2+rng.IntN(len(modes)-1)]
	claim := func() lockcmd.Claim {
		return lockcmd.Claim{Name: names[rng.IntN(len(names))], Mode: modes[rng.IntN(len(modes))]}
	}
	rarity := []int{3, 20, 20}[rng.IntN(3)]
	return func(yield func(lockcmd.Command) bool) {
		for s := f.State().Sessions[1]; f.LastIndex < 40; {
			acquire := f.AcquireX(1, fmt.Sprint(rng.IntN(15)), "")
			if o := s.FindOwner(acquire.Owner); o != nil && len(o.Requests) > 0 && rng.IntN(rarity) > 0 {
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
type naiveGraph struct{ waitgraph.Graph[*state.Owner] }

func (naiveGraph) VisitSuccessors(o *state.Owner, visit func(*state.Owner)) {
	for _, r := range o.Requests {
		for i := range r.Entries {
			qe := &r.Entries[i]
			for h := range qe.Lock.EachHold() {
				if holder := r.NS.State.OwnerOf(h); !qe.Satisfied && !qe.Mode.Compatible(h.Mode) && len(holder.Requests) > 0 {
					visit(holder)
				}
			}
			for q := qe.Prev; q != nil; q = q.Prev {
				if q.Conflicts(qe) {
					visit(q.Request.Owner)
				}
			}
		}
	}
}

// reachable adds the owners that are reachable from o to all.
func reachable(o *state.Owner, all map[*state.Owner]bool) map[*state.Owner]bool {
	naiveGraph{}.VisitSuccessors(o, func(next *state.Owner) {
		if !all[next] {
			all[next] = true
			reachable(next, all)
		}
	})
	return all
}
