package locktable

import (
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/waitgraph"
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
//   - Within a batch, every cycle passes through an owner in namespace.suspects. Code that may
//     close a cycle must therefore call markSuspect for one end of the new edge.
//
// For example, A holds a, B holds b, and A waits for b. Now B requests a:
//
//	lock   holders   queue   edge
//	a      A X       B X     B -> A (hard)
//	b      B X       A X     A -> B (hard)
//
// startWait marks B as a suspect. findCycle searches breadth first from B and finds A -> B -> A.
// The cycle has no soft edge, so reordering a queue cannot break it (see deadlock_reorder.go).
// abortVictim aborts B's request, because the priorities are equal and it arrived last.
// grantWaiters then alternates between granting and searching until neither finds anything.
//
// If there are several cycles, the shortest is resolved first. Ties are broken by owner order, so
// all replicas choose the same victim.

const (
	maxDeadlockReports = 1000    // reports retained across all namespaces (HF-8.5)
	maxReportBytes     = 4 << 20 // limit on their total size
	maxCycleSteps      = 100     // longer cycles are truncated in reports
)

// resolveDeadlock breaks one deadlock and reports whether it found one (HF-8.2, HF-27.7). If the search
// runs out of steps, it aborts the suspects instead, as InnoDB does (HF-8.7).
func (t *Table) resolveDeadlock(ns *namespace) bool {
	if len(ns.suspects) == 0 && len(ns.permitSuspects) == 0 {
		return false
	}
	var resolve func()
	completed := t.trySearch(func() {
		if len(ns.suspects) > 0 {
			resolve = t.planForCycle(ns)
		}
		if resolve == nil && len(ns.permitSuspects) > 0 {
			resolve = t.planForPermits(ns)
		}
	})
	switch {
	case !completed:
		t.abortSuspects(ns)
	case resolve == nil:
		return false
	default:
		resolve()
	}
	return true
}

// abortSuspects aborts every request that gives a suspect an edge, which breaks all deadlocks.
func (t *Table) abortSuspects(ns *namespace) {
	t.graph.Reset()
	suspects := slices.Concat(ns.suspects, ns.permitSuspects)
	ns.suspects, ns.permitSuspects, ns.cycles = nil, nil, cycleFamily{}
	for _, o := range suspects {
		o.isSuspect, o.isPermitSuspect = false, false
	}
	for _, o := range suspects {
		t.meter.add(1 + len(o.requests))
		for _, r := range slices.Clone(o.requests) {
			if r.isQueued() && !r.isSuspended() {
				t.abortRequest(r, nil)
			}
		}
	}
}

// planForCycle returns a function that breaks one cycle of the wait-for graph, or nil if there is none.
func (t *Table) planForCycle(ns *namespace) func() {
	cycle := ns.cycles.next()
	if cycle == nil {
		if abort := t.planForEnclosing(ns); abort != nil {
			return abort
		}
		cycle = t.findCycle(ns)
	}
	if cycle == nil {
		return nil
	}
	edges := cycleEdges(cycle)
	steps := cycleSteps(edges)
	for _, e := range softEdges(cycle) {
		if behind := e.waiter.order.Next; t.tryReorder(e, cycle) {
			return func() { t.finishReorder(e.waiter, behind, steps) }
		}
	}
	return func() { t.abortVictim(edges, steps) }
}

// cycleFamily caches shortest cycles that differ in a single owner. Such a family arises when one
// owner requests a lock such as "orders" while thousands of owners hold locks below it and are
// waiting for that owner. Breaking one cycle cannot create a shorter one without a call to
// markSuspect, which clears the cache, so one search serves the whole family.
type cycleFamily waitgraph.CycleFamily[*owner]

// next returns the first cached cycle that still exists, starting at its smallest owner, or nil.
func (f *cycleFamily) next() []*owner {
	for ; len(f.Alternatives) > 0; f.Alternatives = f.Alternatives[1:] {
		f.Cycle[f.Pos] = f.Alternatives[0]
		if isCycle(f.Cycle) {
			least := slices.Index(f.Cycle, slices.MinFunc(f.Cycle, (*owner).compare))
			return slices.Concat(f.Cycle[least:], f.Cycle[:least])
		}
	}
	*f = cycleFamily{}
	return nil
}

func isCycle(owners []*owner) bool {
	for i, o := range owners {
		if !o.waitsFor(owners[(i+1)%len(owners)]) {
			return false
		}
	}
	return true
}

// findCycle returns the cycle to resolve next, or nil. It keeps only the suspects that are needed
// to find the remaining cycles.
func (t *Table) findCycle(ns *namespace) []*owner {
	var suspects []*owner
	for _, o := range ns.suspects {
		t.meter.visit(1)
		if len(o.requests) > 0 && o.mayBeWaitedFor() && !o.isBehindAllBranching() {
			suspects = append(suspects, o)
		}
	}
	ns.setSuspects(suspects)
	shortest, needed := t.search.Shortest(suspects)
	ns.setSuspects(needed)
	ns.cycles = cycleFamily(shortest)
	return shortest.Cycle
}

func (ns *namespace) setSuspects(suspects []*owner) {
	for _, o := range ns.suspects {
		o.isSuspect = false
	}
	clear(ns.suspects)
	ns.suspects = append(ns.suspects[:0], suspects...)
	for _, o := range suspects {
		o.isSuspect = true
	}
}

// cycleEdge is the request that causes an edge of a cycle, and its first queue entry that does so.
type cycleEdge struct {
	*request
	entry *queueEntry
}

// cycleEdges returns the request behind each edge. If several requests cause the same edge, it
// picks the preferred victim.
func cycleEdges(cycle []*owner) []cycleEdge {
	edges := make([]cycleEdge, len(cycle))
	for i, o := range cycle {
		next := cycle[(i+1)%len(cycle)]
		for _, r := range o.requests {
			r.ns.t.meter.visit(1)
			if edges[i].request != nil && !r.isPreferredVictim(edges[i].request) {
				continue
			}
			if qe := r.edgeTo(next); qe != nil {
				edges[i] = cycleEdge{r, qe}
			}
		}
	}
	return edges
}

// edgeTo returns the first entry at which r waits for o, or nil (HF-8.1).
func (r *request) edgeTo(o *owner) *queueEntry {
	for i := range r.entries {
		qe := &r.entries[i]
		r.ns.t.meter.visit(lookupSteps)
		if !qe.isContested() {
			continue
		}
		if qe.hasHardEdgeTo(o) {
			return qe
		}
		for range qe.waitsAheadBy(o) {
			return qe
		}
	}
	return nil
}

// conflictsAt reports whether r has an entry in qe's queue that conflicts with qe.
func (r *request) conflictsAt(qe *queueEntry) bool {
	other := r.entryAt(qe.lock)
	return other != nil && other.conflicts(qe)
}

func (o *owner) waitsFor(other *owner) bool {
	for _, r := range o.requests {
		if r.edgeTo(other) != nil {
			return true
		}
	}
	return false
}

// isPreferredVictim reports whether r should be aborted rather than s. The lower priority loses,
// then the later arrival (HF-8.3).
func (r *request) isPreferredVictim(s *request) bool {
	if r.priority != s.priority {
		return r.priority < s.priority
	}
	return s.arrival.Before(r.arrival)
}

// cycleSteps describes up to maxCycleSteps edges for results and reports.
func cycleSteps(edges []cycleEdge) []lockcmd.CycleStep {
	steps := make([]lockcmd.CycleStep, min(len(edges), maxCycleSteps))
	for i, b := range edges[:len(steps)] {
		steps[i] = lockcmd.CycleStep{
			Session: b.session.id, Owner: b.owner.key, Request: b.id, Arrival: b.arrival,
			Name: b.entry.lock.name, Mode: b.entry.mode,
		}
	}
	return steps
}

// abortVictim breaks a cycle by aborting exactly one of its requests (HF-8.3, HF-8.4).
func (t *Table) abortVictim(edges []cycleEdge, steps []lockcmd.CycleStep) {
	victim := edges[0].request
	for _, b := range edges {
		if b.isPreferredVictim(victim) {
			victim = b.request
		}
	}
	t.abortRequest(victim, steps)
}

// abortRequest gives a deadlock victim its outcome and applies its deadlock action (HF-8.4). steps is
// nil if the search was interrupted.
func (t *Table) abortRequest(victim *request, steps []lockcmd.CycleStep) {
	ended := lockcmd.SearchLimit
	if steps != nil {
		ended = lockcmd.NotEnded
		t.reportDeadlock(victim.ns, steps, victim.arrival)
	}
	o := victim.owner
	t.abortWait(victim, lockcmd.DeadlockVictim, ended, "")
	t.finishWait(victim, lockcmd.Result{Outcome: lockcmd.DeadlockVictim, Ended: ended, Cycle: steps})
	if victim.onDeadlock == lockcmd.ReleaseOwner {
		t.releaseOwner(o)
		t.releaseParents(victim)
	}
}

// releaseOwner cancels the remaining waits of a victim's owner and schedules the end of its grants
// (HF-8.4).
func (t *Table) releaseOwner(o *owner) {
	for _, r := range slices.Clone(o.requests) {
		t.abortWait(r, lockcmd.Cancelled, lockcmd.VictimReleased, "")
		t.finishAborted(r)
	}
	for g := range o.eachGrant() {
		if !t.hasSearchSteps() {
			last := t.store.grants.At(o.grants.Last).id
			t.enqueueBacklog(o.session.ns, &backlogItem{kind: itemEndOwner, sessionID: o.session.id, name: o.key, grant: last})
			return
		}
		if !g.isEnding() {
			t.scheduleEnd(g, lockcmd.VictimReleased, "")
		}
	}
}

// nextGrantOfOwner returns the oldest grant that an itemEndOwner has yet to end, or nil.
func (t *Table) nextGrantOfOwner(item *backlogItem) *grant {
	s := t.sessions[item.sessionID]
	if s == nil {
		return nil
	}
	o := s.findOwner(item.name)
	if o == nil || o.grants.Len == 0 {
		return nil
	}
	if g := t.store.grants.At(o.grants.First); g.id <= item.grant {
		return g
	}
	return nil
}

// reportDeadlock stores a report of a resolved deadlock and emits its event (HF-8.5).
func (t *Table) reportDeadlock(ns *namespace, steps []lockcmd.CycleStep, victim lockcmd.Index) {
	d := &deadlockReport{namespace: ns.name, at: t.at, time: t.globals.time, cycle: steps, victim: victim}
	if t.reports.len() > 0 {
		d.seq = t.reports.all()[t.reports.len()-1].seq + 1
	}
	t.meter.add(entitySteps + lookupSteps*len(steps))
	t.reports.push(d)
	t.store.add(d)
	t.reportBytes += d.bytes()
	for t.reports.len() > maxDeadlockReports || t.reportBytes > maxReportBytes && !t.isV0() {
		oldest := t.reports.removeAt(t.reportToDiscard())
		t.reportBytes -= oldest.bytes()
		t.store.drop(oldest)
	}
	t.emit(lockcmd.Event{Kind: lockcmd.EventDeadlock, Namespace: ns.name, Cycle: steps, Victim: victim})
}

// reportToDiscard returns the position of the oldest report of the namespace that uses most of the exceeded limit, so
// that one team's deadlocks do not displace those of the others. It never selects the newest, which has the highest seq.
func (t *Table) reportToDiscard() (at int) {
	if t.batchVersion < lockcmd.Version3 {
		return 0
	}
	all, used := t.reports.all(), map[string]int{}
	t.meter.add(len(all))
	for _, r := range all {
		if len(all) > maxDeadlockReports {
			used[r.namespace]++
		} else {
			used[r.namespace] += r.bytes()
		}
	}
	for i, r := range all[:len(all)-1] {
		if used[r.namespace] > used[all[at].namespace] {
			at = i
		}
	}
	return at
}

// markSuspect schedules a search for cycles through o (HF-8.2). An owner without a queued request
// has no outgoing edges and is ignored.
func (ns *namespace) markSuspect(o *owner) {
	if len(o.requests) == 0 {
		return
	}
	ns.markPermitSuspect(o)
	ns.cycles.Alternatives = nil
	if !o.isSuspect {
		o.isSuspect = true
		ns.suspects = append(ns.suspects, o)
	}
	if !ns.isSuspect {
		ns.isSuspect = true
		ns.t.suspectNamespaces = append(ns.t.suspectNamespaces, ns)
	}
}

// resolveRemainingDeadlocks handles the namespaces in which an expiry may have closed a cycle but
// which the backlog did not reach within its budget. Deadlock resolution is never deferred
// (HF-8.2).
func (t *Table) resolveRemainingDeadlocks() {
	namespaces := t.takeSuspectNamespaces()
	slices.SortFunc(namespaces, func(a, b *namespace) int { return strings.Compare(a.name, b.name) })
	for _, ns := range namespaces {
		t.startSearch()
		if t.resolveDeadlock(ns) && t.serve(ns) {
			t.deferGrants(ns, false)
		}
	}
}

// takeSuspectNamespaces empties Table.suspectNamespaces, and returns those that still have suspects.
func (t *Table) takeSuspectNamespaces() []*namespace {
	namespaces := slices.DeleteFunc(t.suspectNamespaces, func(ns *namespace) bool {
		ns.isSuspect = false
		return len(ns.suspects) == 0
	})
	t.suspectNamespaces = nil
	return namespaces
}
