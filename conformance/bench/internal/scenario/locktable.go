package scenario

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/gobench"
)

// Metrics derived from the lock table's Go benchmarks.
const (
	metricClaim    = "Memory per held claim"
	metricHeld     = "Apply time, 1M relative to 1K held locks"
	metricTurnover = "Apply time, 1M relative to 1K held locks, with random churn"
	metricWaiters  = "Apply time, 10K relative to 1 waiter on other locks"
	metricDepth    = "Apply time, depth 8 relative to depth 1"
	metricStorm    = "Deadlock search overhead, 1,000 owners in cycles, P99"
	metricHotQueue = "Apply time, 10K waiters on one lock, P99"
	metricHotAdded = "Deadlock search overhead, 10K waiters on one lock, P99"
	metricApply    = "Apply time per operation"
	metricAllocs   = "Allocation per operation"

	// tableBaseline describes locktable's BenchmarkBaseline. It accesses the index entries of a name
	// and its parent, the grant, the session and the deduplication entry, but has no lock logic.
	tableBaseline = "memory accesses only"
)

func tableCommand(bench string) string {
	return "go -C server test ./internal/locktable -run '^$' -bench '" + bench + "' -benchmem"
}

// tableBenchmarks measures the lock table in isolation, without Raft or RPC.
func tableBenchmarks() Scenario {
	return Scenario{Name: "table", Description: "lock table microbenchmarks", Quick: true,
		Metrics: []Metric{
			{Name: metricClaim, Unit: "B", Command: tableCommand("Memory")},
			{Name: metricHeld, Unit: "x", Command: tableCommand("Growth/held")},
			{Name: metricTurnover, Unit: "x", Command: tableCommand("Growth/turnover")},
			{Name: metricWaiters, Unit: "x", Command: tableCommand("Growth/waiters")},
			{Name: metricDepth, Unit: "x", Command: tableCommand("Growth/depth")},
			{Name: metricStorm, Unit: "us", Command: tableCommand("ApplyStorm")},
			{Name: metricHotQueue, Unit: "us", Command: tableCommand("ApplyHandOff")},
			{Name: metricHotAdded, Unit: "us", Command: tableCommand("ApplyHandOff")},
			{Name: metricApply, Unit: "ns", Command: tableCommand("Growth/held")},
			{Name: metricAllocs, Unit: "B", Command: tableCommand("Growth/held")},
		},
		run: func(ctx context.Context, s *runner) error {
			t := tableRun{runner: s, binary: s.dir + "/locktable.test"}
			benchCtx, cancel := context.WithTimeoutCause(ctx, 6*time.Minute, errors.New("lock table benchmarks timed out"))
			defer cancel()
			if err := gobench.Build(benchCtx, s.Root+"/server", "./internal/locktable", t.binary); err != nil {
				return err
			}
			if s.Quick {
				return t.recordError(t.apply(benchCtx), metricHeld, metricApply, metricAllocs)
			}
			// Run every benchmark even if an earlier one fails.
			return errors.Join(t.recordError(t.apply(benchCtx), metricHeld, metricApply, metricAllocs),
				t.recordError(t.memory(benchCtx), metricClaim),
				t.recordError(t.ratio(benchCtx, metricTurnover, "turnover"), metricTurnover),
				t.recordError(t.ratio(benchCtx, metricWaiters, "waiters"), metricWaiters),
				t.recordError(t.ratio(benchCtx, metricDepth, "depth"), metricDepth),
				t.recordError(t.storm(benchCtx), metricStorm), t.recordError(t.hotQueue(benchCtx), metricHotQueue, metricHotAdded))
		}}
}

// cpuTime is the unit for CPU time per operation, which is less noisy than wall-clock time.
const cpuTime = "cpu-ns/op"

// tableRun runs benchmarks from a compiled locktable test binary.
type tableRun struct {
	*runner
	binary string
}

const benchRounds = 3

// bench runs a benchmark with a fixed iteration count. Otherwise the testing package would try
// several counts and refill the table with a million locks for each.
func (t tableRun) bench(ctx context.Context, pattern string, operations int) (gobench.Results, error) {
	rounds := benchRounds
	if t.Quick || t.Scale < 1 || operations == 1 { // The memory benchmark needs only one round.
		rounds, operations = 1, max(1, operations/2)
	}
	return gobench.Run(ctx, t.Root+"/server/internal/locktable", t.binary, pattern, operations, rounds)
}

