// Package waitgraph finds ways and cycles in a wait-for graph (HF-8). It is pure, and keeps nothing of the graph.
//
// In a queue each waits for all who are ahead, which would be 200 million edges among 20,000. So no edge is ever written down. A search
// goes from its start layer by layer, and ends with the first layer that points at what it looks for: most cycles are short, and
// are found without a look at the thousands who wait beside them.
package waitgraph

import (
	"slices"
	"sort"
)

// Graph is asked for its edges.
type Graph[N comparable] interface {
	// Aim says which nodes Hits is about, until it is called again.
	Aim(at []N)
	// Hits tells whether a node points at one that is aimed at; it is none of these itself.
	Hits(n N) bool
	// Next visits the nodes that n points at, perhaps more than once, and perhaps n. It may leave out those that it has visited
	// since Forget, and those from which every way to what is aimed at leads over a node that n points at itself.
	Next(n N, visit func(N))
	// Forget ends a search.
	Forget()
	// Seen gives room in a node for a mark, which is false between searches: one through a thousand nodes costs no map.
	Seen(n N) *bool
	// Compare orders the nodes.
	Compare(a, b N) int
}

// Search searches one graph. It keeps room for the next time and nothing else: a storm of deadlocks has a search for every wait.
type Search[N comparable] struct {
	Graph Graph[N]

	nodes  []N   // that were reached, layer after layer
	layers [][]N // of these
}

// Reaches tells whether there is a way from any of some nodes to any of some others.
func (s *Search[N]) Reaches(starts, others []N) bool {
	defer s.forget()
	s.Graph.Aim(others)
	return slices.ContainsFunc(starts, s.Graph.Hits) || s.explore(starts)
}

// explore goes from some nodes until it comes to a layer that hits, and tells whether there is one. It leaves out nodes that are marked as seen.
func (s *Search[N]) explore(starts []N) (found bool) {
	visit := func(n N) {
		if seen := s.Graph.Seen(n); !*seen {
			*seen, s.nodes = true, append(s.nodes, n)
		}
	}
	for _, n := range starts {
		visit(n)
	}
	for layer := s.nodes; len(layer) > 0; {
		if s.layers = append(s.layers, layer); found {
			break
		}
		known := len(s.nodes)
		for _, n := range layer {
			s.Graph.Next(n, visit)
		}
		layer = s.nodes[known:]
		found = slices.ContainsFunc(layer, s.Graph.Hits)
	}
	for _, n := range s.nodes {
		*s.Graph.Seen(n) = false
	}
	return found
}

func (s *Search[N]) forget() {
	s.Graph.Forget()
	clear(s.nodes)
	clear(s.layers)
	s.nodes, s.layers = s.nodes[:0], s.layers[:0]
}

// Fan is the least of the shortest cycles, written from its least node (HF-8.2). If all others that are as short differ from it in the
// same place, it has these too.
type Fan[N comparable] struct {
	Cycle  []N
	At     int // where they differ
	Spokes []N // who stands there, in the order of their cycles; nil if that is not known
}

// Shortest gives the shortest cycles, given that each cycle goes through one of some different nodes. Needed are those of
// these nodes that lie on a cycle without any before them: each cycle goes through one of them, too. Without a cycle both are empty.
func (s *Search[N]) Shortest(through []N) (best Fan[N], needed []N) {
	for i, start := range through {
		f := s.shortestThrough(through[i : i+1])
		*s.Graph.Seen(start) = true // its cycles need not be found again
		switch {
		case f.Cycle == nil:
			continue
		case best.Cycle == nil || len(f.Cycle) < len(best.Cycle):
			best = f
		case len(f.Cycle) == len(best.Cycle):
			best = Fan[N]{Cycle: slices.MinFunc([][]N{best.Cycle, f.Cycle}, s.compareCycles)}
		}
		needed = append(needed, start)
	}
	for _, start := range through {
		*s.Graph.Seen(start) = false
	}
	return best, needed
}

func (s *Search[N]) compareCycles(a, b []N) int { return slices.CompareFunc(a, b, s.Graph.Compare) }

// shortestThrough gives the shortest cycles through one node. Each has one node of every layer.
func (s *Search[N]) shortestThrough(start []N) (f Fan[N]) {
	defer s.forget()
	if s.Graph.Aim(start); !s.explore(start) {
		return f
	}
	layers := s.layers
	s.narrow(layers[1:], layers[0])
	first, wide := 0, 0 // the layer of the least node; how many have more than one
	for i, layer := range layers {
		slices.SortFunc(layer, s.Graph.Compare)
		if s.Graph.Compare(layer[0], layers[first][0]) < 0 {
			first = i
		}
		if len(layer) > 1 {
			wide, f.At = wide+1, i
		}
	}
	if wide == 1 {
		f.Spokes, f.At = slices.Clone(layers[f.At]), (f.At-first+len(layers))%len(layers)
	} else if wide > 1 && first > 0 {
		s.narrow(layers[1:first], layers[first][:1])
	}
	f.Cycle = append(make([]N, 0, len(layers)), layers[first][0])
	for i := 1; i < len(layers); i++ {
		f.Cycle = append(f.Cycle, s.leastAfter(f.Cycle[i-1], layers[(first+i)%len(layers)]))
	}
	return f
}

// narrow leaves in each layer the nodes that lead on, layer by layer, to one of the ends. Some of the last layer do.
func (s *Search[N]) narrow(layers [][]N, ends []N) {
	for i, layer := range slices.Backward(layers) {
		if len(layer) > 1 {
			s.Graph.Aim(ends)
			layers[i] = slices.DeleteFunc(layer, func(n N) bool { return !s.Graph.Hits(n) })
		}
		ends = layers[i]
	}
}

// leastAfter gives the first node of a layer that n points at; there is one.
func (s *Search[N]) leastAfter(n N, layer []N) N {
	return layer[sort.Search(len(layer)-1, func(i int) bool {
		s.Graph.Aim(layer[:i+1])
		return s.Graph.Hits(n)
	})]
}
