package locktable

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// HF-9.1: pages of locks are in name order and whole, while more locks come and go than stand apart
// as the newest.
func TestPagesAreInOrderWhileLocksComeAndGo(t *testing.T) {
	table, random := New(), rand.New(rand.NewPCG(1, 2))
	index := uint64(0)
	apply := func(commands ...Command) []Result {
		index++
		return table.Apply(Batch{Index: index, Version: 1, Commands: commands}).Results
	}
	apply(&OpenSession{Namespace: DefaultNamespace, TTL: day})
	held := map[string]GrantID{}
	for range 6 {
		for range freshLocks {
			name := fmt.Sprintf("%c/%d", 'a'+random.IntN(3), random.IntN(1_000_000))
			if held[name] == 0 {
				held[name] = apply(&Acquire{Caller: Caller{Session: 1}, Claims: []Claim{{name, S}}})[0].Grant.ID
			}
		}
		for name, grant := range held {
			if random.IntN(2) == 0 {
				apply(&Release{Caller: Caller{Session: 1}, Grant: grant})
				delete(held, name)
			}
		}
		table.mustList(t, held)
	}
}

// HF-9.1 Shelves are split while locks come and dissolved while they go, at either end or anywhere, and after a restore too.
func TestShelvesAreSplitAndDissolved(t *testing.T) {
	const locks = freshLocks + 8*shelfMost
	random := rand.New(rand.NewPCG(3, 4))
	var rising []string
	for i := range locks { // some are the beginning of others, and some end where eight bytes do
		rising = append(rising, fmt.Sprintf("rows/%s%d", strings.Repeat("é", i%7), i))
	}
	slices.Sort(rising)
	falling, mixed := slices.Clone(rising), slices.Clone(rising)
	slices.Reverse(falling)
	random.Shuffle(locks, func(i, j int) { mixed[i], mixed[j] = mixed[j], mixed[i] })

	w, held := opened(1), map[string]GrantID{}
	orders := [][]string{rising, falling, mixed}
	for round := range 6 {
		for _, name := range orders[round%3] {
			held[name] = w.do(t, w.wants(1, "", name), Granted).Grant.ID
		}
		if round%2 == 1 {
			w.Table = w.restored(t)
		}
		for some := range slices.Chunk(orders[round/2], locks*3/10) {
			w.mustList(t, held)
			for _, name := range some {
				w.do(t, &Release{Caller: w.caller(1, 0), Grant: held[name]}, Done)
				delete(held, name)
			}
		}
		if s := &w.spaces[DefaultNamespace].sorted; len(s.ranges) != 1 || len(s.shelves) != 1+len(s.unused) {
			t.Fatalf("round %d: without locks there are %d ranges, and %d of %d shelves are unused", round, len(s.ranges), len(s.unused), len(s.shelves))
		}
	}
}

// HF-1.2 The locks of a snapshot are sorted together, and each namespace gets its own.
func TestRestoredLocksAreListedInTheirNamespaces(t *testing.T) {
	w := opened(1)
	w.do(t, &OpenSession{Namespace: "other", TTL: day}, Done)
	held := map[string]GrantID{}
	for i := range 2 * shelfMost {
		held[fmt.Sprint("rows/", i)] = w.do(t, w.wants(1, "", fmt.Sprint("rows/", i)), Granted).Grant.ID
		w.do(t, &Acquire{Caller: Caller{Session: 2}, Claims: []Claim{{fmt.Sprint("rows/", 2*i), X}}}, Granted)
	}
	w.restored(t).mustList(t, held)
}

// Nodes let no such name through, but a damaged snapshot may have one: its sort ended in a panic.
func TestNamesWithZerosAreSorted(t *testing.T) {
	w, held := opened(1), map[string]GrantID{}
	for _, name := range []string{"a\x00", "a" + strings.Repeat("\x00", 20), "a"} {
		held[name] = w.do(t, w.wants(1, "", name), Granted).Grant.ID
	}
	w.restored(t).mustList(t, held)
}

// mustList demands a table that is sound, and lists these locks and their parents.
func (t *Table) mustList(tb testing.TB, held map[string]GrantID) {
	tb.Helper()
	if err := t.CheckInvariants(); err != nil {
		tb.Fatal(err)
	}
	for _, prefix := range []string{"", "b", "c/1"} {
		if listed, want := t.names(prefix), namesOf(held, prefix); !slices.Equal(listed, want) {
			tb.Fatalf("%d locks are listed below %q, there are %d", len(listed), prefix, len(want))
		}
	}
}

// names lists page by page.
func (t *Table) names(prefix string) (names []string) {
	after := ""
	for more := true; more; {
		var page []LockView
		page, more = t.Locks(DefaultNamespace, prefix, after, 1000)
		for _, l := range page {
			names = append(names, l.Name)
			after = l.Name
		}
	}
	return names
}

// namesOf gives the names that grants with these names stand on.
func namesOf(held map[string]GrantID, prefix string) (names []string) {
	for name := range held {
		parent, _, _ := strings.Cut(name, "/")
		names = append(names, name, parent)
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return !isBelow(name, prefix) })
}
