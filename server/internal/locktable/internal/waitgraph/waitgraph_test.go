package waitgraph

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// testGraph is an adjacency list whose nodes are letters.
type testGraph struct {
	next     map[byte][]byte
	targets  []byte
	seen     [256]bool
	expanded []byte // arguments of VisitSuccessors
}

// graph parses a list of edges such as "ab bc".
func graph(edges string) *testGraph {
	g := &testGraph{next: map[byte][]byte{}}
	for edge := range strings.FieldsSeq(edges) {
		g.next[edge[0]] = append(g.next[edge[0]], edge[1])
	}
	return g
}

func (g *testGraph) SetTargets(targets []byte) { g.targets = targets }

func (g *testGraph) HasEdgeToTarget(n byte) bool {
	return slices.ContainsFunc(g.next[n], func(m byte) bool { return slices.Contains(g.targets, m) })
}

func (g *testGraph) VisitSuccessors(n byte, visit func(byte)) {
	g.expanded = append(g.expanded, n)
	for _, m := range g.next[n] {
		visit(m)
	}
}

func (g *testGraph) Reset()                { g.targets = nil }
func (g *testGraph) Visited(n byte) *bool  { return &g.seen[n] }
func (g *testGraph) Compare(a, b byte) int { return int(a) - int(b) }

func (g *testGraph) shortest(t *testing.T, through string) (f CycleFamily[byte], needed string) {
	t.Helper()
	f, left := (&Search[byte]{Graph: g}).Shortest([]byte(through))
	if g.seen != [256]bool{} {
		t.Errorf("nodes of %q are still marked", g.next)
	}
	return f, string(left)
}

// cycles enumerates all cycles by brute force, sorted by length and then lexicographically. Each
// starts at its smallest node.
func (g *testGraph) cycles() (all []string) {
	var walk func(path string)
	walk = func(path string) {
		for _, m := range g.next[path[len(path)-1]] {
			if m == path[0] {
				all = append(all, path)
			} else if m > path[0] && strings.IndexByte(path, m) < 0 {
				walk(path + string(m))
			}
		}
	}
	for n := range g.next {
		walk(string(n))
	}
	slices.Sort(all)
	slices.SortStableFunc(all, func(a, b string) int { return len(a) - len(b) })
	return all
}

// cyclesOf expands a family into its cycles.
func cyclesOf(f CycleFamily[byte]) (all []string) {
	for _, alternative := range f.Alternatives {
		cycle := slices.Clone(f.Cycle)
		cycle[f.Pos] = alternative
		least := slices.Index(cycle, slices.Min(cycle))
		all = append(all, string(cycle[least:])+string(cycle[:least]))
	}
	return all
}

// HF-8.2: the shortest cycle is chosen, and ties are broken lexicographically.
func TestShortest(t *testing.T) {
	for name, test := range map[string]struct{ edges, through, want, alternatives string }{
		"no cycle":                        {"ab bc", "abc", "", ""},
		"two nodes":                       {"ab ba", "ba", "ab", ""},
		"starts at smallest node":         {"bc ca ab", "c", "abc", ""},
		"length before order":             {"ab bc ca cd dc", "ad", "cd", ""},
		"smallest sequence":               {"ac ab ba ca", "a", "ab", "bc"},
		"tie broken by second node":       {"ad ab bd bc dc ca", "c", "abc", "bd"},
		"smallest node is an alternative": {"ma mz an zn nm", "m", "anm", "az"},
		"only paths to smallest node":     {"zb zc bd ca dz az", "z", "azc", ""},
		"two families of equal length":    {"ab ac bd cd da ef fg ge", "ea", "abd", ""},
	} {
		f, _ := graph(test.edges).shortest(t, test.through)
		if string(f.Cycle) != test.want || string(f.Alternatives) != test.alternatives {
			t.Errorf("%s: got %s with the alternatives %q, want %s and %q", name, f.Cycle, f.Alternatives, test.want, test.alternatives)
		}
	}
}

// HF-8.2: on random graphs, searching from the suspects agrees with brute force.
func TestShortestAgainstAllCycles(t *testing.T) {
	seed := rand.Uint64()
	rng := rand.New(rand.NewPCG(seed, 0))
	const nodes = "abcdefghij"
	found, families := 0, 0
	for range 20_000 {
		order, suspects, g := rng.Perm(len(nodes)), "", graph("")
		for _, i := range rng.Perm(len(nodes))[:1+rng.IntN(3)] {
			suspects += nodes[i : i+1]
		}
		for i := range nodes {
			for j := range nodes {
				back := strings.Contains(suspects, nodes[j:j+1]) && order[i] > order[j]+3
				if (order[i] < order[j] && order[j] <= order[i]+3 || back) && rng.IntN(2) == 0 {
					g.next[nodes[i]] = append(g.next[nodes[i]], nodes[j])
				}
			}
		}
		all := g.cycles()
		f, needed := g.shortest(t, suspects)
		if slices.ContainsFunc(all, func(cycle string) bool { return !strings.ContainsAny(cycle, needed) }) {
			t.Fatalf("seed %d: some cycle in %v avoids %q", seed, all, needed)
		}
		shortest := slices.DeleteFunc(all, func(cycle string) bool { return len(cycle) > len(all[0]) })
		if string(f.Cycle) != append(shortest, "")[0] || f.Alternatives != nil && !slices.Equal(cyclesOf(f), shortest) {
			t.Fatalf("seed %d: %q through %s: got %s and %v, want %v", seed, g.next, suspects, f.Cycle, cyclesOf(f), shortest)
		}
		found, families = found+min(len(f.Cycle), 1), families+min(len(f.Alternatives), 1)
	}
	if found < 1000 || families < 100 {
		t.Errorf("insufficient coverage: %d cycles, %d families", found, families)
	}
}

// HF-8.6: nodes beyond the length of the shortest cycle are not expanded.
func TestSearchStopsAtShortestCycle(t *testing.T) {
	g := graph("ab ax bc ca xy yz za")
	if f, _ := g.shortest(t, "a"); string(f.Cycle) != "abc" || string(g.expanded) != "abx" {
		t.Errorf("found cycle %s by expanding %s, want abc and abx", f.Cycle, g.expanded)
	}
}

func TestReaches(t *testing.T) {
	g := graph("ab bc cb")
	search := Search[byte]{Graph: g}
	if !search.Reaches([]byte("a"), []byte("b")) || !search.Reaches([]byte("a"), []byte("xc")) || search.Reaches([]byte("bc"), []byte("xa")) {
		t.Error("want paths from a to b and c, and none back")
	}
	if g.seen != [256]bool{} {
		t.Error("nodes are still marked")
	}
}
