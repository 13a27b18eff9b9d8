package sim

import (
	"cmp"
	"flag"
	"fmt"
	"iter"
	"maps"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/check"
)

var (
	leadersFlag = flag.Int("leaders", 0, "run until this many leader changes, using faults that cause them")
	roundsFlag  = flag.Int("rounds", 0, "number of simulation runs (default: a few, multiplied by $SIM_SCALE)")
	seedFlag    = flag.Uint64("seed", 0, "first seed (default: current time)")
	logsFlag    = flag.String("logs", "", "existing directory for node logs, one file per seed and host")
	replayFlag  = flag.Uint64("replay", 0, "run TestRandomFaults with only this seed")
)

// rounds returns -rounds or, if that flag is unset, short times $SIM_SCALE. It is a count and not a duration, so
// that a busy machine checks as much as an idle one.
func rounds(short int) int {
	scale, _ := strconv.Atoi(os.Getenv("SIM_SCALE"))
	return cmp.Or(*roundsFlag, short*max(scale, 1))
}

// firstSeed returns -seed, or a seed based on the current time.
func firstSeed(t *testing.T) uint64 {
	seed := cmp.Or(*seedFlag, uint64(time.Now().UnixNano()))
	t.Logf("first seed: %d", seed)
	return seed
}

// seeds yields rounds(short) consecutive seeds.
func seeds(t *testing.T, short int) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		first := firstSeed(t)
		for i := range rounds(short) {
			if !yield(first + uint64(i)) {
				return
			}
		}
	}
}

// planOf derives the cluster size and client count from a seed.
func planOf(seed uint64) plan {
	rng := newRand(seed, 0)
	p := plan{
		nodes: pick(rng, []int{3, 3, 5}), clients: 2 + rng.intN(4), duration: 30 * time.Second,
		faults: allFaults, maxEntryCommands: pick(rng, []int{0, 0, smallEntryCommands}),
	}
	if *leadersFlag > 0 {
		p.faults = leaderChangeFaults
	}
	return p
}

// TestRandomFaults runs simulations with random fault schedules and verifies their histories.
func TestRandomFaults(t *testing.T) {
	if *replayFlag != 0 {
		simulate(t, *replayFlag, planOf(*replayFlag))
		return
	}
	seed, all := firstSeed(t), totals{faults: map[string]int{}}
	more := func() bool {
		if *leadersFlag > 0 {
			return all.leaders < *leadersFlag
		}
		return all.runs < rounds(8)
	}
	for ; more(); seed++ {
		all.add(simulate(t, seed, planOf(seed)))
		if all.runs%100 == 0 {
			t.Log(all.String())
		}
	}
	t.Log(all.String())
}

// totals accumulates statistics across simulation runs.
type totals struct {
	runs, leaders, restores int
	refusals                int
	elapsed                 time.Duration
	sum                     check.Summary
	faults                  map[string]int
}

func (a *totals) add(r result) {
	a.runs++
	a.leaders += r.leaders
	a.restores += r.restores
	a.refusals += r.refusals
	a.elapsed += r.elapsed
	s := r.summary
	a.sum.Entries += s.Entries
	a.sum.Commands += s.Commands
	a.sum.Completed += s.Completed
	a.sum.Unknown += s.Unknown
	a.sum.NotDone += s.NotDone
	a.sum.Resolved += s.Resolved
	a.sum.Reads += s.Reads
	a.sum.Grants += s.Grants
	a.sum.Expired += s.Expired
	a.sum.Deadlocks += s.Deadlocks
	for name, n := range r.faults {
		a.faults[name] += n
	}
}

func (a *totals) String() string {
	text := fmt.Sprintf("%d runs, %v of virtual time, %d leader changes, %d snapshots installed or restored\n"+
		"%d entries, %d commands: %d completed, %d unknown (%d of them found in the log), %d not done (%d refused), %d reads\n"+
		"%d grants, %d leases expired, %d deadlocks\n", a.runs, a.elapsed.Round(time.Second), a.leaders, a.restores,
		a.sum.Entries, a.sum.Commands, a.sum.Completed, a.sum.Unknown, a.sum.Resolved, a.sum.NotDone, a.refusals, a.sum.Reads,
		a.sum.Grants, a.sum.Expired, a.sum.Deadlocks)
	for _, name := range slices.SortedFunc(maps.Keys(a.faults), cmp.Compare) {
		text += fmt.Sprintf("%8d %s\n", a.faults[name], name)
	}
	return text
}
