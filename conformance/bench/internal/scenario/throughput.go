package scenario

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/baseline"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/generator"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

// Labels of the baseline figures.
const (
	fsyncRate   = "fdatasync of 4 KiB, serial"
	fsyncTime   = "fdatasync of 4 KiB, P50"
	raftRate    = "Raft commit of 100 B, serial"
	raftTime    = "Raft commit of 100 B, P50"
	raftTail    = "Raft commit of 100 B, P99"
	raftBigRate = "Raft commit of 32 KiB, serial"
	raftBigTime = "Raft commit of 32 KiB, P50"
)

const (
	entryBytes = 100
	bigBytes   = 32 << 10
)

// storageBaseline measures fsync and serial Raft commits.
func storageBaseline() Scenario {
	return Scenario{Name: "baseline", Description: "fsync and hashicorp/raft without Holdfast", Quick: true,
		run: func(ctx context.Context, s *runner) error {
			d := s.quickOr(3*time.Second, 5*time.Second)
			disk, err := baseline.Fsync(ctx, s.dir, d)
			if err != nil {
				return err
			}
			s.recordFigure(fsyncRate, disk.PerSecond, "/s")
			s.recordFigure(fsyncTime, disk.P50MS, "ms")
			raft, err := s.startBaseline(ctx, baseline.BoltDB)
			if err != nil {
				return err
			}
			small, err := raft.Measure(ctx, entryBytes, d)
			if err != nil {
				return err
			}
			big, err := raft.Measure(ctx, bigBytes, d)
			if err != nil {
				return err
			}
			s.recordFigure(raftRate, small.PerSecond, "/s")
			s.recordFigure(raftTime, small.P50MS, "ms")
			s.recordFigure(raftTail, small.P99MS, "ms")
			s.recordFigure(raftBigRate, big.PerSecond, "/s")
			s.recordFigure(raftBigTime, big.P50MS, "ms")
			return nil
		}}
}

const (
	openRate        = 100_000
	openClients     = 16  // few clients, so that batches are large
	openOutstanding = 400 // maximum per client
	metricRate      = "Throughput"
)

var openLoad = atRate(openRate)

// atRate returns the generator arguments for an open loop at the given operations per second.
func atRate(perSecond int) []string {
	return []string{"uncontended", "--clients", strconv.Itoa(openClients), "--outstanding", strconv.Itoa(openOutstanding),
		"--rate", strconv.Itoa(perSecond)}
}

// openLoop measures uncontended latency at a fixed arrival rate.
func openLoop() Scenario {
	command := generator.Command(append(slices.Clone(openLoad), "--duration", "60s")...)
	latency := func(name string) Metric {
		return Metric{Name: name, Unit: "ms", Command: command}
	}
	return Scenario{Name: "open", Description: "uncontended latency in an open loop at 100,000 ops/s", Quick: true,
		Metrics: []Metric{
			{Name: metricRate, Unit: "ops/s", Command: command},
			latency("Acquire P95"), latency("Acquire P50"),
			latency("Release P95"), latency("Release P50"),
		},
		run: func(ctx context.Context, s *runner) error {
			s.logBaselineError(s.openLoopBaselines(ctx))
			c, g, stop, err := s.startCluster(ctx)
			if err != nil {
				return err
			}
			defer stop()
			before, err := clusterCPU(c)
			if err != nil {
				return err
			}
			warmUp, d := s.quickOr(2*time.Second, 5*time.Second), s.quickOr(10*time.Second, time.Minute)
			r, err := s.runLoad(ctx, g, warmUp, d, openLoad...)
			if err != nil {
				return err
			}
			after, err := clusterCPU(c)
			if err != nil {
				return err
			}
			note := ""
			if r.Saturated {
				note = "saturated: " + strings.Join(r.SaturationReasons, "; ")
			}
			s.record(metricRate, r.OperationsPerSecond, "%s", note)
			s.record("Acquire P95", r.Acquire.P95/1000, "P99 %s ms", results.Number(r.Acquire.P99/1000))
			s.record("Acquire P50", r.Acquire.P50/1000, "")
			s.record("Release P95", r.Release.P95/1000, "P99 %s ms", results.Number(r.Release.P99/1000))
			s.record("Release P50", r.Release.P50/1000, "")
			operations := r.OperationsPerSecond * (warmUp + d).Seconds()
			s.recordFigure("CPU of all nodes at 100,000 ops/s", (after-before).Seconds()*1e6/operations, "us/op")
			s.recordFigure("CPU of the load generator at 100,000 ops/s", r.Generator.CPUUSPerOperation, "us/op")
			s.Run.AddPlots(latencyPlot(r), timePlot(r))
			return nil
		}}
}

