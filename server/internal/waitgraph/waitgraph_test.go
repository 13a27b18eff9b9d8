package waitgraph

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

type waits map[string][]string

func (g waits) next(n string, visit func(string)) {
	for _, m := range g[n] {
		visit(m)
	}
}

// places has room for the number of each node.
type places map[string]*uint32

func (p places) of(n string) *uint32 {
	if p[n] == nil {
		p[n] = new(uint32)
	}
	return p[n]
}

// shortest writes the graph out, if asked with a group for each beginning of a list, which all lists share that begin so.
func (g waits) shortest(nodes, through []string, grouped bool) (cycle []string) {
	var graph Graph
	graph.Reset(len(nodes))
	number := func(n string) int32 { return int32(slices.Index(nodes, n)) }
	groups := map[string]int32{}
	for _, n := range nodes {
		list := ""
		for _, m := range g[n] {
			before := list
			list += m
			switch _, known := groups[list]; {
			case number(m) < 0:
			case !grouped:
				graph.Edge(number(n), number(m))
			case !known:
				groups[list] = graph.Group()
				graph.Edge(groups[list], number(m))
				if before != "" {
					graph.Edge(groups[list], groups[before])
				}
			}
		}
		if all, known := groups[list]; known {
			graph.Edge(number(n), all)
		}
	}
	var numbers []int32
	for _, n := range through {
		numbers = append(numbers, number(n))
	}
	for _, i := range graph.Shortest(numbers) {
		cycle = append(cycle, nodes[i])
	}
	return cycle
}

// HF-8.2: the shortest cycle is taken; each is written from its least owner, and the least
// sequence wins.
func TestShortest(t *testing.T) {
	for name, test := range map[string]struct {
		graph waits
		nodes []string
		want  []string
	}{
		"no cycle":                  {waits{"a": {"b"}, "b": {"c"}}, []string{"a", "b", "c"}, nil},
		"two":                       {waits{"a": {"b"}, "b": {"a"}}, []string{"a", "b"}, []string{"a", "b"}},
		"written from the least":    {waits{"b": {"c"}, "c": {"a"}, "a": {"b"}}, []string{"a", "b", "c"}, []string{"a", "b", "c"}},
		"shorter wins over less":    {waits{"a": {"b"}, "b": {"c"}, "c": {"a", "d"}, "d": {"c"}}, []string{"a", "b", "c", "d"}, []string{"c", "d"}},
		"least sequence":            {waits{"a": {"c", "b"}, "b": {"a"}, "c": {"a"}}, []string{"a", "b", "c"}, []string{"a", "b"}},
		"least at the second place": {waits{"a": {"d", "b"}, "b": {"d", "c"}, "d": {"c"}, "c": {"a"}}, []string{"a", "b", "c", "d"}, []string{"a", "b", "c"}},
		"nodes not given are out":   {waits{"a": {"b"}, "b": {"a"}}, []string{"a"}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			if got := test.graph.shortest(test.nodes, test.nodes, false); !reflect.DeepEqual(got, test.want) {
				t.Errorf("got %v, want %v", got, test.want)
			}
		})
	}
}

// Every cycle goes through a node that was touched, so it is enough to look from there. Groups change nothing.
func TestShortestThroughANode(t *testing.T) {
	seed := rand.Uint64()
	chance := rand.New(rand.NewPCG(seed, 0))
	nodes := []string{"a", "b", "c", "d", "e", "f", "g", "h"}
	found := 0
	for range 5000 {
		order, touched := chance.Perm(len(nodes)), chance.IntN(len(nodes))
		g := waits{}
		for i, n := range nodes {
			for j, m := range nodes {
				if i != j && (order[i] < order[j] || i == touched || j == touched) && chance.IntN(4) == 0 {
					g[n] = append(g[n], m)
				}
			}
		}
		want := g.shortest(nodes, nodes, false)
		if want != nil {
			found++
		}
		if got := g.shortest(nodes, nodes[touched:touched+1], true); !reflect.DeepEqual(got, want) {
			t.Fatalf("seed %d: %v: got %v through %s, want %v", seed, g, got, nodes[touched], want)
		}
	}
	if found < 100 {
		t.Errorf("only %d graphs had a cycle", found)
	}
}

func TestComponent(t *testing.T) {
	g := waits{"a": {"b"}, "b": {"c", "x"}, "c": {"a"}, "x": {"y"}, "y": {"x"}}
	places := places{}
	place := places.of
	var search Search[string]
	got := search.Component("a", g.next, place)
	if len(got) != 3 || got[0] != "a" {
		t.Errorf("component of a is %v, want a, b, c", got)
	}
	if got := search.Component("b2", g.next, place); got != nil {
		t.Errorf("component of a node on no cycle is %v", got)
	}
	for n, at := range places {
		if *at != 0 {
			t.Errorf("%s keeps the number %d", n, *at)
		}
	}
}

func TestReaches(t *testing.T) {
	g := waits{"a": {"b"}, "b": {"c"}, "c": {"b"}}
	var search Search[string]
	place := places{}.of
	if !search.Reaches("a", []string{"x", "c"}, g.next, place) || search.Reaches("c", []string{"x", "a"}, g.next, place) {
		t.Error("a reaches c and not the other way round")
	}
}

// Spokes are told only if the cycles through them are all the shortest that there are, through however many nodes was looked.
func TestSpokes(t *testing.T) {
	fan := [][2]int32{{0, 1}, {0, 2}, {1, 3}, {2, 3}, {3, 0}}
	for name, test := range map[string]struct {
		more          [][2]int32
		through, want []int32
	}{
		"through one":                   {nil, []int32{0}, []int32{1, 2}},
		"through two of all":            {nil, []int32{0, 3}, []int32{1, 2}},
		"beside a longer cycle":         {[][2]int32{{4, 5}, {5, 6}, {6, 7}, {7, 4}}, []int32{4, 0}, []int32{1, 2}},
		"beside a shorter one":          {[][2]int32{{4, 5}, {5, 4}}, []int32{0, 4}, nil},
		"beside one as short":           {[][2]int32{{4, 5}, {5, 6}, {6, 4}}, []int32{0, 4}, nil},
		"beside others over the spokes": {[][2]int32{{4, 1}, {4, 2}, {3, 4}}, []int32{0, 4}, nil},
		"beside one over two spokes":    {[][2]int32{{3, 1}, {1, 2}}, []int32{0, 3}, nil},
	} {
		var g Graph
		g.Reset(8)
		for _, e := range slices.Concat(fan, test.more) {
			g.Edge(e[0], e[1])
		}
		if g.Shortest(test.through); !slices.Equal(g.Spokes(), test.want) {
			t.Errorf("%s: the spokes are %v, not %v", name, g.Spokes(), test.want)
		}
	}
}
