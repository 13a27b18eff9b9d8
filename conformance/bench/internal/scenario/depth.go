package scenario

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/generator"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

const maxDepth = 8

func depthLoad(depth int) []string {
	return []string{"uncontended", "--depth", strconv.Itoa(depth), "--clients", "50", "--outstanding", "128"}
}

// depthLevels measures how the depth of hierarchical names affects end-to-end throughput.
func depthLevels() Scenario {
	const name = "Cost per operation, depth 8 relative to depth 1"
	const rounds, round = 12, time.Second // Short rounds limit the effect of machine noise.
	return Scenario{Name: "depth", Description: "hierarchical names with 1 to 8 levels",
		Metrics: []Metric{{Name: name, Unit: "x",
			Command: generator.Command(append(depthLoad(maxDepth), "--duration", round.String())...)}},
		run: func(ctx context.Context, s *runner) error {
			_, g, stop, err := s.startCluster(ctx)
			if err != nil {
				return err
			}
			defer stop()
			at := func(depth int) func() (float64, error) {
				return func() (float64, error) {
					r, err := s.runLoad(ctx, g, s.duration(500*time.Millisecond), s.duration(round), depthLoad(depth)...)
					if err != nil {
						return 0, err
					}
					return r.OperationsPerSecond, nil
				}
			}
			c, err := results.CompareThroughput(rounds, at(1), at(maxDepth))
			if err != nil {
				return err
			}
			s.recordRatio(name, c, "%s ops/s at depth 1, %s ops/s at depth 8", results.Number(c.Subject), results.Number(c.Reference))
			r, err := s.runLoad(ctx, g, s.duration(2*time.Second), max(maxDepth*time.Second, s.duration(16*time.Second)),
				"depth", "--clients", "50", "--outstanding", "128")
			if err != nil {
				return err
			}
			line := results.Series{Name: "Holdfast"}
			for _, l := range r.Levels {
				line.Labels, line.Y = append(line.Labels, fmt.Sprintf("depth %d", l.Depth)), append(line.Y, l.OperationsPerSecond)
			}
			s.Run.AddPlots(results.Plot{Name: "depth", Title: "Throughput by name depth",
				Y: "ops/s", Bars: true, Series: []results.Series{line}})
			return nil
		}}
}
