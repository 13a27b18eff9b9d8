package locktable_test

import (
	"bytes"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/invariant"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

var (
	updateSteps  = flag.Bool("update-steps", false, "rewrite testdata/steps.golden")
	searchSeed   = flag.Uint64("search-seed", 1, "seed of the search for expensive inputs")
	searchRounds = flag.Int("search-rounds", 12, "mutations that the search tries for each known workload")
	searchScale  = flag.Int("search-scale", 64, "divisor of the default limits in the search")
	searchCPU    = flag.Bool("search-cpu", false, "make the search maximize CPU time, which reveals work that is not counted")
)

// maxSteps is the bound of HF-12.1 for any tuning.
func maxSteps(tuning lockcmd.Tuning) int { return 12*tuning.Steps + 16*tuning.QueueSize + 200_000 }

// HF-12.1: the known expensive inputs stay within the bound at the default limits.
func TestExpensiveWorkloadsAreBounded(t *testing.T) {
	for name, w := range expensiveWorkloads(simpleWaiters(lockcmd.DefaultTuning)) {
		t.Run(name, func(t *testing.T) {
			r := newRunner(lockcmd.DefaultTuning)
			r.maxTotal = 15_000_000
			r.run(w)
			if r.worst > maxSteps(lockcmd.DefaultTuning) || r.worst < lockcmd.DefaultTuning.Steps/2 {
				t.Errorf("the worst batch took %d steps, want %d to %d", r.worst, lockcmd.DefaultTuning.Steps/2, maxSteps(lockcmd.DefaultTuning))
			}
		})
	}
}

// HF-12.1: hill climbing from each known workload finds no batch above the bound.
func TestSearchForExpensiveInputs(t *testing.T) {
	tuning, rng := scaled(*searchScale), rand.New(rand.NewPCG(*searchSeed, 0))
	n := simpleWaiters(tuning)
	cost := func(w workload) int {
		r := newRunner(tuning)
		r.maxTotal = 100 * tuning.Steps
		cpu := measureCPU(r)
		r.run(w)
		if r.worst > maxSteps(tuning) {
			t.Fatalf("a batch took %d steps, want at most %d:\n%#v", r.worst, maxSteps(tuning), w)
		}
		if *searchCPU {
			return int(cpu.Microseconds())
		}
		return r.worst
	}
	known := expensiveWorkloads(n)
	for _, name := range slices.Sorted(maps.Keys(known)) {
		best, highest := known[name], cost(known[name])
		for range *searchRounds {
			w := best.mutated(rng, n)
			if c := cost(w); c >= highest {
				best, highest = w, c
			}
		}
		t.Logf("from %q: %d\n%#v", name, highest, best)
	}
}

// measureCPU makes a runner record the CPU time of its most expensive batch.
func measureCPU(r *runner) (worst *time.Duration) {
	worst = new(time.Duration)
	r.apply = func(b lockcmd.Batch) lockcmd.Effects {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		start := tabletest.ThreadTime()
		effects := r.Apply(b)
		*worst = max(*worst, tabletest.ThreadTime()-start)
		return effects
	}
	return worst
}

// BenchmarkExpensiveWorkloads reports the most expensive batch of each workload at the default limits.
func BenchmarkExpensiveWorkloads(b *testing.B) {
	known := expensiveWorkloads(simpleWaiters(lockcmd.DefaultTuning))
	for _, name := range slices.Sorted(maps.Keys(known)) {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				r := newRunner(lockcmd.DefaultTuning)
				r.maxTotal = 30_000_000
				cpu := measureCPU(r)
				r.run(known[name])
				b.ReportMetric(cpu.Seconds()*1000, "worst-cpu-ms")
				b.ReportMetric(float64(r.worst), "worst-steps")
				b.ReportMetric(float64(r.index), "batches")
			}
		})
	}
}

