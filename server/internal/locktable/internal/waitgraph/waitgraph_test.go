package waitgraph

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// written is a graph whose nodes are letters, and whose edges are written out.
type written struct {
	next  map[byte][]byte
	aims  []byte
	seen  [256]bool
	asked []byte // for their edges
}

// graph makes one of edges such as "ab bc".
func graph(edges string) *written {
	g := &written{next: map[byte][]byte{}}
	for edge := range strings.FieldsSeq(edges) {
		g.next[edge[0]] = append(g.next[edge[0]], edge[1])
	}
	return g
}

func (g *written) Aim(at []byte) { g.aims = at }

func (g *written) Hits(n byte) bool {
	return slices.ContainsFunc(g.next[n], func(m byte) bool { return slices.Contains(g.aims, m) })
}

func (g *written) Next(n byte, visit func(byte)) {
	g.asked = append(g.asked, n)
	for _, m := range g.next[n] {
		visit(m)
	}
}

func (g *written) Forget()               { g.aims = nil }
func (g *written) Seen(n byte) *bool     { return &g.seen[n] }
func (g *written) Compare(a, b byte) int { return int(a) - int(b) }

func (g *written) shortest(t *testing.T, through string) (f Fan[byte], needed string) {
	t.Helper()
	f, left := (&Search[byte]{Graph: g}).Shortest([]byte(through))
	if g.seen != [256]bool{} {
		t.Errorf("nodes of %q are still marked", g.next)
	}
	return f, string(left)
}

// cycles gives all, the shortest first and then the least, each written from its least node.
func (g *written) cycles() (all []string) {
	var walk func(way string)
	walk = func(way string) {
		for _, m := range g.next[way[len(way)-1]] {
			if m == way[0] {
				all = append(all, way)
			} else if m > way[0] && strings.IndexByte(way, m) < 0 {
				walk(way + string(m))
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

// cyclesOf writes out those that a fan tells of.
func cyclesOf(f Fan[byte]) (all []string) {
	for _, spoke := range f.Spokes {
		cycle := slices.Clone(f.Cycle)
		cycle[f.At] = spoke
		least := slices.Index(cycle, slices.Min(cycle))
		all = append(all, string(cycle[least:])+string(cycle[:least]))
	}
	return all
}

// HF-8.2: the shortest cycle is taken; each is written from its least owner, and the least
// sequence wins.
func TestShortest(t *testing.T) {
	for name, test := range map[string]struct{ edges, through, want, spokes string }{
		"no cycle":                  {"ab bc", "abc", "", ""},
		"two":                       {"ab ba", "ba", "ab", ""},
		"written from the least":    {"bc ca ab", "c", "abc", ""},
		"shorter wins over less":    {"ab bc ca cd dc", "ad", "cd", ""},
		"least sequence":            {"ac ab ba ca", "a", "ab", "bc"},
		"least at the second place": {"ad ab bd bc dc ca", "c", "abc", "bd"},
		"a spoke is the least":      {"ma mz an zn nm", "m", "anm", "az"},
		"only ways to the least":    {"zb zc bd ca dz az", "z", "azc", ""},
		"beside one as short":       {"ab ac bd cd da ef fg ge", "ea", "abd", ""},
	} {
		f, _ := graph(test.edges).shortest(t, test.through)
		if string(f.Cycle) != test.want || string(f.Spokes) != test.spokes {
			t.Errorf("%s: got %s with the spokes %q, want %s and %q", name, f.Cycle, f.Spokes, test.want, test.spokes)
		}
	}
}

// HF-8.2: every cycle goes through a node that was touched, so it is enough to look from there.
func TestShortestAgainstAllCycles(t *testing.T) {
	seed := rand.Uint64()
	chance := rand.New(rand.NewPCG(seed, 0))
	const nodes = "abcdefghij"
	found, fans := 0, 0
	for range 20_000 {
		order, touched, g := chance.Perm(len(nodes)), "", graph("")
		for _, i := range chance.Perm(len(nodes))[:1+chance.IntN(3)] {
			touched += nodes[i : i+1]
		}
		for i := range nodes {
			for j := range nodes {
				back := strings.Contains(touched, nodes[j:j+1]) && order[i] > order[j]+3
				if (order[i] < order[j] && order[j] <= order[i]+3 || back) && chance.IntN(2) == 0 {
					g.next[nodes[i]] = append(g.next[nodes[i]], nodes[j])
				}
			}
		}
		all := g.cycles()
		f, needed := g.shortest(t, touched)
		if slices.ContainsFunc(all, func(cycle string) bool { return !strings.ContainsAny(cycle, needed) }) {
			t.Fatalf("seed %d: not all of %v go through %q", seed, all, needed)
		}
		shortest := slices.DeleteFunc(all, func(cycle string) bool { return len(cycle) > len(all[0]) })
		if string(f.Cycle) != append(shortest, "")[0] || f.Spokes != nil && !slices.Equal(cyclesOf(f), shortest) {
			t.Fatalf("seed %d: %q through %s: got %s and %v, want %v", seed, g.next, touched, f.Cycle, cyclesOf(f), shortest)
		}
		found, fans = found+min(len(f.Cycle), 1), fans+min(len(f.Spokes), 1)
	}
	if found < 1000 || fans < 100 {
		t.Errorf("only %d graphs had a cycle, and %d a fan", found, fans)
	}
}

// HF-8.6: who is further away than the shortest cycle is long is not looked at.
func TestASearchEndsWithTheShortestCycle(t *testing.T) {
	g := graph("ab ax bc ca xy yz za")
	if f, _ := g.shortest(t, "a"); string(f.Cycle) != "abc" || string(g.asked) != "abx" {
		t.Errorf("%s was found by the edges of %s", f.Cycle, g.asked)
	}
}

func TestReaches(t *testing.T) {
	g := graph("ab bc cb")
	search := Search[byte]{Graph: g}
	if !search.Reaches([]byte("a"), []byte("b")) || !search.Reaches([]byte("a"), []byte("xc")) || search.Reaches([]byte("bc"), []byte("xa")) {
		t.Error("a reaches b and c, and not the other way round")
	}
	if g.seen != [256]bool{} {
		t.Error("nodes are still marked")
	}
}
