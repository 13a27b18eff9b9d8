// Package waitgraph finds cycles in a wait-for graph (HF-8). It is pure: the graph is given by a
// function that visits the nodes a node waits for, and nothing of it is kept between calls.
package waitgraph

import "slices"

// Next calls visit with every node that n waits for; it may visit one more than once.
type Next[N comparable] func(n N, visit func(N))

// Search finds out who reaches whom, and who is on a cycle. It keeps room for the next time and nothing else: a storm of
// deadlocks has a search for every wait, each through hundreds of nodes.
type Search[N comparable] struct {
	nodes     []N
	into      edges // those that lead to each node
	reaching  []bool
	component []int32
}

// edge is where an edge of a node has its other end, and the next edge of that node.
type edge struct{ end, on int32 }

const none = -1

// explore finds all that start reaches, and the edges among them.
func (s *Search[N]) explore(start N, next Next[N], place func(N) *uint32) {
	found := func(n N, number *uint32) {
		s.nodes, s.into.last = append(s.nodes, n), append(s.into.last, none)
		*number = uint32(len(s.nodes))
	}
	found(start, place(start))
	at := int32(0)
	visit := func(m N) {
		number := place(m)
		if *number == 0 {
			found(m, number)
		}
		s.into.add(int32(*number)-1, at)
	}
	for ; int(at) < len(s.nodes); at++ {
		next(s.nodes[at], visit)
	}
}

// Reaches tells whether there is a path from start to any of one or more other nodes. Place is as for Component.
func (s *Search[N]) Reaches(start N, others []N, next Next[N], place func(N) *uint32) bool {
	defer s.clear(place)
	found := func(n N) bool { return *place(n) != 0 }
	s.explore(start, func(n N, visit func(N)) {
		if !found(others[0]) { // mostly there is only this one
			next(n, visit)
		}
	}, place)
	return slices.ContainsFunc(others, found)
}

// Component gives the nodes that lie on a cycle together with start, start first; none if start
// lies on no cycle. Place gives room in a node for a number, which
// is 0 before and after: a search through a thousand nodes costs no map.
func (s *Search[N]) Component(start N, next Next[N], place func(N) *uint32) []N {
	defer s.clear(place)
	s.explore(start, next, place)
	if s.into.last[0] == none {
		return nil
	}
	s.reaching = append(s.reaching, make([]bool, len(s.nodes))...)
	s.reaching[0] = true
	s.component = append(s.component, 0)
	for i := 0; i < len(s.component); i++ {
		for e := s.into.last[s.component[i]]; e != none; e = s.into.all[e].on {
			if from := s.into.all[e].end; !s.reaching[from] {
				s.reaching[from] = true
				s.component = append(s.component, from)
			}
		}
	}
	together := make([]N, len(s.component))
	for i, n := range s.component {
		together[i] = s.nodes[n]
	}
	return together
}

// clear empties the room, that in the nodes too.
func (s *Search[N]) clear(place func(N) *uint32) {
	for _, n := range s.nodes {
		*place(n) = 0
	}
	clear(s.nodes)
	s.nodes, s.into = s.nodes[:0], edges{s.into.last[:0], s.into.all[:0]}
	s.reaching, s.component = s.reaching[:0], s.component[:0]
}

// edges are those of a graph: of each node the last, and on from there.
type edges struct {
	last []int32
	all  []edge
}

func (es *edges) add(of, end int32) {
	es.all = append(es.all, edge{end, es.last[of]})
	es.last[of] = int32(len(es.all) - 1)
}
