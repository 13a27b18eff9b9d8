package scenario

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/bare"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/generator"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

// The locks of row 6, as many as the generator has by default, and all who wait for them.
const (
	hotLocks   = 1000
	hotCallers = 10 * hotLocks
)

// hotClients are how many clients those callers may be spread over: each of ten waits for every lock, and each of fifty
// for a fifth of them. Each client is called and told of its grants on its own, so more of them cost more.
var hotClients = []int{10, 50}

func whatManyHot(clients int) string { return fmt.Sprintf("hand-offs per second, %d clients", clients) }

func manyHotLoad(clients int) []string {
	return []string{"many-hot", "--clients", strconv.Itoa(clients), "--outstanding", strconv.Itoa(hotCallers / clients)}
}

func allWatched() []string {
	return append(manyHotLoad(hotClients[0]), "--watch", strconv.Itoa(hotLocks))
}

// manyHot is row 6. A hand-off is a release, an event that wakes the next in line, and an acquire that queues again.
func manyHot() Scenario {
	var targets []Target
	for _, n := range hotClients {
		targets = append(targets, Target{Row: 6, What: whatManyHot(n), Text: ">= 40 K", Unit: "/s", Least: 40_000,
			Command: generator.Command(append(manyHotLoad(n), "--duration", "10s")...)})
	}
	targets = append(targets, Target{Row: 6, What: whatOrder, Text: "all: exactly FIFO", Unit: "", Least: 1,
		Command: generator.Command(append(allWatched(), "--duration", "3s")...)})
	return Scenario{Name: "many-hot", About: "a thousand hot locks with ten waiters each", Targets: targets,
		run: func(ctx context.Context, s *stage) error {
			for _, n := range hotClients {
				if err := s.handOffs(ctx, n); err != nil {
					return err
				}
			}
			return s.orderOfAll(ctx)
		}}
}

// orderOfAll checks every queue of row 6. That takes a third of the hand-offs, so while these are counted it is done for one.
func (s *stage) orderOfAll(ctx context.Context) error {
	_, g, stop, err := s.cluster(ctx)
	if err != nil {
		return err
	}
	defer stop()
	r, err := s.load(ctx, g, s.time(time.Second), s.time(3*time.Second), allWatched()...)
	if err != nil {
		return err
	}
	s.got(whatOrder, float64(r.Checks.FIFOGrants), "in all %d queues, in a run of its own", hotLocks)
	return nil
}

// handOffs measures row 6 with so many clients, on servers of its own.
func (s *stage) handOffs(ctx context.Context, clients int) error {
	g, raft, stop, err := s.besideRaft(ctx, bare.Journal)
	if err != nil {
		return err
	}
	defer stop()
	var r *generator.Report
	c, err := results.InTurns(1, func() (_ float64, err error) {
		if r, err = s.load(ctx, g, s.time(4*time.Second), s.time(10*time.Second), manyHotLoad(clients)...); err != nil {
			return 0, err
		}
		return r.Hot.HandoffsPerSecond, nil
	}, func() (float64, error) {
		r, err := raft.HandOffs(ctx, clients, hotCallers/clients, hotLocks, s.time(time.Second), s.time(5*time.Second))
		return r.PerSecond, err
	})
	if err != nil {
		return err
	}
	what := whatManyHot(clients)
	s.limit(what, c.Theirs, "%s, who hand over in a fixed order and are woken by events", bareCallers)
	s.got(what, c.Ours, "%s of the bare libraries; acquire P50 %s ms, P99 %s ms",
		results.Number(c.Ratio), results.Number(r.Acquire.P50/1000), results.Number(r.Acquire.P99/1000))
	return nil
}
