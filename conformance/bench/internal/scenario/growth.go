package scenario

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/generator"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/gobench"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

const deepest = 8

func depthLoad(depth int) []string {
	return []string{"uncontended", "--depth", strconv.Itoa(depth), "--clients", "50", "--outstanding", "128"}
}

// depthLevels is what row 10 says of hierarchical names, for the whole service.
func depthLevels() Scenario {
	const what = "cost of an operation at depth 8 / at depth 1"
	const rounds, round = 12, time.Second // many short ones: the speed of a shared machine changes within seconds
	return Scenario{Name: "depth", About: "names of one to eight levels, through the whole service",
		Targets: []Target{{Row: 10, What: what, Text: "<= 8: no worse than linear", Unit: "x", Most: deepest,
			Command: generator.Command(append(depthLoad(deepest), "--duration", round.String())...)}},
		run: func(ctx context.Context, s *stage) error {
			_, g, stop, err := s.cluster(ctx)
			if err != nil {
				return err
			}
			defer stop()
			at := func(depth int) func() (float64, error) {
				return func() (float64, error) {
					r, err := s.load(ctx, g, s.time(500*time.Millisecond), s.time(round), depthLoad(depth)...)
					if err != nil {
						return 0, err
					}
					return r.OperationsPerSecond, nil
				}
			}
			c, err := results.InTurns(rounds, at(1), at(deepest))
			if err != nil {
				return err
			}
			s.ratio(what, c, "%s ops/s / %s ops/s", results.Number(c.Ours), results.Number(c.Theirs))
			r, err := s.load(ctx, g, s.time(2*time.Second), max(deepest*time.Second, s.time(16*time.Second)),
				"depth", "--clients", "50", "--outstanding", "128")
			if err != nil {
				return err
			}
			line := results.Line{Name: "Holdfast"}
			for _, l := range r.Levels {
				line.Labels, line.Y = append(line.Labels, fmt.Sprintf("depth %d", l.Depth)), append(line.Y, l.OperationsPerSecond)
			}
			s.Run.Draw(results.Plot{Name: "depth", Title: "Depth of names: operations per second",
				Y: "ops/s", Bars: true, Lines: []results.Line{line}})
			return nil
		}}
}

// What the benchmarks of the lock table are asked for.
const (
	whatClaim    = "memory of a held claim in the table"
	whatHeld     = "Apply with 1 M held / 1 K held"
	whatTurnover = "Apply with 1 M held / 1 K held, where these come and go by chance"
	whatBeside   = "Apply with 10 K waiters on other names / 1"
	whatDepth    = "Apply at depth 8 / depth 1"
	whatStorm    = "deadlock storm: added to an Apply, P99"
	whatHotQueue = "10 K waiters on one name: an Apply, P99"
	whatHotAdded = "10 K waiters on one name: added to an Apply, P99"
	whatApply    = "Apply of an acquire or release"
	whatAllocs   = "memory allocated by it"

	applyAbout  = 1500 // ns: what may pass for "about 1 us"
	applyAllocs = 64   // B: results that go to the caller; nothing may grow
	stormAdded  = 50   // us

	// leastTouched is what BenchmarkBaseline of the lock table does.
	leastTouched = "the name and its parent in an index, the grant, the session, and the answer kept for it"
)

func tableCommand(bench string) string {
	return "go -C server test ./internal/locktable -run '^$' -bench '" + bench + "' -benchmem"
}

// tableBenchmarks are rows 12 and 13, and what rows 9 and 10 say of the lock table alone.
func tableBenchmarks() Scenario {
	return Scenario{Name: "table", About: "the lock table alone, by its Go benchmarks", Quick: true,
		Targets: []Target{
			{Row: 9, What: whatClaim, Text: "<= 150 B", Unit: "B", Most: 150, Command: tableCommand("Memory")},
			{Row: 10, What: whatHeld, Text: "<= 1.2", Unit: "x", Most: 1.2, Command: tableCommand("Growth/held")},
			{Row: 10, What: whatTurnover, Text: "<= 1.2", Unit: "x", Most: 1.2, Command: tableCommand("Growth/turnover")},
			{Row: 10, What: whatBeside, Text: "<= 1.2", Unit: "x", Most: 1.2, Command: tableCommand("Growth/waiters")},
			{Row: 10, What: whatDepth, Text: "<= 8: no worse than linear", Unit: "x", Most: deepest, Command: tableCommand("Growth/depth")},
			{Row: 12, What: whatStorm, Text: "< 50 us", Unit: "us", Most: stormAdded, Command: tableCommand("ApplyStorm")},
			{Row: 12, What: whatHotQueue, Text: "< 50 us", Unit: "us", Most: stormAdded, Command: tableCommand("ApplyHandOff")},
			{Row: 12, What: whatHotAdded, Text: "< 50 us", Unit: "us", Most: stormAdded, Command: tableCommand("ApplyHandOff")},
			{Row: 13, What: whatApply, Text: "about 1 us", Unit: "ns", Most: applyAbout, Command: tableCommand("Growth/held")},
			{Row: 13, What: whatAllocs, Text: "none that grows", Unit: "B", Most: applyAllocs, Command: tableCommand("Growth/held")},
		},
		run: func(ctx context.Context, s *stage) error {
			t := tableRun{stage: s, binary: s.dir + "/locktable.test"}
			limited, cancel := context.WithTimeoutCause(ctx, 6*time.Minute, errors.New("the benchmarks take too long"))
			defer cancel()
			if err := gobench.Build(limited, s.Root+"/server", "./internal/locktable", t.binary); err != nil {
				return err
			}
			if s.Quick {
				return t.failed(t.apply(limited), whatHeld, whatApply, whatAllocs)
			}
			// A benchmark that is missing does not take the others with it.
			return errors.Join(t.failed(t.apply(limited), whatHeld, whatApply, whatAllocs), t.failed(t.memory(limited), whatClaim),
				t.failed(t.ratio(limited, whatTurnover, "turnover"), whatTurnover),
				t.failed(t.ratio(limited, whatBeside, "waiters"), whatBeside),
				t.failed(t.ratio(limited, whatDepth, "depth"), whatDepth),
				t.failed(t.storm(limited), whatStorm), t.failed(t.hotQueue(limited), whatHotQueue, whatHotAdded))
		}}
}

