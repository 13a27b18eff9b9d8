// Package deadlock finds deadlocks and chooses how to break them (HF-8, HF-27.7). [Detector.Find] returns a [Resolution],
// which the engine carries out. The only change that it makes to an entity is to try a waiter at an earlier place in
// the wait order. Start with deadlock.go.
package deadlock

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/conflict"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Deadlock detection and resolution (HF-8).
//
// The nodes of the wait-for graph are owners. A queued request gives its owner a hard edge to each
// conflicting holder and a soft edge to each conflicting waiter ahead of it (HF-8.1). A "suspect"
// is an owner whose edges have changed, and from which a search for cycles must therefore start.
//
// Invariants:
//   - The graph has no cycle between batches (HF-8.2).
//   - Within a batch, every cycle passes through an owner in Namespace.Suspects. Code that may
//     close a cycle must therefore call MarkSuspect for one end of the new edge.
//
// For example, A holds a, B holds b, and A waits for b. Now B requests a:
//
//	lock   holders   queue   edge
//	a      A X       B X     B -> A (hard)
//	b      B X       A X     A -> B (hard)
//
// startWait marks B as a suspect. findCycle searches breadth first from B and finds A -> B -> A.
// The cycle has no soft edge, so reordering a queue cannot break it (see reorder.go).
// victimOf chooses B's request, because the priorities are equal and it arrived last.
// grantWaiters then alternates between granting and searching until neither finds anything.
//
// If there are several cycles, the shortest is resolved first. Ties are broken by owner order, so
// all replicas choose the same victim.

// Detector searches the namespaces of one table. It keeps its buffers between searches.
type Detector struct {
	st    *state.State
	graph waitForGraph
}

// NewDetector returns the detector of a table.
func NewDetector(st *state.State) *Detector {
	d := &Detector{st: st, graph: waitForGraph{st: st}}
	d.st.Search.Graph = &d.graph
	return d
}

// Resolution tells the engine how to break one deadlock.
type Resolution struct {
	Action  Action
	Request *state.Request
	Cycle   []lockcmd.CycleStep // for Abort and Reordered
	Behind  *state.Request      // for Reordered: the former successor of Request
	Moves   []*state.Request    // for MoveAhead, last first
}

// Action is the kind of a Resolution.
type Action uint8

const (
	None      Action = iota // there is no deadlock
	Abort                   // abort Request
	Reordered               // the search has moved Request forward, which has broken the cycle (HF-8.3)
	MoveAhead               // put Moves ahead of Request, so that their owners can get permits (HF-27.7)
	StepLimit               // the search ran out of steps, so abort the suspects (HF-8.7)
)

// Find searches from the suspects of a namespace for one deadlock (HF-8.2, HF-27.7).
func (d *Detector) Find(ns *state.Namespace) (found Resolution) {
	completed := d.st.TrySearch(func() {
		if len(ns.Suspects) > 0 {
			found = d.planForCycle(ns)
		}
		if found.Action == None && len(ns.PermitSuspects) > 0 {
			found = planForPermits(ns)
		}
	})
	if !completed {
		d.graph.Reset()
		return Resolution{Action: StepLimit}
	}
	return found
}

// planForCycle decides how to break one cycle of the wait-for graph, if there is one.
func (d *Detector) planForCycle(ns *state.Namespace) Resolution {
	cycle := nextCycle(&ns.Cycles)
	if cycle == nil {
		if e := firstBlockedByEnclosing(ns); e.Request != nil {
			return Resolution{Action: Abort, Request: e.Request, Cycle: cycleSteps([]cycleEdge{e})}
		}
		cycle = d.findCycle(ns)
	}
	if cycle == nil {
		return Resolution{}
	}
	edges := cycleEdges(cycle)
	steps := cycleSteps(edges)
	for _, e := range softEdges(cycle) {
		if behind := e.waiter.Order.Next; d.tryReorder(e, cycle) {
			return Resolution{Action: Reordered, Request: e.waiter, Behind: behind, Cycle: steps}
		}
	}
	return Resolution{Action: Abort, Request: victimOf(edges), Cycle: steps}
}

func isCycle(owners []*state.Owner) bool {
	for i, o := range owners {
		if !waitsFor(o, owners[(i+1)%len(owners)]) {
			return false
		}
	}
	return true
}

