package scenario

import (
	"context"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/bare"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/generator"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

// manyHot is row 6. A hand-off is a release, an event that wakes the next in line, and an acquire that queues again.
func manyHot() Scenario {
	const (
		what                    = "hand-offs per second"
		clients, callers, locks = 50, 200, 1000 // as the generator has them
	)
	return Scenario{Name: "many-hot", About: "a thousand hot locks with ten waiters each",
		Targets: []Target{{Row: 6, What: what, Text: ">= 40 K", Unit: "/s", Least: 40_000,
			Command: generator.Command("many-hot", "--duration", "15s")}},
		run: func(ctx context.Context, s *stage) error {
			g, raft, stop, err := s.besideRaft(ctx, bare.Journal)
			if err != nil {
				return err
			}
			defer stop()
			var r *generator.Report
			c, err := results.InTurns(1, func() (_ float64, err error) {
				if r, err = s.load(ctx, g, s.time(4*time.Second), s.time(15*time.Second), "many-hot"); err != nil {
					return 0, err
				}
				return r.Hot.HandoffsPerSecond, nil
			}, func() (float64, error) {
				r, err := raft.HandOffs(ctx, clients, callers, locks, s.time(time.Second), s.time(5*time.Second))
				return r.PerSecond, err
			})
			if err != nil {
				return err
			}
			s.limit(what, c.Theirs, "%s, who hand over in a fixed order and are woken by events", bareCallers)
			s.got(what, c.Ours, "acquire P50 %s ms, P99 %s ms", results.Number(r.Acquire.P50/1000), results.Number(r.Acquire.P99/1000))
			return nil
		}}
}
