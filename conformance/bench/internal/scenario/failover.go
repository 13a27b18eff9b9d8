package scenario

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/baseline"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/cluster"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/generator"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

const (
	kills        = 30
	transfers    = 10
	roundTimeout = 45 * time.Second // for killing and restarting one node
	minGapMS     = 50               // the shortest gap that the generator reports

	metricMedian   = "Client stall after killing the leader, median"
	metricP99      = "Client stall after killing the leader, P99"
	metricTransfer = "Client stall after a leadership transfer, P99"
)

func failoverLoad() []string { return append([]string{"failover"}, openLoad[1:]...) }

// failover measures how long clients stall when the leader is killed or transfers leadership.
func failover() Scenario {
	load := failoverLoad()
	command := generator.Command(load...)
	return Scenario{Name: "failover", Description: "30 leader kills and 10 leadership transfers at 100,000 ops/s",
		Metrics: []Metric{
			{Name: metricMedian, Unit: "ms", Command: command + ", and kill -9"},
			{Name: metricP99, Unit: "ms", Command: command + ", and kill -9"},
			{Name: metricTransfer, Unit: "ms",
				Command: command + ", and holdfast cluster transfer"},
		},
		run: func(ctx context.Context, s *runner) error {
			s.logBaselineError(s.gapBaseline(ctx))
			c, g, stop, err := s.startCluster(ctx)
			if err != nil {
				return err
			}
			defer stop()
			l, err := g.Start(append(slices.Clone(load), "--warm-up", s.duration(3*time.Second).String(), "--duration", "15m")...)
			if err != nil {
				return err
			}
			// Wait for the warm-up and for a control period with one undisturbed window per
			// transfer.
			if err := sleep(ctx, max(6*time.Second, s.duration(4*time.Second+transfers*gapWindowMS*time.Millisecond))); err != nil {
				return err
			}
			planned, err := s.transferRepeatedly(ctx, c)
			if err != nil {
				return err
			}
			killed, err := s.killRepeatedly(ctx, c)
			if err != nil {
				return err
			}
			if err := sleep(ctx, time.Second); err != nil {
				return err
			}
			r, err := validate(l.Stop(ctx))
			if err != nil {
				return err
			}
			return s.recordGaps(r, planned, killed)
		}}
}

// gapBaseline measures response gaps of the Raft baseline under the same load with a stable leader.
// It uses as many windows as there are transfers.
func (s *runner) gapBaseline(ctx context.Context) error {
	raft, err := s.startBaseline(ctx, baseline.WAL)
	if err != nil {
		return err
	}
	defer raft.Stop()
	times := s.count(transfers)
	r, err := raft.OpenLoop(ctx, baselineOpenLoop(s.duration(3*time.Second), time.Duration(times)*gapWindowMS*time.Millisecond))
	if err != nil {
		return err
	}
	var controlTimes []time.Time
	for i := range times {
		controlTimes = append(controlTimes, time.UnixMilli(r.StartedUnixMS+int64(i*gapWindowMS)))
	}
	waited, _ := longestGaps(r, openClients, controlTimes)
	s.setBaseline(metricTransfer, quantile(0.99, waited), "%s, no transfer", raftBaseline)
	return nil
}

// transferRepeatedly transfers leadership several times and returns the time of each transfer.
func (s *runner) transferRepeatedly(ctx context.Context, c *cluster.Cluster) ([]time.Time, error) {
	var at []time.Time
	for range s.count(transfers) {
		at = append(at, time.Now())
		if err := c.Transfer(ctx); err != nil {
			return nil, fmt.Errorf("transfer: %w", err)
		}
		if err := sleep(ctx, 1500*time.Millisecond); err != nil {
			return nil, err
		}
	}
	return at, nil
}

// killRepeatedly kills and restarts the leader several times and returns the time of each kill.
func (s *runner) killRepeatedly(ctx context.Context, c *cluster.Cluster) ([]time.Time, error) {
	var at []time.Time
	for range s.count(kills) {
		killed, err := s.killLeader(ctx, c)
		if err != nil {
			return nil, fmt.Errorf("kill %d: %w", len(at)+1, err)
		}
		at = append(at, killed)
	}
	return at, nil
}