// findCycle returns the cycle to resolve next, or nil. It keeps only the suspects that are needed
// to find the remaining cycles.
func (d *Detector) findCycle(ns *state.Namespace) []*state.Owner {
	var suspects []*state.Owner
	for _, o := range ns.Suspects {
		d.st.Meter.Visit(1)
		if len(o.Requests) > 0 && mayBeWaitedFor(o) && !IsBehindAllBranching(o) {
			suspects = append(suspects, o)
		}
	}
	setSuspects(ns, suspects)
	shortest, needed := d.st.Search.Shortest(suspects)
	setSuspects(ns, needed)
	ns.Cycles = state.CycleFamily(shortest)
	return shortest.Cycle
}

func setSuspects(ns *state.Namespace, suspects []*state.Owner) {
	for _, o := range ns.Suspects {
		o.IsSuspect = false
	}
	clear(ns.Suspects)
	ns.Suspects = append(ns.Suspects[:0], suspects...)
	for _, o := range suspects {
		o.IsSuspect = true
	}
}

// cycleEdge is the request that causes an edge of a cycle, and its first queue entry that does so.
type cycleEdge struct {
	*state.Request
	entry *state.QueueEntry
}

// cycleEdges returns the request behind each edge. If several requests cause the same edge, it
// picks the preferred victim.
func cycleEdges(cycle []*state.Owner) []cycleEdge {
	edges := make([]cycleEdge, len(cycle))
	for i, o := range cycle {
		next := cycle[(i+1)%len(cycle)]
		for _, r := range o.Requests {
			r.NS.State.Meter.Visit(1)
			if edges[i].Request != nil && !isPreferredVictim(r, edges[i].Request) {
				continue
			}
			if qe := edgeTo(r, next); qe != nil {
				edges[i] = cycleEdge{r, qe}
			}
		}
	}
	return edges
}

func waitsFor(o *state.Owner, other *state.Owner) bool {
	return slices.ContainsFunc(o.Requests, func(r *state.Request) bool { return edgeTo(r, other) != nil })
}

// isPreferredVictim reports whether r should be aborted rather than s. The lower priority loses,
// then the later arrival (HF-8.3).
func isPreferredVictim(r *state.Request, s *state.Request) bool {
	if r.Priority != s.Priority {
		return r.Priority < s.Priority
	}
	return s.Arrival.Before(r.Arrival)
}

// cycleSteps describes up to lockcmd.MaxCycleSteps edges for results and reports.
func cycleSteps(edges []cycleEdge) []lockcmd.CycleStep {
	steps := make([]lockcmd.CycleStep, min(len(edges), lockcmd.MaxCycleSteps))
	for i, b := range edges[:len(steps)] {
		steps[i] = lockcmd.CycleStep{
			Session: b.Session.ID, Owner: b.Owner.Key, Request: b.ID, Arrival: b.Arrival,
			Name: b.entry.Lock.Name, Mode: b.entry.Mode,
		}
	}
	return steps
}

// victimOf returns the one request of a cycle that is aborted (HF-8.3).
func victimOf(edges []cycleEdge) *state.Request {
	victim := edges[0].Request
	for _, b := range edges {
		if isPreferredVictim(b.Request, victim) {
			victim = b.Request
		}
	}
	return victim
}

// edgeTo returns the first entry at which r waits for o, or nil (HF-8.1).
func edgeTo(r *state.Request, o *state.Owner) *state.QueueEntry {
	for i := range r.Entries {
		qe := &r.Entries[i]
		r.NS.State.Meter.Visit(state.LookupSteps)
		if !conflict.IsContested(qe) {
			continue
		}
		if hasHardEdgeTo(qe, o) {
			return qe
		}
		for range waitsAheadBy(qe, o) {
			return qe
		}
	}
	return nil
}

// nextCycle returns the first cached cycle that still exists, starting at its smallest owner, or nil.
func nextCycle(f *state.CycleFamily) []*state.Owner {
	for ; len(f.Alternatives) > 0; f.Alternatives = f.Alternatives[1:] {
		f.Cycle[f.Pos] = f.Alternatives[0]
		if isCycle(f.Cycle) {
			least := slices.Index(f.Cycle, slices.MinFunc(f.Cycle, (*state.Owner).Compare))
			return slices.Concat(f.Cycle[least:], f.Cycle[:least])
		}
	}
	*f = state.CycleFamily{}
	return nil
}
