package locktable

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/waitgraph"
)

// HF-8.6 Each wait of an owner for whom somebody waits went through all who were ahead of it: a millisecond behind 10,000.
func TestASearchPassesOverPlainWaiters(t *testing.T) {
	for _, mode := range []Mode{X, S} {
		w := queueAndWaitedFor(t, 1000)
		w.do(t, w.wants(3, "last", "rows/c"), Granted)
		w.do(t, w.wants(1, "", "rows/c"), Queued) // so the holder may be on a cycle
		w.do(t, w.wantsIn(mode, 2, "", "rows/a"), Queued)
		var visited []SessionID
		w.search.Graph.Next(w.sessions[2].waits.first.owner, func(o *owner) { visited = append(visited, o.session.id) })
		if !slices.Equal(visited, []SessionID{1}) {
			t.Errorf("from %s the search goes on to the sessions %v, not only to the holder", mode, visited)
		}
	}
}

// HF-8.6 But not over whom it looks for.
func TestASearchFindsAPlainWaiter(t *testing.T) {
	w := opened(1)
	w.do(t, w.wants(1, "holds", "a"), Granted)
	for i, mode := range []Mode{S, X, S} {
		w.do(t, w.wantsIn(mode, 1, fmt.Sprint(i), "a"), Queued)
	}
	if order := &w.sessions[1].waits; !w.search.Reaches([]*owner{order.last.owner}, []*owner{order.first.owner}) {
		t.Error("a reader does not reach the reader ahead of a writer")
	}
}

// HF-8.6 A search that came to a waiter for a table went on through all who wait for its rows.
func TestASearchPassesOverWaitersForRows(t *testing.T) {
	w := opened(1)
	w.do(t, w.wants(1, "holds", "table/row"), Granted)
	for i := range 1000 {
		w.do(t, w.wants(1, fmt.Sprint(i), "table/row"), Queued)
	}
	w.do(t, w.wants(1, "whole", "table"), Queued)
	w.search.Graph.Next(w.sessions[1].waits.last.owner, func(o *owner) { t.Fatalf("the search goes on to %s", o.key) })
}

// looks counts the owners that searches come to, or aim at.
type looks struct {
	waitgraph.Graph[*owner]
	n int
}

func (l *looks) Aim(at []*owner) {
	l.n += len(at)
	l.Graph.Aim(at)
}

func (l *looks) Seen(o *owner) *bool {
	l.n++
	return l.Graph.Seen(o)
}

// HF-8.6 While one waits for a table, all who wait for its rows reach each other through it, and each deadlock was two searches through all of
// them: 20 ms among 10,000.
func TestDeadlocksOfTablesAndRowsLeaveOutWhoOnlyWaits(t *testing.T) {
	w := opened(1)
	w.do(t, w.wants(1, "goes on", "table/first"), Granted)
	w.do(t, w.wants(1, "elsewhere", "other"), Granted)
	for i := range 500 { // nor do those count who hold a row and wait elsewhere
		w.do(t, w.wants(1, fmt.Sprint("holder ", i), fmt.Sprint("table/held-", i)), Granted)
		w.do(t, w.wants(1, fmt.Sprint("holder ", i), "other"), Queued)
	}
	for i := range 2000 {
		if i%500 == 0 {
			w.do(t, w.wants(1, fmt.Sprintf("whole %04d", 2000-i), "table"), Queued)
		}
		w.do(t, w.wants(1, fmt.Sprint(i), fmt.Sprint("table/", i)), Queued)
	}
	counted := &looks{Graph: w.search.Graph}
	w.search.Graph = counted
	turns := 0
	for _, e := range w.apply([]Command{w.wants(1, "goes on", "table/1999")}).Events {
		if e.Kind == EventDeadlock && e.Victim == (Index{}) {
			turns++
		}
	}
	if turns != 4 || counted.n > 100 {
		t.Errorf("%d turns took %d looks at owners", turns, counted.n)
	}
}