// apply derives three metrics from one benchmark run, because filling the table takes longer than
// measuring it.
func (t tableRun) apply(ctx context.Context) error {
	base, err := t.bench(ctx, "Baseline/held=(1000|1000000)", 500_000)
	if err != nil {
		return err
	}
	smallBase, err1 := base.Get("Baseline/held=1000", cpuTime)
	largeBase, err2 := base.Get("Baseline/held=1000000", cpuTime)
	g, err3 := t.growth(ctx, "held")
	if err := errors.Join(err1, err2, err3); err != nil {
		return err
	}
	// The baseline ratio assumes that a large table slows Apply only through slower memory accesses.
	t.setBaseline(metricHeld, (g.small+largeBase-smallBase)/g.small, "%s: %.0f ns vs. %.0f ns", tableBaseline, largeBase, smallBase)
	t.setBaseline(metricApply, largeBase, tableBaseline)
	t.record(metricHeld, g.ratio, "%s", g)
	t.record(metricApply, g.large, "1M locks held; %.0f ns with 1K", g.small)
	t.record(metricAllocs, g.largeBytes, "1M locks held; %.1f B with 1K", g.smallBytes)
	return nil
}

// memory measures the most expensive case: each lock has its own owner and deduplication entry.
func (t tableRun) memory(ctx context.Context) error {
	const shape = "Memory/dedup+owners"
	r, err := t.bench(ctx, regexp.QuoteMeta(shape), 1)
	if err != nil {
		return err
	}
	claim, err1 := r.Get(shape, "B/claim")
	lock, err2 := r.Get(shape, "B/lock")
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	t.record(metricClaim, claim, "counting implied claims; %.0f B per lock with its name, owner and deduplication entry", lock)
	return nil
}

// growthRounds is the number of times BenchmarkGrowth alternates between its two tables.
const growthRounds = 40

// growth compares the cost of a command in a small and a large table.
type growth struct {
	small, large           float64 // CPU time in nanoseconds
	ratio                  float64
	smallBytes, largeBytes float64 // allocated per command
	rounds                 int
}

func (g growth) String() string {
	return fmt.Sprintf("%.0f ns vs. %.0f ns, %d rounds", g.large, g.small, g.rounds)
}

func (t tableRun) growth(ctx context.Context, dimension string) (growth, error) {
	name, rounds := "Growth/"+dimension, growthRounds
	if t.Quick || t.Scale < 1 {
		rounds /= 4
	}
	r, err := gobench.Run(ctx, t.Root+"/server/internal/locktable", t.binary, name, rounds, 1)
	if err != nil {
		return growth{}, err
	}
	small, err1 := r.Get(name, "less-ns")
	large, err2 := r.Get(name, "more-ns")
	ratio, err3 := r.Get(name, "more/less")
	smallBytes, err4 := r.Get(name, "less-B")
	largeBytes, err5 := r.Get(name, "more-B")
	return growth{small: small, large: large, ratio: ratio, smallBytes: smallBytes, largeBytes: largeBytes, rounds: rounds},
		errors.Join(err1, err2, err3, err4, err5)
}

func (t tableRun) ratio(ctx context.Context, name, dimension string) error {
	g, err := t.growth(ctx, dimension)
	if err != nil {
		return err
	}
	t.record(name, g.ratio, "%s", g)
	return nil
}

const stormApplies = 100_000

func (t tableRun) storm(ctx context.Context) error {
	r, err := t.bench(ctx, "ApplyStorm", stormApplies)
	if err != nil {
		return err
	}
	storm, err1 := r.Get("ApplyStorm/search=true", "p99-us")
	noSearch, err2 := r.Get("ApplyStorm/search=false", "p99-us")
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	t.record(metricStorm, max(0, storm-noSearch), "%.1f us with the search, %.1f us without", storm, noSearch)
	return nil
}

func (t tableRun) hotQueue(ctx context.Context) error {
	r, err := t.bench(ctx, "ApplyHandOff/.*=10000", stormApplies)
	if err != nil {
		return err
	}
	noSearch, err1 := r.Get("ApplyHandOff/waiters=10000", "p99-us")
	search, err2 := r.Get("ApplyHandOff/waited-for=10000", "p99-us")
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	t.record(metricHotQueue, noSearch, "one release and one acquire, without a deadlock search")
	t.record(metricHotAdded, max(0, search-noSearch), "%.1f us with the search", search)
	return nil
}