// openLoopBaselines measures the Raft baseline with the same clients and callers: its peak
// throughput in a closed loop, and its latency at the same arrival rate.
func (s *runner) openLoopBaselines(ctx context.Context) error {
	raft, err := s.startBaseline(ctx, baseline.WAL)
	if err != nil {
		return err
	}
	defer raft.Stop()
	peak, err := raft.ClosedLoop(ctx, openClients, openOutstanding, s.duration(time.Second), s.quickOr(2*time.Second, 5*time.Second))
	if err != nil {
		return err
	}
	s.setBaseline(metricRate, peak.PerSecond, raftBaseline)
	r, err := raft.OpenLoop(ctx, baselineOpenLoop(s.quickOr(2*time.Second, 3*time.Second), s.quickOr(3*time.Second, 12*time.Second)))
	if err != nil {
		return err
	}
	for name, us := range map[string]float64{"Acquire P50": r.Acquire.P50, "Acquire P95": r.Acquire.P95,
		"Release P50": r.Release.P50, "Release P95": r.Release.P95} {
		s.setBaseline(name, us/1000, "%s, at %s ops/s", raftBaseline, results.Number(r.OperationsPerSecond))
	}
	return nil
}

// baselineOpenLoop is the equivalent of openLoad for the Raft baseline.
func baselineOpenLoop(warmUp, d time.Duration) load.OpenLoop {
	return load.OpenLoop{Clients: openClients, Callers: openOutstanding, Rate: openRate, WarmUp: warmUp, Duration: d}
}

func latencyPlot(r *generator.Report) results.Plot {
	line := func(name string, l generator.Latency) results.Series {
		return results.Series{Name: name, Labels: []string{"P50", "P90", "P95", "P99", "P99.9", "P99.99", "max"},
			Y: scaled(0.001, l.P50, l.P90, l.P95, l.P99, l.P999, l.P9999, l.Max)}
	}
	return results.Plot{Name: "latency", Title: "Latency percentiles at 100,000 ops/s", Y: "ms", Bars: true, LogY: true,
		Series: []results.Series{line("acquire", r.Acquire), line("release", r.Release)}}
}

func timePlot(r *generator.Report) results.Plot {
	p99, maxima := results.Series{Name: "P99"}, results.Series{Name: "max"}
	for _, second := range r.Series {
		p99.X, p99.Y = append(p99.X, second.Second), append(p99.Y, second.AcquireP99US/1000)
		maxima.X, maxima.Y = append(maxima.X, second.Second), append(maxima.Y, second.AcquireMaxUS/1000)
	}
	return results.Plot{Name: "latency-over-time", Title: "Acquire latency over time at 100,000 ops/s",
		X: "s", Y: "ms", Series: []results.Series{p99, maxima}}
}

func scaled(factor float64, values ...float64) []float64 {
	for i := range values {
		values[i] *= factor
	}
	return values
}

const (
	closedClients     = 50
	closedOutstanding = 128 // per client
	raftBaseline      = "RPC and Raft only"
)

// fullLoad saturates the cluster with a closed loop.
var fullLoad = []string{"uncontended", "--clients", strconv.Itoa(closedClients), "--outstanding", strconv.Itoa(closedOutstanding)}

// closedLoop measures peak uncontended throughput, interleaved with the Raft baseline.
func closedLoop() Scenario {
	return Scenario{Name: "closed", Description: "peak uncontended throughput in a closed loop",
		Quick: true, Metrics: []Metric{{Name: metricRate, Unit: "ops/s",
			Command: generator.Command(append(slices.Clone(fullLoad), "--duration", "5s")...)}},
		run: func(ctx context.Context, s *runner) error {
			g, raft, stop, err := s.startWithBaseline(ctx, baseline.WAL)
			if err != nil {
				return err
			}
			defer stop()
			warmUp, d, rounds := s.duration(time.Second), s.quickOr(3*time.Second, 5*time.Second), 3
			if s.Quick {
				rounds = 1
			}
			var p50, p99 []float64
			c, err := results.CompareThroughput(rounds, func() (float64, error) {
				r, err := s.runLoad(ctx, g, warmUp, d, fullLoad...)
				if err != nil {
					return 0, err
				}
				p50, p99 = append(p50, r.Acquire.P50/1000), append(p99, r.Acquire.P99/1000)
				return r.OperationsPerSecond, nil
			}, func() (float64, error) {
				r, err := raft.ClosedLoop(ctx, closedClients, closedOutstanding, warmUp, d)
				return r.PerSecond, err
			})
			if err != nil {
				return err
			}
			s.setBaseline(metricRate, c.Reference, raftBaseline)
			s.record(metricRate, c.Subject, "%s of baseline; acquire P50 %s ms, P99 %s ms", results.Number(c.Ratio),
				results.Number(results.Median(p50...)), results.Number(results.Median(p99...)))
			return nil
		}}
}