// cpuTime of an operation: other processes on the machine add less to it than to the time by the clock.
const cpuTime = "cpu-ns/op"

// tableRun runs benchmarks of the lock table.
type tableRun struct {
	*stage
	binary string
}

const benchRounds = 3

// bench runs a benchmark with so many operations: a fixed number, because otherwise Go would try
// several, and fill the table with a million locks for each.
func (t tableRun) bench(ctx context.Context, pattern string, operations int) (gobench.Results, error) {
	rounds := benchRounds
	if t.Quick || t.Scale < 1 || operations == 1 { // the memory that something takes does not vary
		rounds, operations = 1, max(1, operations/2)
	}
	return gobench.Run(ctx, t.Root+"/server/internal/locktable", t.binary, pattern, operations, rounds)
}

// apply has rows 10 and 13 from one benchmark: filling a table with a million locks takes longer than measuring it.
func (t tableRun) apply(ctx context.Context) error {
	least, err := t.bench(ctx, "Baseline/held=(1000|1000000)", 500_000)
	if err != nil {
		return err
	}
	fewLeast, err1 := least.Get("Baseline/held=1000", cpuTime)
	manyLeast, err2 := least.Get("Baseline/held=1000000", cpuTime)
	g, err3 := t.growth(ctx, "held")
	if err := errors.Join(err1, err2, err3); err != nil {
		return err
	}
	t.limit(whatHeld, (g.less+manyLeast-fewLeast)/g.less, "if it took longer only by what any table does that touches %s: %.0f ns "+
		"instead of %.0f", leastTouched, manyLeast, fewLeast)
	t.limit(whatApply, manyLeast, "touching %s, and deciding nothing", leastTouched)
	t.got(whatHeld, g.ratio, "%s", g)
	t.got(whatApply, g.more, "1 M locks held; %.0f ns with 1 K held", g.less)
	t.got(whatAllocs, g.moreBytes, "per operation, 1 M locks held; %.1f B with 1 K held", g.lessBytes)
	return nil
}

// memory takes the shape of a lock that costs the most.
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
	t.got(whatClaim, claim, "with an answer and an owner of its own; implied claims counted; %.0f B for a lock, its name included", lock)
	return nil
}

// growthTurns is how often the small and the large table of a ratio take turns.
const growthTurns = 40

// growth is what a command costs in a small table and in a large one.
type growth struct {
	less, more           float64 // ns of a processor
	ratio                float64
	lessBytes, moreBytes float64 // allocated
	turns                int
}

func (g growth) String() string {
	return fmt.Sprintf("%.0f ns / %.0f ns, in %d turns", g.more, g.less, g.turns)
}

func (t tableRun) growth(ctx context.Context, by string) (growth, error) {
	name, turns := "Growth/"+by, growthTurns
	if t.Quick || t.Scale < 1 {
		turns /= 4
	}
	r, err := gobench.Run(ctx, t.Root+"/server/internal/locktable", t.binary, name, turns, 1)
	if err != nil {
		return growth{}, err
	}
	less, err1 := r.Get(name, "less-ns")
	more, err2 := r.Get(name, "more-ns")
	ratio, err3 := r.Get(name, "more/less")
	lessBytes, err4 := r.Get(name, "less-B")
	moreBytes, err5 := r.Get(name, "more-B")
	return growth{less: less, more: more, ratio: ratio, lessBytes: lessBytes, moreBytes: moreBytes, turns: turns},
		errors.Join(err1, err2, err3, err4, err5)
}

func (t tableRun) ratio(ctx context.Context, what, by string) error {
	g, err := t.growth(ctx, by)
	if err != nil {
		return err
	}
	t.got(what, g.ratio, "%s", g)
	return nil
}

const stormApplies = 100_000

func (t tableRun) storm(ctx context.Context) error {
	r, err := t.bench(ctx, "ApplyStorm", stormApplies)
	if err != nil {
		return err
	}
	storm, err1 := r.Get("ApplyStorm/search=true", "p99-us")
	none, err2 := r.Get("ApplyStorm/search=false", "p99-us")
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	t.got(whatStorm, max(0, storm-none), "%.1f us, and %.1f us where nobody waits for those who ask, and no cycle is looked for", storm, none)
	return nil
}

func (t tableRun) hotQueue(ctx context.Context) error {
	r, err := t.bench(ctx, "ApplyHandOff/.*=10000", stormApplies)
	if err != nil {
		return err
	}
	none, err1 := r.Get("ApplyHandOff/waiters=10000", "p99-us")
	search, err2 := r.Get("ApplyHandOff/waited-for=10000", "p99-us")
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	t.got(whatHotQueue, none, "all of an Apply with a release and an acquire; nobody waits for those who ask, so no cycle is looked for")
	t.got(whatHotAdded, max(0, search-none), "%.1f us where somebody waits for each of them", search)
	return nil
}