// HF-8.3, HF-8.6 A waiter that is passed on all its names counts once, or a turn would take seconds.
func TestATurnPastWaitersWithManyNames(t *testing.T) {
	w := opened(1)
	all := func(mode Mode, owner string) *Acquire {
		acquire := w.wantsIn(mode, 1, owner, "0")
		for i := 1; i < 64; i++ {
			acquire.Claims = append(acquire.Claims, Claim{fmt.Sprint(i), mode})
		}
		return acquire
	}
	w.do(t, w.wants(1, "goes on", "a"), Granted)
	w.do(t, w.wantsIn(S, 1, "reads", "0"), Granted)
	w.do(t, w.wants(1, "reads", "a"), Queued)
	for i := range 100 {
		w.do(t, all(X, fmt.Sprint(i)), Queued)
	}
	counted := &looks{Graph: w.search.Graph}
	w.search.Graph = counted
	if w.do(t, all(S, "goes on"), Granted); counted.n > 10_000 {
		t.Errorf("%d looks at owners", counted.n)
	}
}

// HF-4.4, HF-8.6 Each wait that went ahead of others was a search through all before it, although owners who hold nothing and wait
// once cannot deadlock: half a millisecond among 3,000.
func TestAWaitWithAPriorityNeedsNoSearch(t *testing.T) {
	w := opened(1)
	w.do(t, w.wants(1, "holds", "table/row"), Granted)
	counted := &looks{Graph: w.search.Graph}
	w.search.Graph = counted
	for i := range 100 {
		wait := w.wantsIn([]Mode{S, X}[i%2], 1, fmt.Sprint(i), []string{"table", "table/row", "table/row"}[i%3])
		wait.Priority = int32(i % 5)
		w.do(t, wait, Queued)
	}
	if counted.n > 0 {
		t.Errorf("%d looks at owners", counted.n)
	}
}

// HF-8.6 But to find that out must not take longer than the search, in a short queue beside thousands who hold and wait elsewhere.
func TestTheLookAtJunctionsIsNoLongerThanTheQueue(t *testing.T) {
	for junctions, want := range map[int]bool{1: true, 100: false} {
		w := opened(2)
		w.do(t, w.wants(1, "holds", "far"), Granted)
		w.do(t, w.wants(1, "holds", "near"), Granted)
		for i := range junctions {
			w.do(t, w.wants(1, fmt.Sprint(i), fmt.Sprint(i)), Granted)
			w.do(t, w.wants(1, fmt.Sprint(i), "far"), Queued)
		}
		w.do(t, w.wants(2, "", "near"), Queued)
		if got := w.sessions[2].waits.first.owner.isBehindAllJunctions(); got != want {
			t.Errorf("beside %d junctions it is known to be behind all: %v", junctions, got)
		}
	}
}

// HF-8.6 A further wait of an owner went through all holders of a name, although a waiter ahead of it had settled that it adds edges.
func TestAFurtherWaitBehindAWaiterLooksAtNoHolder(t *testing.T) {
	w := opened(2)
	w.do(t, w.wantsIn(S, 1, "reads", "a"), Granted)
	w.do(t, w.wantsIn(S, 1, "reads too", "a"), Granted)
	w.do(t, w.wants(1, "holds", "b"), Granted)
	w.do(t, w.wants(1, "ahead", "b"), Queued)
	w.do(t, w.wants(1, "ahead", "a"), Queued)
	w.do(t, w.wants(2, "", "a"), Queued)
	r := w.sessions[2].waits.first
	r.space.junctions = []*owner{nil} // whoever looks for holders among these fails
	if !r.addsEdges() {
		t.Error("it adds no edges")
	}
}