func (s *runner) killLeader(ctx context.Context, c *cluster.Cluster) (time.Time, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, roundTimeout, errors.New("timed out waiting for the cluster to recover"))
	defer cancel()
	leader, err := c.WaitLeader(ctx)
	if err != nil {
		return time.Time{}, err
	}
	killed := time.Now()
	leader.Process.Kill()
	if err := sleep(ctx, gapWindowMS*time.Millisecond); err != nil {
		return killed, err
	}
	if err := errors.Join(c.Restart(leader), c.WaitReady(ctx, leader), c.WaitHealthy(ctx)); err != nil {
		return killed, err
	}
	return killed, sleep(ctx, 200*time.Millisecond)
}

// gapWindowMS is the period after a kill or transfer in which gaps are attributed to it.
const gapWindowMS = 1200

// longestGaps returns each client's longest response gap after each event, in milliseconds. A
// client without a reported gap is recorded as minGapMS and counted in belowMin.
func longestGaps(r *generator.Report, clients int, events []time.Time) (gaps []float64, belowMin int) {
	for _, m := range events {
		since := float64(m.UnixMilli() - r.StartedUnixMS)
		longest := make([]float64, clients)
		for _, g := range r.Failover.ClientGaps {
			if g.StartMS+g.LengthMS >= since && g.StartMS <= since+gapWindowMS && g.Client >= 0 && g.Client < clients {
				longest[g.Client] = max(longest[g.Client], g.LengthMS)
			}
		}
		for _, l := range longest {
			if l == 0 {
				belowMin++
			}
			gaps = append(gaps, max(l, minGapMS))
		}
	}
	return gaps, belowMin
}

func quantile(q float64, values []float64) float64 {
	if len(values) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(values))
	return sorted[int(q*float64(len(sorted)-1)+0.5)]
}

func (s *runner) recordGaps(r *generator.Report, planned, killed []time.Time) error {
	gaps, belowMin := longestGaps(r, openClients, killed)
	if belowMin == len(gaps) {
		return errors.New("the generator reported no gap after any kill")
	}
	note := fmt.Sprintf("%d kills, %d clients; max %s ms; %d samples rounded up to %d ms",
		len(killed), openClients, results.Number(slices.Max(gaps)), belowMin, minGapMS)
	s.record(metricMedian, quantile(0.5, gaps), "%s", note)
	s.record(metricP99, quantile(0.99, gaps), "%s", note)
	s.Run.AddPlots(cdfPlot("failover", "Share of clients resumed after killing the leader", gaps))

	gaps, belowMin = longestGaps(r, openClients, planned)
	// A saturated cluster has gaps even without a transfer, so report the control period too.
	var controlTimes []time.Time
	for i := range planned {
		controlTimes = append(controlTimes, planned[0].Add(-time.Duration(i+1)*gapWindowMS*time.Millisecond))
	}
	control, _ := longestGaps(r, openClients, controlTimes)
	s.record(metricTransfer, quantile(0.99, gaps), "%d transfers; median %s ms, max %s ms; %d samples rounded up to %d ms; "+
		"P99 without a transfer: %s ms", len(planned), results.Number(quantile(0.5, gaps)),
		results.Number(slices.Max(gaps)), belowMin, minGapMS, results.Number(quantile(0.99, control)))
	return nil
}

// cdfPlot plots the cumulative distribution of values.
func cdfPlot(name, title string, values []float64) results.Plot {
	sorted := slices.Sorted(slices.Values(values))
	line := results.Series{Name: "Holdfast"}
	const points = 100
	for i := range points + 1 {
		at := i * (len(sorted) - 1) / points
		line.X, line.Y = append(line.X, sorted[at]), append(line.Y, 100*float64(at+1)/float64(len(sorted)))
	}
	return results.Plot{Name: name, Title: title, X: "ms", Y: "%", Series: []results.Series{line}}
}
