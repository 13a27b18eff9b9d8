package state_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/invariant"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
)

// HF-9.1: listings are complete and sorted while locks overflow from the recent array into buckets.
func TestListingStaysSortedUnderChurn(t *testing.T) {
	table, rng := locktable.New(), rand.New(rand.NewPCG(1, 2))
	index := uint64(0)
	apply := func(commands ...lockcmd.Command) []lockcmd.Result {
		index++
		return table.Apply(lockcmd.Batch{Index: index, Version: 1, Commands: commands}).Results
	}
	apply(&lockcmd.OpenSession{Namespace: lockcmd.DefaultNamespace, TTL: tabletest.Day})
	held := map[string]lockcmd.GrantID{}
	for range 6 {
		for range state.MaxRecentLocks {
			name := fmt.Sprintf("%c/%d", 'a'+rng.IntN(3), rng.IntN(1_000_000))
			if held[name] == 0 {
				held[name] = apply(&lockcmd.Acquire{Caller: lockcmd.Caller{Session: 1}, Claims: []lockcmd.Claim{{Name: name, Mode: lockcmd.S}}})[0].Grant.ID
			}
		}
		for name, grant := range held {
			if rng.IntN(2) == 0 {
				apply(&lockcmd.Release{Caller: lockcmd.Caller{Session: 1}, Grant: grant})
				delete(held, name)
			}
		}
		mustList(table, t, held)
	}
}

// HF-9.1: buckets split and merge correctly for ascending, descending and random order, and after a
// restore.
func TestBucketsSplitAndMerge(t *testing.T) {
	const locks = state.MaxRecentLocks + 8*state.MaxBucketSize
	rng := rand.New(rand.NewPCG(3, 4))
	var ascending []string
	for i := range locks { // include shared prefixes and lengths at eight-byte boundaries
		ascending = append(ascending, fmt.Sprintf("rows/%s%d", strings.Repeat("é", i%7), i))
	}
	slices.Sort(ascending)
	descending, mixed := slices.Clone(ascending), slices.Clone(ascending)
	slices.Reverse(descending)
	rng.Shuffle(locks, func(i, j int) { mixed[i], mixed[j] = mixed[j], mixed[i] })

	f, held := tabletest.NewFixture(1), map[string]lockcmd.GrantID{}
	orders := [][]string{ascending, descending, mixed}
	for round := range 6 {
		for _, name := range orders[round%3] {
			held[name] = f.MustApply(t, f.AcquireX(1, "", name), lockcmd.Granted).Grant.ID
		}
		if round%2 == 1 {
			f.Table = f.Restored(t)
		}
		for names := range slices.Chunk(orders[round/2], locks*3/10) {
			mustList(f.Table, t, held)
			for _, name := range names {
				f.MustApply(t, &lockcmd.Release{Caller: f.Caller(1, 0), Grant: held[name]}, lockcmd.Done)
				delete(held, name)
			}
		}
		if s := &f.State().Namespaces[lockcmd.DefaultNamespace].Names; len(s.Ranges) != 1 || len(s.Buckets) != 1+len(s.FreeBuckets) {
			t.Fatalf("round %d: empty index has %d ranges, and %d of %d buckets are free",
				round, len(s.Ranges), len(s.FreeBuckets), len(s.Buckets))
		}
	}
}

// HF-1.2: a restore builds a separate name index for each namespace.
func TestRestoredLocksAreListedInTheirNamespaces(t *testing.T) {
	f := tabletest.NewFixture(1)
	f.MustApply(t, &lockcmd.OpenSession{Namespace: "other", TTL: tabletest.Day}, lockcmd.Done)
	held := map[string]lockcmd.GrantID{}
	for i := range 2 * state.MaxBucketSize {
		held[fmt.Sprint("rows/", i)] = f.MustApply(t, f.AcquireX(1, "", fmt.Sprint("rows/", i)), lockcmd.Granted).Grant.ID
		f.MustApply(t, &lockcmd.Acquire{Caller: lockcmd.Caller{Session: 2}, Claims: []lockcmd.Claim{{Name: fmt.Sprint("rows/", 2*i), Mode: lockcmd.X}}}, lockcmd.Granted)
	}
	mustList(f.Restored(t), t, held)
}

// Validation rejects these names, but a corrupt snapshot that contains one must not cause a panic.
func TestNamesWithNULBytesAreSorted(t *testing.T) {
	f, held := tabletest.NewFixture(1), map[string]lockcmd.GrantID{}
	for _, name := range []string{"a\x00", "a" + strings.Repeat("\x00", 20), "a"} {
		held[name] = f.MustApply(t, f.AcquireX(1, "", name), lockcmd.Granted).Grant.ID
	}
	mustList(f.Restored(t), t, held)
}

// mustList checks the invariants and that listings contain exactly the held names and their
// parents.
func mustList(t locktable.Table, tb testing.TB, held map[string]lockcmd.GrantID) {
	tb.Helper()
	if err := invariant.Check(t); err != nil {
		tb.Fatal(err)
	}
	for _, prefix := range []string{"", "b", "c/1"} {
		if listed, want := listNames(t, prefix), expectedNames(held, prefix); !slices.Equal(listed, want) {
			tb.Fatalf("listing returned %d locks under %q, want %d in sorted order", len(listed), prefix, len(want))
		}
	}
}

// listNames returns the lock names from all pages.
func listNames(t locktable.Table, prefix string) (names []string) {
	after := ""
	for more := true; more; {
		var page []view.LockView
		page, more = view.LocksIn(t, lockcmd.DefaultNamespace, []string{prefix}, after, 1000)
		for _, l := range page {
			names = append(names, l.Name)
			after = l.Name
		}
	}
	return names
}

// expectedNames returns the sorted held names and their parents in the subtree of prefix.
func expectedNames(held map[string]lockcmd.GrantID, prefix string) (names []string) {
	for name := range held {
		parent, _, _ := strings.Cut(name, "/")
		names = append(names, name, parent)
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return !lockname.InSubtree(name, prefix) })
}