// HF-8.1, HF-8.6 Whatever a search leaves out, it reaches those who are reached edge by edge.
func TestASearchReachesWhatTheEdgesDo(t *testing.T) {
	chance := rand.New(rand.NewPCG(1, 2))
	reached := 0
	for range 300 {
		w := opened(1)
		for command := range w.crowding(chance) {
			w.apply([]Command{command})
		}
		if err := w.CheckInvariants(); err != nil {
			t.Fatal(err)
		}
		order := &w.spaces[DefaultNamespace].order
		for from := order.first; from != nil; from = from.order.next {
			all := reachedFrom(from.owner, map[*owner]bool{})
			reached += len(all)
			for to := order.first; to != nil; to = to.order.next {
				if to.owner != from.owner && w.search.Reaches([]*owner{from.owner}, []*owner{to.owner}) != all[to.owner] {
					t.Fatalf("%s reaches %s: %v, but not by a search:\n%s", from.ownerKey, to.ownerKey, all[to.owner], w)
				}
			}
		}
	}
	if reached < 10_000 {
		t.Errorf("only %d were reached", reached)
	}
}

// HF-8.3, HF-8.6 Nor do the same commands come to anything else if a search leaves out nobody.
func TestDeadlocksAreResolvedAsEdgeByEdge(t *testing.T) {
	chance := rand.New(rand.NewPCG(1, 2))
	deadlocks := 0
	for range 800 {
		w, plain := opened(1), opened(1)
		plain.search.Graph = edgeByEdge{&plain.edges}
		for command := range w.crowding(chance) {
			w.apply([]Command{command})
			plain.apply([]Command{command})
		}
		if w.Hash() != plain.Hash() {
			t.Fatalf("the table is\n%s\nand not\n%s", w.Dump(), plain.Dump())
		}
		deadlocks += w.reports.len()
	}
	if deadlocks < 2000 {
		t.Errorf("only %d deadlocks", deadlocks)
	}
}

// crowding has a few owners ask for a few names by chance. In most tables most have one wait at most, for one name.
func (w *world) crowding(chance *rand.Rand) iter.Seq[Command] {
	names := []string{"d/t/a", "d/t/b", "d/t", "d/t/c", "d/t/d", "d/t", "d/u", "o", "d"}
	modes := []Mode{X, S, S, IX, IS, SIX}
	names, modes = names[:1+chance.IntN(len(names))], modes[:2+chance.IntN(len(modes)-1)]
	claim := func() Claim { return Claim{names[chance.IntN(len(names))], modes[chance.IntN(len(modes))]} }
	seldom := []int{3, 20, 20}[chance.IntN(3)]
	return func(yield func(Command) bool) {
		for s := w.sessions[1]; w.index < 40; {
			acquire := w.wants(1, fmt.Sprint(chance.IntN(15)), "")
			if o := s.findOwner(acquire.Owner); o != nil && len(o.requests) > 0 && chance.IntN(seldom) > 0 {
				continue
			}
			acquire.Claims, acquire.Priority = []Claim{claim()}, chance.Int32N(8)/7
			if other := claim(); chance.IntN(seldom) == 0 && other.Name != acquire.Claims[0].Name {
				acquire.Claims = append(acquire.Claims, other)
			}
			if !yield(acquire) {
				return
			}
		}
	}
}

// edgeByEdge is the graph by a look at each holder and waiter of each name (HF-8.1).
type edgeByEdge struct{ *edges }

func (edgeByEdge) Next(o *owner, visit func(*owner)) {
	for _, r := range o.requests {
		for i := range r.places {
			p := &r.places[i]
			for h := range p.lock.eachHold() {
				if holder := r.space.t.ownerOf(h); !p.satisfied && !compatible[p.mode][h.mode] && len(holder.requests) > 0 {
					visit(holder)
				}
			}
			for q := p.prev; q != nil; q = q.prev {
				if q.conflicts(p) {
					visit(q.request.owner)
				}
			}
		}
	}
}

// reachedFrom adds those whom an owner reaches.
func reachedFrom(o *owner, all map[*owner]bool) map[*owner]bool {
	edgeByEdge{}.Next(o, func(next *owner) {
		if !all[next] {
			all[next] = true
			reachedFrom(next, all)
		}
	})
	return all
}
