package view_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/input/search"
	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
)

type scanFunc func(namespace, selector string, roots []string, from string, limit int) ([]view.LockSummary, string)

// scanUpTo runs a scan until it ends or has returned limit locks.
func scanUpTo(limit int, scan scanFunc, selector string, roots ...string) (all []view.LockSummary, steps int) {
	for from := ""; steps == 0 || from != "" && len(all) < limit; steps++ {
		var locks []view.LockSummary
		locks, from = scan(lockcmd.DefaultNamespace, selector, roots, from, limit-len(all))
		all = append(all, locks...)
	}
	return all, steps
}

// HF-9.6: the names fill both parts of the index, and their characters sort on both sides of '/'.
func TestScansMatchBruteForce(t *testing.T) {
	f, rng := tabletest.NewFixture(1), rand.New(rand.NewPCG(1, 2))
	holders, parents := map[string]int{}, map[string]bool{}
	for i := range 12_000 {
		name := "a"
		for range rng.IntN(9) {
			name += []string{"-", "0", "a", "B", "é", "/a", "/a", "/-"}[rng.IntN(8)]
		}
		f.MustApply(t, f.AcquireIn(lockcmd.S, 1, fmt.Sprint(i), name), lockcmd.Granted)
		holders[name]++
		lockcmd.Ancestors(name, func(a string) { holders[a], parents[a] = holders[a]+1, true })
	}
	names := slices.Sorted(maps.Keys(holders))
	check := func(match func(string) bool, scan scanFunc, selector string, roots ...string) {
		got, _ := scanUpTo(len(names)+1, scan, selector, roots...)
		want := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !match(name) })
		if !slices.EqualFunc(got, want, func(l view.LockSummary, name string) bool {
			return l.Name == name && l.Holders == holders[name] && l.HasChildren == parents[name]
		}) {
			t.Errorf("%q in %q: the %d locks differ from the %d wanted", selector, roots, len(got), len(want))
		}
	}
	for _, parent := range []string{"", "a", "a-", "a0", "a/a", "a/a/a", "aé", "missing"} {
		check(func(name string) bool { return lockcmd.ParentOf(name) == parent }, childrenIn(f), parent, parent)
	}
	for _, roots := range [][]string{{""}, {"a", "a-", "a0", "aB/a", "missing"}} {
		for _, query := range []string{"A", "b0/a", "ééé", "missing"} {
			check(func(name string) bool {
				return strings.Contains(strings.ToLower(name), strings.ToLower(query)) &&
					slices.ContainsFunc(roots, func(root string) bool { return lockname.InSubtree(name, root) })
			}, matchesIn(f), query, roots...)
		}
	}
}

// HF-9.6
func TestScanStepsAreBounded(t *testing.T) {
	f := tabletest.NewFixtureWithLocks(10, 6*view.MaxScanWork)
	if locks, steps := scanUpTo(100, childrenIn(f), "", ""); len(locks) != 1 || steps != 1 {
		t.Errorf("listed %d top-level names in %d steps, want 1 in 1", len(locks), steps)
	}
	if _, steps := scanUpTo(100, matchesIn(f), "missing", ""); steps < 5 {
		t.Errorf("searched in %d steps, want at least 5", steps)
	}
}

// BenchmarkScanMillion reads a page of 100 from a million locks. Apply waits for at most one step.
func BenchmarkScanMillion(b *testing.B) {
	for shape, name := range map[string]func(n uint64) string{
		"flat": func(n uint64) string { return fmt.Sprintf("t/%016x", n) },
		"deep": func(n uint64) string { return fmt.Sprintf("t/%d/%d/rows/%016x", n%200, n%101, n) },
	} {
		b.Run(shape, func(b *testing.B) {
			f, rng := tabletest.NewFixture(1000), rand.New(rand.NewPCG(1, 2))
			for i := range 1_000_000 {
				f.MustApply(b, &lockcmd.Acquire{Caller: lockcmd.Caller{Session: lockcmd.SessionID(1 + i%1000)}, Claims: []lockcmd.Claim{{Name: name(rng.Uint64()), Mode: lockcmd.X}}}, lockcmd.Granted)
			}
			runtime.GC()
			b.Run("top level", benchmarkScan(childrenIn(f), "", "", 1))
			b.Run("children", benchmarkScan(childrenIn(f), "t", "t", 100))
			b.Run("common string", benchmarkScan(matchesIn(f), "ab", "", 100))
			b.Run("missing string", benchmarkScan(matchesIn(f), "missing", "", 0))
		})
	}
}

func benchmarkScan(scan scanFunc, selector, root string, want int) func(*testing.B) {
	return func(b *testing.B) {
		start, total := tabletest.CpuTime(), 0
		for b.Loop() {
			locks, steps := scanUpTo(100, scan, selector, root)
			total += steps
			if len(locks) != want {
				b.Fatalf("got %d locks, want %d", len(locks), want)
			}
		}
		ms := float64(tabletest.CpuTime()-start) / float64(time.Millisecond)
		b.ReportMetric(ms/float64(b.N), "cpu-ms/page")
		b.ReportMetric(ms/float64(total), "cpu-ms/step")
	}
}

func childrenIn(f *tabletest.Fixture) scanFunc {
	return func(namespace, parent string, roots []string, from string, limit int) ([]view.LockSummary, string) {
		return view.ScanChildren(f.Table, namespace, parent, roots, from, limit)
	}
}

func matchesIn(f *tabletest.Fixture) scanFunc {
	return func(namespace, query string, roots []string, from string, limit int) ([]view.LockSummary, string) {
		return view.ScanMatches(f.Table, namespace, search.Matcher(query), roots, from, limit)
	}
}
