// Package waitgraph finds paths and shortest cycles in a wait-for graph (HF-8).
//
// Edges are computed on demand, because a queue of 20,000 exclusive waiters alone has 200 million.
// The search is breadth first and stops at the first layer with an edge to a target, so a short
// cycle is found without visiting distant waiters.
//
// For example, take the edges a->b, a->c, a->x, b->d, c->d, d->a and x->y. A search for cycles
// through a builds the layers {a}, {b, c, x} and {d, y}, and stops because d has an edge to a. A
// backward pass removes y and x, which do not lead back to a. The result is the cycle a, b, d, with
// b and c as the alternatives for its second node.
package waitgraph

import (
	"slices"
	"sort"
)

// Graph is a directed graph whose edges are computed during a search.
type Graph[N comparable] interface {
	// SetTargets replaces the set of targets.
	SetTargets(targets []N)
	// HasEdgeToTarget reports whether n, which is not a target, has an edge to a target.
	HasEdgeToTarget(n N) bool
	// VisitSuccessors calls visit for the successors of n. It may repeat nodes and may include n.
	// It may omit a node that it has visited since Reset, or one from which every path to a target
	// passes through another successor of n.
	VisitSuccessors(n N, visit func(N))
	// Reset discards the state of the current search.
	Reset()
	// Visited returns the node's visited flag, which is false between searches.
	Visited(n N) *bool
	// Compare defines the total order that breaks ties between cycles.
	Compare(a, b N) int
}

// Search runs searches on one graph and reuses its buffers between them. A method of the graph may
// panic to interrupt a search, which leaves the Search usable. It is not safe for concurrent use.
type Search[N comparable] struct {
	Graph Graph[N]

	nodes  []N   // visited nodes in breadth-first order
	layers [][]N // subslices of nodes, by distance from the start
}

// Reaches reports whether there is a path from any start to any target.
func (s *Search[N]) Reaches(starts, targets []N) bool {
	defer s.reset()
	s.Graph.SetTargets(targets)
	return slices.ContainsFunc(starts, s.Graph.HasEdgeToTarget) || s.explore(starts)
}

// explore builds layers until one after the first has an edge to a target, and reports whether it
// found one. Nodes that are already marked as visited are skipped.
func (s *Search[N]) explore(starts []N) (found bool) {
	visit := func(n N) {
		if seen := s.Graph.Visited(n); !*seen {
			*seen, s.nodes = true, append(s.nodes, n)
		}
	}
	defer func() {
		for _, n := range s.nodes {
			*s.Graph.Visited(n) = false
		}
	}()
	for _, n := range starts {
		visit(n)
	}
	for layer := s.nodes; len(layer) > 0; {
		s.layers = append(s.layers, layer)
		if found {
			break
		}
		known := len(s.nodes)
		for _, n := range layer {
			s.Graph.VisitSuccessors(n, visit)
		}
		layer = s.nodes[known:]
		found = slices.ContainsFunc(layer, s.Graph.HasEdgeToTarget)
	}
	return found
}

func (s *Search[N]) reset() {
	s.Graph.Reset()
	clear(s.nodes)
	clear(s.layers)
	s.nodes, s.layers = s.nodes[:0], s.layers[:0]
}

// CycleFamily describes the shortest cycles of a graph. Cycle is the lexicographically smallest of
// them when each starts at its smallest node (HF-8.2). If Alternatives is not nil, substituting its
// nodes at Cycle[Pos] yields all shortest cycles in that order.
type CycleFamily[N comparable] struct {
	Cycle        []N
	Pos          int
	Alternatives []N
}

// Shortest returns the shortest cycles. The nodes in through must be distinct, and every cycle must
// contain one of them. needed is a subset that still has this property. Both results are empty if
// the graph is acyclic.
func (s *Search[N]) Shortest(through []N) (best CycleFamily[N], needed []N) {
	defer func() {
		for _, start := range through {
			*s.Graph.Visited(start) = false
		}
	}()
	for i, start := range through {
		f := s.shortestThrough(through[i : i+1])
		*s.Graph.Visited(start) = true // exclude it from the remaining searches
		switch {
		case f.Cycle == nil:
			continue
		case best.Cycle == nil || len(f.Cycle) < len(best.Cycle):
			best = f
		case len(f.Cycle) == len(best.Cycle):
			best = CycleFamily[N]{Cycle: slices.MinFunc([][]N{best.Cycle, f.Cycle}, s.compareCycles)}
		}
		needed = append(needed, start)
	}
	return best, needed
}

func (s *Search[N]) compareCycles(a, b []N) int { return slices.CompareFunc(a, b, s.Graph.Compare) }

// shortestThrough returns the shortest cycles through the single node in start. Each of them has
// exactly one node from every layer.
func (s *Search[N]) shortestThrough(start []N) (f CycleFamily[N]) {
	defer s.reset()
	s.Graph.SetTargets(start)
	if !s.explore(start) {
		return f
	}
	layers := s.layers
	s.narrow(layers[1:], layers[0])
	// first is the layer with the smallest node, and wide counts the layers with several nodes.
	first, wide := 0, 0
	for i, layer := range layers {
		slices.SortFunc(layer, s.Graph.Compare)
		if s.Graph.Compare(layer[0], layers[first][0]) < 0 {
			first = i
		}
		if len(layer) > 1 {
			wide, f.Pos = wide+1, i
		}
	}
	if wide == 1 {
		f.Alternatives, f.Pos = slices.Clone(layers[f.Pos]), (f.Pos-first+len(layers))%len(layers)
	} else if wide > 1 && first > 0 {
		s.narrow(layers[1:first], layers[first][:1])
	}
	f.Cycle = append(make([]N, 0, len(layers)), layers[first][0])
	for i := 1; i < len(layers); i++ {
		f.Cycle = append(f.Cycle, s.firstSuccessorIn(f.Cycle[i-1], layers[(first+i)%len(layers)]))
	}
	return f
}

// narrow removes the nodes that have no path through the following layers to a node in ends. The
// last layer must have an edge to ends.
func (s *Search[N]) narrow(layers [][]N, ends []N) {
	for i, layer := range slices.Backward(layers) {
		if len(layer) > 1 {
			s.Graph.SetTargets(ends)
			layers[i] = slices.DeleteFunc(layer, func(n N) bool { return !s.Graph.HasEdgeToTarget(n) })
		}
		ends = layers[i]
	}
}

// firstSuccessorIn finds the first successor of n in layer by binary search. There must be one.
func (s *Search[N]) firstSuccessorIn(n N, layer []N) N {
	return layer[sort.Search(len(layer)-1, func(i int) bool {
		s.Graph.SetTargets(layer[:i+1])
		return s.Graph.HasEdgeToTarget(n)
	})]
}
