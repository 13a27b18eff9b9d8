package waitgraph

import "slices"

// Graph is a part of the wait-for graph, written out. Its nodes are numbers from 0. In a queue each waits for all who are ahead,
// which would be 200 million edges among 20,000; so it has groups as well, and who points at one waits for all that this
// points at. It keeps its room for the next time.
type Graph struct {
	nodes    int32 // the numbers from here on are groups
	out, in  edges
	to, from ways
	spokes   []int32
}

// Reset makes it a graph of so many nodes and no edges.
func (g *Graph) Reset(nodes int) {
	g.nodes = int32(nodes)
	g.out, g.in = edges{g.out.last[:0], g.out.all[:0]}, edges{g.in.last[:0], g.in.all[:0]}
	for range nodes {
		g.Group()
	}
}

// Group adds an empty group.
func (g *Graph) Group() int32 {
	g.out.last, g.in.last = append(g.out.last, none), append(g.in.last, none)
	return int32(len(g.out.last) - 1)
}

// Edge has a node or a group point at another. It means nothing if that makes a node point at itself.
func (g *Graph) Edge(from, to int32) {
	g.out.add(from, to)
	g.in.add(to, from)
}

// Shortest gives the shortest cycle, given that each cycle goes through one of some nodes. It is written from its least
// node, and of several shortest the least sequence is given (HF-8.2). It is nil if there is none.
func (g *Graph) Shortest(through []int32) []int32 {
	var length int32
	var shortest []bool // whether a node lies on a cycle of that length
	g.spokes = nil
	for _, at := range through {
		switch on, around := g.shortestThrough(at); {
		case around == 0:
		case length == 0 || around < length:
			shortest, length, g.spokes = on, around, spokes(on, g.from.length, around)
		case around == length:
			if !slices.Equal(on, shortest) || !slices.Equal(spokes(on, g.from.length, around), g.spokes) {
				g.spokes = nil // these are other cycles
			}
			for i := range on {
				shortest[i] = shortest[i] || on[i]
			}
		}
	}
	if length == 0 {
		return nil
	}
	at := int32(slices.Index(shortest, true))
	g.measure(&g.to, at, &g.in, shortest)
	g.from.reset(len(g.out.last)) // a group that was gone through has nobody for a later step: that would be a shorter way
	cycle := append(make([]int32, 0, length), at)
	for left := length - 1; left > 0; left-- {
		least := int32(none)
		g.step(&g.from, at, &g.out, func(m int32) {
			if g.to.length[m] == left && (least == none || m < least) {
				least = m
			}
		})
		at = least
		cycle = append(cycle, at)
	}
	return cycle
}

// shortestThrough tells which nodes lie on the shortest cycles through one, and how long these are: 0 if there is none.
func (g *Graph) shortestThrough(at int32) (on []bool, length int32) {
	g.measure(&g.to, at, &g.in, nil)
	g.measure(&g.from, at, &g.out, nil)
	on = make([]bool, g.nodes)
	for i := range g.nodes {
		if i == at || g.to.length[i] < 0 || g.from.length[i] < 0 {
			continue
		}
		around := g.from.length[i] + g.to.length[i]
		if length == 0 || around < length {
			length = around
			clear(on)
		}
		if around == length {
			on[i], on[at] = true, true
		}
	}
	return on, length
}

// Spokes tells whether the last Shortest has found several cycles that all differ in the same place, and gives the nodes that stand
// there, in the order of their cycles. It may give nil although there are such.
func (g *Graph) Spokes() []int32 { return g.spokes }

// spokes finds them among the nodes on the shortest cycles through one node: they are as far from that, and no others are.
func spokes(shortest []bool, far []int32, length int32) (found []int32) {
	there := make([]int32, length) // how many are so far away
	wide := int32(none)
	for i, on := range shortest {
		if !on {
			continue
		}
		if there[far[i]]++; there[far[i]] == 2 {
			if wide != none {
				return nil
			}
			wide = far[i]
		}
	}
	for i, on := range shortest {
		if on && far[i] == wide {
			found = append(found, int32(i))
		}
	}
	return found
}

// ways tell how many edges each node is away from one, -1 if it cannot be reached; and for groups, whether they were gone through.
type ways struct{ length, queue, groups []int32 }

func (w *ways) reset(size int) {
	w.length = slices.Grow(w.length[:0], size)[:size]
	for i := range w.length {
		w.length[i] = -1
	}
}

// measure goes along the edges, over nodes that are among some (nil: all).
func (g *Graph) measure(w *ways, start int32, along *edges, among []bool) {
	w.reset(len(along.last))
	w.length[start] = 0
	w.queue = append(w.queue[:0], start)
	for i := 0; i < len(w.queue); i++ {
		at := w.queue[i]
		g.step(w, at, along, func(m int32) {
			if w.length[m] < 0 && (among == nil || among[m]) {
				w.length[m] = w.length[at] + 1
				w.queue = append(w.queue, m)
			}
		})
	}
}

// step visits the nodes that one points at, by itself or through groups that were not gone through before.
func (g *Graph) step(w *ways, at int32, along *edges, visit func(int32)) {
	for w.groups = append(w.groups[:0], at); len(w.groups) > 0; {
		last := len(w.groups) - 1
		at, w.groups = w.groups[last], w.groups[:last]
		for e := along.last[at]; e != none; e = along.all[e].on {
			switch m := along.all[e].end; {
			case m < g.nodes:
				visit(m)
			case w.length[m] < 0:
				w.length[m] = 0
				w.groups = append(w.groups, m)
			}
		}
	}
}
