package view

import (
	"cmp"
	"iter"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/conflict"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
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
	Sessions []SuspectedSession // the first lockcmd.MaxCycleSteps; each waits for the next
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
func NamespacesWithWaiters(t locktable.Table) (names []string) {
	for name, ns := range locktable.StateOf(t).Namespaces {
		if ns.Order.Len > 0 {
			names = append(names, name)
		}
	}
	return names
}

// SuspectedDeadlocks returns cycles that have no session in common: those of several sessions first, then
// the oldest first (HF-8.8). If complete is false, it reached maxSuspectSteps and there may be more.
func SuspectedDeadlocks(t locktable.Table, namespace string) (found []SuspectedDeadlock, complete bool) {
	st := locktable.StateOf(t)
	ns := st.Namespaces[namespace]
	if ns == nil {
		return nil, true
	}
	g := &sessionGraph{cutoff: st.Globals.Time - suspectAfter, nodeOf: map[*state.Session]*sessionNode{}, ahead: map[*state.Request][]stall{}}
	built := g.meter.Run(maxSuspectSteps, func() {
		for r := range eachWaiter(ns, "", nil) {
			g.addEdges(r)
		}
	})
	searched := g.meter.Run(g.meter.Steps+maxSuspectSteps, func() {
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
		if i < lockcmd.MaxCycleSteps {
			d.Sessions = append(d.Sessions, SuspectedSession{
				ID: n.session.ID, Principal: n.session.Principal, Metadata: n.session.Metadata,
				Held: in.blocked.Lock.ClaimOf(in.grant, in.mode), Grant: in.grant.ID, GrantedAt: in.grant.GrantedAt,
				Wanted: out.entry.Claim(), ArrivedAt: out.entry.Request.ArrivedAt, BehindWaiter: out.entry != out.blocked,
			})
		}
		in = out
	}
	return d
}

// stall records that a queue entry cannot be granted until a grant ends.
type stall struct {
	entry   *state.QueueEntry
	blocked *state.QueueEntry // entry, or that of the request ahead which the grant blocks
	grant   *state.Grant
	mode    lockcmd.Mode   // in which the grant holds blocked.lock
	since   lockcmd.Millis // the latest of the grant's time and the arrivals of the requests in between
}

// sessionGraph implements [waitgraph.Graph]. Views run concurrently, so it keeps all its state to itself.
type sessionGraph struct {
	meter     state.Meter
	cutoff    lockcmd.Millis // requests and grants after this time are ignored
	nodes     []*sessionNode
	nodeOf    map[*state.Session]*sessionNode
	ahead     map[*state.Request][]stall  // caches stallsOf for the requests that others wait behind
	buf       [conflict.MaxBlockers]stall // reused by addEdges
	targetGen int                         // incremented by SetTargets
}

type sessionNode struct {
	session   *state.Session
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

func (g *sessionGraph) node(s *state.Session) *sessionNode {
	n := g.nodeOf[s]
	if n == nil {
		g.meter.Visit(state.EntitySteps)
		n = &sessionNode{session: s}
		g.nodeOf[s], g.nodes = n, append(g.nodes, n)
	}
	return n
}

func (g *sessionGraph) addEdges(r *state.Request) {
	g.meter.Visit(1)
	if r.Session.Grants.Len == 0 { // no edge can lead to this session
		return
	}
	for _, s := range g.stallsOf(g.buf[:0], r) {
		from, to := g.node(r.Session), g.node(s.grant.Session())
		if n := len(from.edges); n == 0 || from.edges[n-1].to != to {
			from.edges = append(from.edges, sessionEdge{to, s})
		}
	}
}

// stallsOf fills the empty slice stalls with the old grants of waiting sessions that an old request waits
// for, directly or behind other old requests. It returns one for each of up to conflict.MaxBlockers sessions.
func (g *sessionGraph) stallsOf(stalls []stall, r *state.Request) []stall {
	if r.ArrivedAt > g.cutoff || r.IsSuspended() {
		return stalls
	}
	st := r.NS.State
	add := func(s stall) {
		g.meter.Visit(1)
		holder := s.grant.Session()
		s.since = max(s.since, r.ArrivedAt)
		if s.since <= g.cutoff && holder.Waits.Len > 0 && !s.grant.IsEnding() && len(stalls) < conflict.MaxBlockers &&
			!slices.ContainsFunc(stalls, func(other stall) bool { return other.grant.Session() == holder }) {
			stalls = append(stalls, s)
		}
	}
	g.meter.Visit(len(r.Entries) * (1 + len(r.Parents)))
	for i := range r.Entries {
		qe := &r.Entries[i]
		if blocking := conflict.BlockingHolds(qe); blocking > 0 {
			g.meter.Visit(qe.Lock.Holders() - int(blocking)) // the scan may pass all other holds
			seen := 0
			for h := range conflict.EachBlockingHold(qe, blocking) {
				holder := st.GrantOf(h)
				add(stall{qe, qe, holder, h.Mode, holder.GrantedAt})
				seen++
				if seen == conflict.MaxBlockers {
					break
				}
			}
		}
		if holder := conflict.PermitHolder(qe.Lock, qe.Take); holder != nil && needsPermitsOf(qe, holder) {
			add(stall{qe, qe, holder, lockcmd.IX, holder.GrantedAt})
		}
	}
	for i := range r.Entries {
		qe := &r.Entries[i]
		for other := range firstWaitersAhead(qe) {
			for _, s := range g.stallsAhead(other.Request) {
				s.entry = qe
				add(s)
			}
		}
	}
	return stalls
}

// stallsAhead is stallsOf with a cache. The recursion ends because it only moves forward in the wait order.
func (g *sessionGraph) stallsAhead(r *state.Request) []stall {
	stalls, ok := g.ahead[r]
	if !ok {
		g.meter.Visit(state.EntrySteps)
		stalls = g.stallsOf(nil, r)
		g.ahead[r] = stalls
	}
	return stalls
}

// needsPermitsOf reports whether the entry's permits would not be free even if all other grants ended.
func needsPermitsOf(qe *state.QueueEntry, g *state.Grant) bool {
	held := qe.Lock.ClaimOf(g, lockcmd.IX)
	return held.Take > held.Permits-qe.Take
}

// firstWaitersAhead yields the first entry of each mode, and the first one that takes permits, if qe has
// to wait behind it.
func firstWaitersAhead(qe *state.QueueEntry) iter.Seq[*state.QueueEntry] {
	return func(yield func(*state.QueueEntry) bool) {
		for _, other := range &qe.Lock.FirstOf {
			if other != nil && other.Conflicts(qe) && other.IsAheadOf(qe) && !yield(other) {
				return
			}
		}
		if qe.Take > 0 && qe.Lock.Semaphore.First() != qe {
			yield(qe.Lock.Semaphore.First())
		}
	}
}

func (g *sessionGraph) SetTargets(targets []*sessionNode) {
	g.meter.Visit(len(targets))
	g.targetGen++
	for _, n := range targets {
		n.targetGen = g.targetGen
	}
}

func (g *sessionGraph) HasEdgeToTarget(n *sessionNode) bool {
	g.meter.Visit(1 + len(n.edges))
	return slices.ContainsFunc(n.edges, func(e sessionEdge) bool { return e.to.targetGen == g.targetGen })
}

func (g *sessionGraph) VisitSuccessors(n *sessionNode, visit func(*sessionNode)) {
	g.meter.Visit(1 + len(n.edges))
	for i := range n.edges {
		visit(n.edges[i].to)
	}
}

func (*sessionGraph) Reset() {}

func (*sessionGraph) Visited(n *sessionNode) *bool { return &n.visited }

func (*sessionGraph) Compare(a, b *sessionNode) int { return cmp.Compare(a.session.ID, b.session.ID) }
