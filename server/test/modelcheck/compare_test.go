package modelcheck

import (
	"cmp"
	"flag"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pgregory.net/rapid"
)

var (
	commandsFlag = flag.Int("commands", envInt("MODELCHECK_COMMANDS", 0),
		"number of commands to compare (default: 30000, or 5000 with -short)")
	seedFlag = flag.Uint64("seed", uint64(envInt("MODELCHECK_SEED", 0)),
		"first seed (default: current time)")
	replayFlag = flag.Uint64("replay", 0, "replay only the scenario with this seed")
	shardsFlag = flag.Int("shards", 1, "number of scenarios to run in parallel")
)

func envInt(name string, fallback int) int {
	if n, err := strconv.Atoi(os.Getenv(name)); err == nil {
		return n
	}
	return fallback
}

// defaultCommands is a count and not a duration, so that a busy machine checks as much as an idle one. One core
// compares about 2,500 commands per second.
func defaultCommands() int {
	if testing.Short() {
		return 5_000
	}
	return 30_000
}

// TestTableAndModelAgree compares the table and the model on random scenarios (sections 1 to 8 of
// the semantics, including HF-4.2 and HF-8.3). A failure prints its seed and a minimized
// transcript.
func TestTableAndModelAgree(t *testing.T) {
	if *replayFlag != 0 {
		report(t, runSeed(*replayFlag, newCoverage()))
		return
	}
	seed := *seedFlag
	if seed == 0 {
		seed = uint64(time.Now().UnixNano())
	}
	commands := cmp.Or(*commandsFlag, defaultCommands())
	t.Logf("first seed: %d; to repeat this run: -seed %[1]d -commands %d", seed, commands)
	var next, done atomic.Uint64
	var failed atomic.Pointer[failure]
	var mu sync.Mutex
	var wg sync.WaitGroup
	total := newCoverage()
	for range *shardsFlag {
		wg.Go(func() {
			cov := newCoverage()
			for failed.Load() == nil && done.Load() < uint64(commands) {
				before := cov.commands
				if f := runSeed(seed+next.Add(1)-1, cov); f != nil {
					failed.CompareAndSwap(nil, f)
				}
				done.Add(uint64(cov.commands - before))
			}
			mu.Lock()
			defer mu.Unlock()
			total.merge(cov)
		})
	}
	wg.Wait()
	total.print(os.Stdout)
	report(t, failed.Load())
	if commands >= 1_000_000 { // require each outcome once per 1,000 commands
		for _, gap := range total.missing(commands / 1_000) {
			t.Error(gap)
		}
	}
}

func report(t interface{ Fatal(...any) }, f *failure) {
	if f != nil {
		f.shrink()
		t.Fatal(f.String())
	}
}

// TestGeneratorCoverage checks that the generator produces contention, every outcome, every
// rejection, every situation, and deadlock cycles of 2 to 8 owners.
func TestGeneratorCoverage(t *testing.T) {
	cov := newCoverage()
	for seed := uint64(1); seed <= 120; seed++ {
		report(t, runSeed(seed, cov))
	}
	for _, gap := range cov.missing(1) {
		t.Error(gap)
	}
}

// rapidChooser draws choices from rapid, which can then shrink them.
type rapidChooser struct{ t *rapid.T }

func (c rapidChooser) IntN(n int) int { return rapid.IntRange(0, n-1).Draw(c.t, "choice") }

func TestRapidScenarios(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		report(t, runScenario(rapidChooser{t}, 25, 0, newCoverage()))
	})
}

// bytesChooser reads choices from fuzz input and returns zeros once the input is exhausted.
type bytesChooser struct{ rest []byte }

func (c *bytesChooser) IntN(n int) int {
	x := 0
	for width := 1; width < n; width <<= 8 {
		b := byte(0)
		if len(c.rest) > 0 {
			b, c.rest = c.rest[0], c.rest[1:]
		}
		x = x<<8 | int(b)
	}
	return x % n
}

// FuzzTable compares the table and the model on scenarios derived from fuzz input.
func FuzzTable(f *testing.F) {
	for seed := range uint64(8) {
		random := rand.New(rand.NewPCG(seed, 2))
		data := make([]byte, 500)
		for i := range data {
			data[i] = byte(random.Uint32())
		}
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		length := min(30, 5+len(data)/20) // short scenarios keep the execution rate high
		report(t, runScenario(&bytesChooser{data}, length, 0, newCoverage()))
	})
}
