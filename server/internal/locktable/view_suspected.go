package locktable

import (
	"cmp"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/waitgraph"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Suspected deadlocks (HF-8.8).
//
// When every acquire has its own owner, the wait-for graph has no edge from a grant to the request that its
// holder is waiting for. This view therefore builds a coarser graph, whose nodes are sessions. For example,
// session A holds S on x, B waits for X on x, and A waits behind B for S on x. B's request is stalled by A's
// grant, and so is every request behind it, so A has an edge to itself. B is not on the cycle, because its
// other requests have no effect on the queue of x.
//
// To stay linear in the number of waiters, the view follows only the first few blockers of a request. The
// others matter only once those are gone, and then they are the first.

const (
	// suspectAfter is how long a request must have waited for the same grant to create an edge.
	suspectAfter lockcmd.Millis = 10_000
	// maxSuspectSteps limits the steps for building the graph of a namespace, and again for searching it.
	maxSuspectSteps = 1 << 18
)

// SuspectedDeadlock is a cycle of sessions that have long waited for each other's grants.
type SuspectedDeadlock struct {
	Sessions []SuspectedSession // the first maxCycleSteps; each waits for the next
	Since    lockcmd.Millis     // when the last edge appeared
}

// SuspectedSession is one session of a SuspectedDeadlock.
type SuspectedSession struct {
	ID           lockcmd.SessionID
	Principal    string
	Metadata     string
	Held         lockcmd.Claim // blocks the previous session
	Grant        lockcmd.GrantID
	GrantedAt    lockcmd.Millis
	Wanted       lockcmd.Claim
	ArrivedAt    lockcmd.Millis
	BehindWaiter bool // the next session's grant blocks a request ahead of this one
}

// NamespacesWithWaiters returns the namespaces that can have a suspected deadlock, in no particular order.
func (t *Table) NamespacesWithWaiters() (names []string) {
	for name, ns := range t.namespaces {
		if ns.order.Len > 0 {
			names = append(names, name)
		}
	}
	return names
}

// SuspectedDeadlocks returns cycles that have no session in common: those of several sessions first, then
// the oldest first (HF-8.8). If complete is false, it reached maxSuspectSteps and there may be more.
func (t *Table) SuspectedDeadlocks(namespace string) (found []SuspectedDeadlock, complete bool) {
	ns := t.namespaces[namespace]
	if ns == nil {
		return nil, true
	}
	g := &sessionGraph{cutoff: t.globals.time - suspectAfter, nodeOf: map[*session]*sessionNode{}, ahead: map[*request][]stall{}}
	built := g.meter.run(maxSuspectSteps, func() {
		for r := range ns.eachWaiter("", nil) {
			g.addEdges(r)
		}
	})
	searched := g.meter.run(g.meter.steps+maxSuspectSteps, func() {
		search := waitgraph.Search[*sessionNode]{Graph: g}
		for i, n := range g.nodes {
			if n.visited {
				continue
			}
			if shortest, _ := search.Shortest(g.nodes[i : i+1]); shortest.Cycle != nil {
				found = append(found, reportCycle(shortest.Cycle))
			}
			n.visited = true // excludes it from later searches
		}
	})
	for i, n := range g.nodes {
		if !n.reported && n.edgeTo(n) != nil {
			found = append(found, reportCycle(g.nodes[i:i+1]))
		}
	}
	slices.SortStableFunc(found, func(a, b SuspectedDeadlock) int {
		return cmp.Or(cmp.Compare(min(len(b.Sessions), 2), min(len(a.Sessions), 2)), cmp.Compare(a.Since, b.Since))
	})
	return found, built && searched
}

// reportCycle describes a cycle and excludes its sessions from further ones.
func reportCycle(cycle []*sessionNode) (d SuspectedDeadlock) {
	in := cycle[len(cycle)-1].edgeTo(cycle[0])
	for i, n := range cycle {
		n.visited, n.reported = true, true
		out := n.edgeTo(cycle[(i+1)%len(cycle)])
		d.Since = max(d.Since, out.since)
		if i < maxCycleSteps {
			d.Sessions = append(d.Sessions, SuspectedSession{
				ID: n.session.id, Principal: n.session.principal, Metadata: n.session.metadata,
				Held: in.blocked.lock.claimOf(in.grant, in.mode), Grant: in.grant.id, GrantedAt: in.grant.grantedAt,
				Wanted: out.entry.claim(), ArrivedAt: out.entry.request.arrivedAt, BehindWaiter: out.entry != out.blocked,
			})
		}
		in = out
	}
	return d
}

// stall records that a queue entry cannot be granted until a grant ends.
type stall struct {
	entry   *queueEntry
	blocked *queueEntry // entry, or that of the request ahead which the grant blocks
	grant   *grant
	mode    lockcmd.Mode   // in which the grant holds blocked.lock
	since   lockcmd.Millis // the latest of the grant's time and the arrivals of the requests in between
}

// sessionGraph implements [waitgraph.Graph]. Views run concurrently, so it keeps all its state to itself.
type sessionGraph struct {
	meter     meter
	cutoff    lockcmd.Millis // requests and grants after this time are ignored
	nodes     []*sessionNode
	nodeOf    map[*session]*sessionNode
	ahead     map[*request][]stall // caches stallsOf for the requests that others wait behind
	buf       [maxBlockers]stall   // reused by addEdges
	targetGen int                  // incremented by SetTargets
}

type sessionNode struct {
	session   *session
	edges     []sessionEdge // in wait order; a successor may appear more than once
	targetGen int
	visited   bool
	reported  bool
}

type sessionEdge struct {
	to *sessionNode
	stall
}

func (n *sessionNode) edgeTo(to *sessionNode) *sessionEdge {
	if i := slices.IndexFunc(n.edges, func(e sessionEdge) bool { return e.to == to }); i >= 0 {
		return &n.edges[i]
	}
	return nil
}

func (g *sessionGraph) node(s *session) *sessionNode {
	n := g.nodeOf[s]
	if n == nil {
		g.meter.visit(entitySteps)
		n = &sessionNode{session: s}
		g.nodeOf[s], g.nodes = n, append(g.nodes, n)
	}
	return n
}

func (g *sessionGraph) addEdges(r *request) {
	g.meter.visit(1)
	if r.session.grants.Len == 0 { // no edge can lead to this session
		return
	}
	for _, s := range g.stallsOf(g.buf[:0], r) {
		from, to := g.node(r.session), g.node(s.grant.session())
		if n := len(from.edges); n == 0 || from.edges[n-1].to != to {
			from.edges = append(from.edges, sessionEdge{to, s})
		}
	}
}

// stallsOf fills the empty slice stalls with the old grants of waiting sessions that an old request waits
// for, directly or behind other old requests. It returns one for each of up to maxBlockers sessions.
func (g *sessionGraph) stallsOf(stalls []stall, r *request) []stall {
	if r.arrivedAt > g.cutoff || r.isSuspended() {
		return stalls
	}
	t := r.ns.t
	add := func(s stall) {
		g.meter.visit(1)
		holder := s.grant.session()
		s.since = max(s.since, r.arrivedAt)
		if s.since <= g.cutoff && holder.waits.Len > 0 && !s.grant.isEnding() && len(stalls) < maxBlockers &&
			!slices.ContainsFunc(stalls, func(other stall) bool { return other.grant.session() == holder }) {
			stalls = append(stalls, s)
		}
	}
	g.meter.visit(len(r.entries) * (1 + len(r.parents)))
	for i := range r.entries {
		qe := &r.entries[i]
		if blocking := qe.blockingHolds(); blocking > 0 {
			g.meter.visit(qe.lock.holders() - int(blocking)) // the scan may pass all other holds
			seen := 0
			for h := range qe.eachBlockingHold(blocking) {
				holder := t.grantOf(h)
				add(stall{qe, qe, holder, h.mode, holder.grantedAt})
				seen++
				if seen == maxBlockers {
					break
				}
			}
		}
		if holder := qe.lock.permitHolder(qe.take); holder != nil && qe.needsPermitsOf(holder) {
			add(stall{qe, qe, holder, lockcmd.IX, holder.grantedAt})
		}
	}
	for i := range r.entries {
		qe := &r.entries[i]
		for other := range qe.firstWaitersAhead {
			for _, s := range g.stallsAhead(other.request) {
				s.entry = qe
				add(s)
			}
		}
	}
	return stalls
}

// stallsAhead is stallsOf with a cache. The recursion ends because it only moves forward in the wait order.
func (g *sessionGraph) stallsAhead(r *request) []stall {
	stalls, ok := g.ahead[r]
	if !ok {
		g.meter.visit(entrySteps)
		stalls = g.stallsOf(nil, r)
		g.ahead[r] = stalls
	}
	return stalls
}

// needsPermitsOf reports whether the entry's permits would not be free even if all other grants ended.
func (qe *queueEntry) needsPermitsOf(g *grant) bool {
	held := qe.lock.claimOf(g, lockcmd.IX)
	return held.Take > held.Permits-qe.take
}

// firstWaitersAhead yields the first entry of each mode, and the first one that takes permits, if qe has
// to wait behind it.
func (qe *queueEntry) firstWaitersAhead(yield func(*queueEntry) bool) {
	for _, other := range &qe.lock.firstOf {
		if other != nil && other.conflicts(qe) && other.isAheadOf(qe) && !yield(other) {
			return
		}
	}
	if qe.take > 0 && qe.lock.semaphore.first() != qe {
		yield(qe.lock.semaphore.first())
	}
}

func (g *sessionGraph) SetTargets(targets []*sessionNode) {
	g.meter.visit(len(targets))
	g.targetGen++
	for _, n := range targets {
		n.targetGen = g.targetGen
	}
}

func (g *sessionGraph) HasEdgeToTarget(n *sessionNode) bool {
	g.meter.visit(1 + len(n.edges))
	return slices.ContainsFunc(n.edges, func(e sessionEdge) bool { return e.to.targetGen == g.targetGen })
}

func (g *sessionGraph) VisitSuccessors(n *sessionNode, visit func(*sessionNode)) {
	g.meter.visit(1 + len(n.edges))
	for i := range n.edges {
		visit(n.edges[i].to)
	}
}

func (*sessionGraph) Reset() {}

func (*sessionGraph) Visited(n *sessionNode) *bool { return &n.visited }

func (*sessionGraph) Compare(a, b *sessionNode) int { return cmp.Compare(a.session.id, b.session.id) }