// HF-12.1: with allowances so small that every kind of work is interrupted, a replica that is restored from a
// snapshot counts the same steps and reaches the same state, and all deferred work is completed.
func TestInterruptedWorkIsReproducible(t *testing.T) {
	rng := rand.New(rand.NewPCG(*searchSeed, 1))
	const n = 24
	known := expensiveWorkloads(n)
	for _, name := range slices.Sorted(maps.Keys(known)) {
		for round := range *searchRounds {
			tuning, w := lockcmd.DefaultTuning, slices.Clone(known[name])
			tuning.Steps, tuning.PassLimit, tuning.BatchWork = oneOf(rng, 200, 1000, 5000, 20_000), oneOf(rng, 1, 2, 64), oneOf(rng, 3, 1024)
			for range round % 12 {
				w = w.mutated(rng, n)
			}
			for i, b := range w {
				w[i].Count, w[i].Claims, w[i].Depth = min(b.Count, n), min(b.Claims, 9), min(b.Depth, 1)
			}
			r := newRunner(tuning)
			r.apply = applyWithTwin(t, r.Table, w)
			r.run(append(w, burst{Op: opClose, Sessions: workloadSessions}))
			r.run(workload{{Op: opAdvance, Wait: 10_000}})
			if locktable.StateOf(r.Table).GrantCount+locktable.StateOf(r.Table).WaiterCount+len(locktable.StateOf(r.Table).Tombstones) > 0 {
				t.Fatalf("state remains after all sessions have ended:\n%#v", w)
			}
		}
	}
}

// HF-12.1: a batch that could reuse a cache of the previous one counts the same steps after a restore.
func TestStepsDoNotDependOnCaches(t *testing.T) {
	// In each workload, the last two bursts need the same cache.
	urgent := burst{Count: 1, Owner: "p", Wait: tabletest.Day, Priority: 1}
	competitor := burst{Count: 1, Owner: "r", Root: "y", Declared: "x", Wait: tabletest.Day}
	for name, w := range map[string]workload{
		"rank hints": {{Count: 4, Owner: "w", PerOwner: 1, Wait: tabletest.Day}, urgent, urgent},
		"summary":    {{Count: 1, Owner: "j", Root: "x", Declared: "y"}, competitor, competitor},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRunner(lockcmd.DefaultTuning)
			r.apply = applyWithTwin(t, r.Table, w)
			r.run(w)
		})
	}
}

// applyWithTwin returns a function that applies a batch to a table and to a follower that was just restored
// from its snapshot, and compares them.
func applyWithTwin(t *testing.T, table locktable.Table, w workload) func(lockcmd.Batch) lockcmd.Effects {
	return func(b lockcmd.Batch) lockcmd.Effects {
		twin, err := locktable.RestoreWithTuning(locktable.StateOf(table).Tuning, bytes.NewReader(tabletest.SnapshotBytes(table)))
		if err != nil {
			t.Fatal(err)
		}
		want := table.Apply(b)
		if err := invariant.Check(table); err != nil {
			t.Fatalf("batch %d: %v\n%+v\n%#v", b.Index, err, locktable.StateOf(table).Tuning, w)
		}
		b.SkipBlockers = true
		if got := twin.Apply(b); got.Steps != want.Steps || twin.Hash() != table.Hash() {
			t.Fatalf("batch %d took %d steps after a restore, want %d and the same hash\n%+v\n%#v", b.Index, got.Steps, want.Steps, locktable.StateOf(table).Tuning, w)
		}
		return want
	}
}

// TestStepCounts pins the step counts. They decide where a batch stops, so replicas that count differently
// diverge. After a release, a change that fails this test needs a new semantics version (HF-10.7).
func TestStepCounts(t *testing.T) {
	tuning := scaled(64)
	known := expensiveWorkloads(simpleWaiters(tuning))
	var got []byte
	for _, name := range slices.Sorted(maps.Keys(known)) {
		r := newRunner(tuning)
		r.maxTotal = 200 * tuning.Steps
		r.run(known[name])
		got = fmt.Appendf(got, "%s: %d steps in %d batches\n", name, r.total, r.index)
	}
	const path = "testdata/steps.golden"
	if *updateSteps {
		if err := os.WriteFile(path, got, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
		t.Errorf("got the counts\n%s\nwant\n%s%v", got, want, err)
	}
}
