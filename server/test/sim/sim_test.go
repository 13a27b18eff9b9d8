package sim

import (
	"cmp"
	"flag"
	"fmt"
	"iter"
	"maps"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/check"
)

var (
	leadersFlag = flag.Int("leaders", 0, "changes of leader to live through, under the faults that move it")
	roundsFlag  = flag.Int("rounds", 0, "worlds to live through; 0 means as many as fit into -budget")
	budgetFlag  = flag.Duration("budget", envDuration("SIM_BUDGET", 9*time.Second), "how long to go on without -rounds")
	seedFlag    = flag.Uint64("seed", 0, "first seed; 0 takes one from the clock")
	logsFlag    = flag.String("logs", "", "directory in which to leave what nodes log, for each world and host")
	worldFlag   = flag.Uint64("world", 0, "make the choices of the world of this one seed")
)

func envDuration(name string, otherwise time.Duration) time.Duration {
	if d, err := time.ParseDuration(os.Getenv(name)); err == nil {
		return d
	}
	return otherwise
}

// firstSeed is that of the flag, or one from the clock.
func firstSeed(t *testing.T) uint64 {
	seed := cmp.Or(*seedFlag, uint64(time.Now().UnixNano()))
	t.Logf("seeds from %d on", seed)
	return seed
}

// seeds gives as many as -rounds says, or as fit into a time.
func seeds(t *testing.T, budget time.Duration) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		first, start := firstSeed(t), time.Now()
		for i := 0; i < *roundsFlag || *roundsFlag == 0 && time.Since(start) < budget; i++ {
			if !yield(first + uint64(i)) {
				return
			}
		}
	}
}

// planOf chooses what kind of world it is to be.
func planOf(seed uint64) plan {
	c := newChance(seed, 0)
	p := plan{
		nodes: pick(c, []int{3, 3, 5}), clients: 2 + c.of(4), length: 30 * time.Second,
		faults: allFaults,
	}
	if *leadersFlag > 0 {
		p.faults = movers
	}
	return p
}

// TestWorlds lives through random worlds with every fault of the menu.
func TestWorlds(t *testing.T) {
	if *worldFlag != 0 {
		live(t, *worldFlag, planOf(*worldFlag))
		return
	}
	seed, budget := firstSeed(t), *budgetFlag
	if testing.Short() {
		budget = 3 * time.Second
	}
	all := totals{faults: map[string]int{}}
	start := time.Now()
	more := func() bool {
		switch {
		case *leadersFlag > 0:
			return all.leaders < *leadersFlag
		case *roundsFlag > 0:
			return all.worlds < *roundsFlag
		}
		return time.Since(start) < budget
	}
	for ; more(); seed++ {
		all.add(live(t, seed, planOf(seed)))
		if all.worlds%100 == 0 {
			t.Log(all.String())
		}
	}
	t.Log(all.String())
}

// totals of many worlds.
type totals struct {
	worlds, leaders, restores int
	lived                     time.Duration
	sum                       check.Summary
	faults                    map[string]int
}

func (a *totals) add(r result) {
	a.worlds++
	a.leaders += r.leaders
	a.restores += r.restores
	a.lived += r.lived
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
	text := fmt.Sprintf("%d worlds, %v of cluster time, %d changes of leader, %d snapshots installed or restored\n"+
		"%d entries, %d commands: %d answered, %d unknown (%d of them found in the log), %d not done, %d reads\n"+
		"%d grants, %d leases ended, %d deadlocks\n", a.worlds, a.lived.Round(time.Second), a.leaders, a.restores,
		a.sum.Entries, a.sum.Commands, a.sum.Completed, a.sum.Unknown, a.sum.Resolved, a.sum.NotDone, a.sum.Reads,
		a.sum.Grants, a.sum.Expired, a.sum.Deadlocks)
	for _, name := range slices.SortedFunc(maps.Keys(a.faults), cmp.Compare) {
		text += fmt.Sprintf("%8d %s\n", a.faults[name], name)
	}
	return text
}
