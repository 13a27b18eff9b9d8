package scenario

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/cluster"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/generator"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/proc"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

const (
	millionHeld        = 1_000_000
	holders            = 10_000
	holdTTL            = time.Minute
	dedupSettleTime    = holdTTL/3 + 5*time.Second // until keepalives have acknowledged all deduplication entries
	memorySettleTime   = 25 * time.Second          // allows the runtime to return freed memory to the OS
	fillTimeout        = 4 * time.Minute
	expiryTimeout      = holdTTL + 20*time.Second // cluster time can lag on a busy machine
	expiryTail         = 2 * time.Second          // latency in this period still counts towards the expiry
	snapshotPauseGauge = "holdfast_snapshot_pause_seconds"

	metricRSS            = "RSS of the largest node"
	metricWithLocks      = "Throughput at 50,000 ops/s offered, relative to an empty cluster"
	metricLatency        = "Acquire P50 relative to an empty cluster"
	metricSnapshot       = "Longest Apply pause during a snapshot"
	metricNodeRestart    = "Restart time, one follower"
	metricClusterRestart = "Restart time, all nodes"
	metricExpiry         = "Slowest acquire while all locks expire"
	metricCPU            = "Server CPU per operation, relative to an empty cluster"
)

func holdLoad(locks, sessions int) []string {
	return []string{"hold", "--locks", strconv.Itoa(locks), "--clients", strconv.Itoa(sessions),
		"--outstanding", "100", "--connections", "100", "--ttl", holdTTL.String()}
}

// halfLoad runs at half the rate of the open-loop benchmark.
var halfLoad = atRate(openRate / 2)

// lightLoad samples latency during the mass expiry.
var lightLoad = []string{"uncontended", "--rate", "5000", "--clients", "10", "--outstanding", "64"}

// Round durations with and without the lock holders' clients running.
const (
	roundWithHolders    = 5 * time.Second // longer, to include a GC cycle on the leader
	roundWithoutHolders = 3 * time.Second
)

func commandFor(load []string, round time.Duration) string {
	return generator.Command(append(slices.Clone(load), "--duration", round.String())...)
}

// millionLocks measures memory, throughput, snapshots, restarts and expiry with a million held
// locks.
func millionLocks() Scenario {
	hold := generator.Command(holdLoad(millionHeld, holders)...)
	comparison := commandFor(halfLoad, roundWithHolders)
	return Scenario{Name: "million", Description: "1,000,000 locks held by 10,000 sessions",
		Metrics: []Metric{
			{Name: metricRSS, Unit: "MiB", Command: hold},
			{Name: metricWithLocks, Unit: "x", Command: comparison},
			{Name: metricLatency, Unit: "x", Command: comparison},
			{Name: metricSnapshot, Unit: "ms", Command: "metric " + snapshotPauseGauge},
			{Name: metricNodeRestart, Unit: "s", Command: "kill -9 a follower, restart it and poll /readyz"},
			{Name: metricClusterRestart, Unit: "s", Command: "kill -9 all nodes, restart them and poll /readyz"},
			{Name: metricExpiry, Unit: "ms", Command: generator.Command(lightLoad...)},
			{Name: metricCPU, Unit: "x", Command: comparison},
		},
		run: func(ctx context.Context, s *runner) error {
			c, g, stop, err := s.startCluster(ctx)
			if err != nil {
				return err
			}
			defer stop()
			longestStall := proc.WatchStalls()
			defer longestStall()
			sessions, err := s.holdAndCompare(ctx, testbed{c, g})
			if err != nil {
				return err
			}
			// Run every step even if an earlier one fails.
			return errors.Join(s.recordError(s.snapshotPause(ctx, c, g, longestStall), metricSnapshot),
				s.recordError(s.restarts(ctx, c), metricNodeRestart, metricClusterRestart),
				s.recordError(s.expiry(ctx, c, g, sessions), metricExpiry))
		}}
}

// testbed is a cluster with its load generator.
type testbed struct {
	*cluster.Cluster
	generator *generator.Generator
}

// holdAndCompare acquires the locks and compares the full cluster with an empty one. It kills the
// holders' process partway through and returns their sessions, which expire unless the caller
// renews them.
func (s *runner) holdAndCompare(ctx context.Context, full testbed) (sessions []uint64, err error) {
	holder, err := full.generator.Start(append(holdLoad(s.count(millionHeld), s.count(holders)), "--duration", "0s")...)
	if err != nil {
		return nil, err
	}
	defer holder.Process.Kill()
	if err := s.waitFilled(ctx, holder); err != nil {
		return nil, err
	}
	if err := s.recordError(s.memory(ctx, full.Cluster), metricRSS); err != nil {
		return nil, err
	}
	c, g, stop, err := s.startCluster(ctx)
	if err != nil {
		return nil, err
	}
	defer stop()
	empty := testbed{c, g}
	live, err := s.compareWithHolders(ctx, empty, full, holder.Process)
	if err != nil {
		return nil, err
	}
	holder.Process.Kill()
	if sessions, err = full.Sessions(ctx); err != nil {
		return nil, err
	}
	if len(sessions) < s.count(holders) {
		return nil, fmt.Errorf("only %d of %d lock-holding sessions survived the load", len(sessions), s.count(holders))
	}
	operations, p50 := live.Throughput(0), live.Latency(0)
	s.recordRatio(metricWithLocks, operations, "%s/s vs. %s/s; holders connected",
		results.Number(operations.Subject), results.Number(operations.Reference))
	s.recordRatio(metricLatency, p50, "%s ms vs. %s ms", results.Number(p50.Subject), results.Number(p50.Reference))
	return sessions, s.recordError(s.compareCPU(ctx, empty, full, sessions), metricCPU)
}

// waitFilled waits until the generator holds all its locks.
func (s *runner) waitFilled(ctx context.Context, holder *generator.Load) error {
	ctx, cancel := context.WithTimeoutCause(ctx, fillTimeout,
		fmt.Errorf("failed to acquire %d locks within %v", s.count(millionHeld), fillTimeout))
	defer cancel()
	event, err := holder.WaitEvent(ctx, "held")
	if seconds, ok := event["fill_seconds"].(float64); ok {
		s.recordFigure("Time to acquire 1M locks from 10,000 sessions", seconds, "s")
	}
	return err
}

// compareWithHolders alternates halfLoad between the clusters. The holders are paused while the
// empty cluster is measured, so that their keepalives do not compete with it for CPU.
func (s *runner) compareWithHolders(ctx context.Context, empty, full testbed, holder *proc.Process) (*results.Interleaved, error) {
	const catchUp = 1500 * time.Millisecond // for keepalives that came due during the pause
	t := &results.Interleaved{}
	return t, t.Measure(4, func() (sample results.Sample, err error) {
		pauseErr := holder.WhilePaused(func() { sample, err = s.sample(ctx, empty, roundWithoutHolders, halfLoad) })
		return sample, errors.Join(err, pauseErr, sleep(ctx, catchUp))
	}, func() (results.Sample, error) { return s.sample(ctx, full, roundWithHolders, halfLoad) })
}

// compareCPU measures the CPU cost of the held locks after their clients have been killed. The
// sessions benchmark covers the cost of connected clients.
func (s *runner) compareCPU(ctx context.Context, empty, full testbed, sessions []uint64) error {
	if _, err := full.RenewAll(ctx, sessions); err != nil {
		return err
	}
	saturated, err := s.interleave(ctx, 3, fullLoad, empty, full, sessions)
	if err != nil {
		return err
	}
	// A saturated cluster forms larger batches and spends less per operation, so compare at half of
	// the slower cluster's peak rate.
	rates := saturated.Throughput(0)
	moderateLoad := atRate(max(1, int(min(rates.Subject, rates.Reference)/2000)) * 1000)
	moderate, err := s.interleave(ctx, 4, moderateLoad, empty, full, sessions)
	if err != nil {
		return err
	}
	cpu, p50 := moderate.CPU(0), moderate.Latency(0)
	s.metric(metricCPU).Command = commandFor(moderateLoad, roundWithoutHolders)
	s.recordRatio(metricCPU, cpu, "%s us vs. %s us; acquire P50 %s ms vs. %s ms; at saturation %s× CPU and %s× throughput; "+
		"holders disconnected", results.Number(cpu.Subject), results.Number(cpu.Reference),
		results.Number(p50.Subject), results.Number(p50.Reference), results.Number(saturated.CPU(0).Ratio), results.Number(rates.Ratio))
	return nil
}

// interleave alternates a load between the clusters and renews the orphaned sessions every round.
func (s *runner) interleave(ctx context.Context, rounds int, load []string, empty, full testbed,
	orphans []uint64) (*results.Interleaved, error) {
	t := &results.Interleaved{}
	return t, t.Measure(rounds, func() (results.Sample, error) { return s.sample(ctx, empty, roundWithoutHolders, load) },
		func() (results.Sample, error) {
			sample, err := s.sample(ctx, full, roundWithoutHolders, load)
			if err != nil {
				return sample, err
			}
			_, err = full.RenewAll(ctx, orphans)
			return sample, err
		})
}

// sample measures throughput, latency and the servers' CPU time per operation.
func (s *runner) sample(ctx context.Context, c testbed, round time.Duration, load []string) (results.Sample, error) {
	warmUp, d := s.duration(500*time.Millisecond), s.duration(round)
	before, err := clusterCPU(c.Cluster)
	if err != nil {
		return results.Sample{}, err
	}
	r, err := s.runLoad(ctx, c.generator, warmUp, d, load...)
	if err != nil {
		return results.Sample{}, err
	}
	after, err := clusterCPU(c.Cluster)
	operations := r.OperationsPerSecond * (warmUp + d).Seconds()
	return results.Sample{PerSecond: r.OperationsPerSecond, P50: r.Acquire.P50 / 1000,
		CPU: (after - before).Seconds() * 1e6 / operations}, err
}

// memory records the RSS of each node after two consecutive idle periods, and the peak RSS.
func (s *runner) memory(ctx context.Context, c *cluster.Cluster) error {
	var earlier, now, peaks []float64
	for _, idle := range []time.Duration{dedupSettleTime, memorySettleTime} {
		if err := sleep(ctx, s.duration(idle)); err != nil {
			return err
		}
		earlier, now, peaks = now, nil, nil
		for _, p := range c.Processes() {
			rss, peak, err := p.Memory()
			if err != nil {
				return err
			}
			now, peaks = append(now, float64(rss>>20)), append(peaks, float64(peak>>20))
		}
	}
	s.record(metricRSS, slices.Max(now), "per node: %.0f MiB after %v idle; after %v: %.0f MiB; peak: %.0f MiB",
		now, s.duration(dedupSettleTime+memorySettleTime), s.duration(dedupSettleTime), earlier, peaks)
	return nil
}

// snapshotPause records how long a snapshot blocked Apply. If no node has taken a snapshot yet, it
// generates load to grow the log until one does.
func (s *runner) snapshotPause(ctx context.Context, c *cluster.Cluster, g *generator.Generator,
	longestStall func(...proc.Span) time.Duration) error {
	const attempts = 4
	for range attempts {
		var pauses []float64
		for _, n := range c.Nodes {
			seconds, err := c.Metric(ctx, n, snapshotPauseGauge)
			if err != nil {
				return err
			}
			pauses = append(pauses, 1000*seconds)
		}
		if slices.Max(pauses) > 0 {
			written, err := c.Snapshots()
			if err != nil {
				return err
			}
			s.record(metricSnapshot, slices.Max(pauses), "per node: %.2f ms; "+
				"scheduling delay during snapshots reached %s ms", pauses, results.Number(longestStall(written...).Seconds()*1000))
			return nil
		}
		if _, err := s.runLoad(ctx, g, 0, s.duration(8*time.Second), fullLoad...); err != nil {
			return err
		}
	}
	return errors.New("no node took a snapshot")
}

const restartTimeout = time.Minute

// restarts measures the time to readiness after killing one follower, and then all nodes.
func (s *runner) restarts(ctx context.Context, c *cluster.Cluster) error {
	ctx, cancel := context.WithTimeoutCause(ctx, 2*restartTimeout, errors.New("timed out restarting the nodes"))
	defer cancel()
	leader, err := c.Leader(ctx)
	if err != nil {
		return err
	}
	for _, n := range c.Nodes {
		if n == leader {
			continue
		}
		n.Process.Kill()
		start := time.Now()
		if err := errors.Join(c.Restart(n), c.WaitReady(ctx, n)); err != nil {
			return err
		}
		s.record(metricNodeRestart, time.Since(start).Seconds(), "")
		break
	}
	if err := c.WaitHealthy(ctx); err != nil {
		return err
	}
	for _, n := range c.Nodes {
		n.Process.Kill()
	}
	start := time.Now()
	for _, n := range c.Nodes {
		if err := c.Restart(n); err != nil {
			return err
		}
	}
	for _, n := range c.Nodes {
		if err := c.WaitReady(ctx, n); err != nil {
			return err
		}
	}
	s.record(metricClusterRestart, time.Since(start).Seconds(), "includes an election")
	return c.WaitHealthy(ctx)
}

// expiry checks that the sessions survived the restarts, aligns their deadlines with a final
// renewal, and measures acquire latency while they all expire.
func (s *runner) expiry(ctx context.Context, c *cluster.Cluster, g *generator.Generator, held []uint64) error {
	sessions, err := s.waitSessions(ctx, c)
	if err != nil {
		return err
	}
	if len(sessions) < len(held) {
		return fmt.Errorf("only %d of %d sessions survived the restarts", len(sessions), len(held))
	}
	elapsed, err := c.RenewAll(ctx, sessions)
	if err != nil {
		return err
	}
	l, err := g.Start(append(slices.Clone(lightLoad), "--warm-up", "1s", "--duration", (2 * expiryTimeout).String())...)
	if err != nil {
		return err
	}
	f, err := watchExpiry(ctx, c, uint64(s.count(millionHeld)))
	if err != nil {
		return err
	}
	if err := sleep(ctx, expiryTail+time.Second); err != nil {
		return err
	}
	r, err := validate(l.Stop(ctx))
	if err != nil {
		return err
	}
	var during, control []float64
	for _, second := range r.Series {
		at := time.UnixMilli(r.StartedUnixMS).Add(time.Duration(second.Second * float64(time.Second)))
		if at.After(f.start.Add(-time.Second)) && at.Before(f.end.Add(expiryTail)) {
			during = append(during, second.AcquireMaxUS/1000)
		} else {
			control = append(control, second.AcquireMaxUS/1000)
		}
	}
	if len(during) == 0 || len(control) < len(during) {
		return errors.New("the load ended too early")
	}
	var longest []float64 // maximum of each control window of the same length as the expiry
	for span := range slices.Chunk(control, len(during)) {
		longest = append(longest, slices.Max(span))
	}
	s.record(metricExpiry, slices.Max(during), "expiry took %s s (deadlines within %s s); "+
		"median maximum of %d s windows without expiry: %s ms", results.Number(f.end.Sub(f.start).Seconds()),
		results.Number(elapsed.Seconds()),
		len(during), results.Number(results.Median(longest...)))
	return nil
}

// waitSessions lists the lock-holding sessions, retrying while the cluster settles after a restart.
func (s *runner) waitSessions(ctx context.Context, c *cluster.Cluster) ([]uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, holdTTL/2)
	defer cancel()
	for {
		sessions, err := c.Sessions(ctx)
		if err == nil {
			return sessions, nil
		}
		if sleep(ctx, 200*time.Millisecond) != nil {
			return nil, err
		}
	}
}

// expiryWindow is the interval in which the locks expired.
type expiryWindow struct{ start, end time.Time }

// watchExpiry returns the times at which 1% and 99% of the locks had expired.
func watchExpiry(ctx context.Context, c *cluster.Cluster, locks uint64) (expiryWindow, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, expiryTimeout, errors.New("the locks did not expire"))
	defer cancel()
	var f expiryWindow
	for {
		status, err := c.Status(ctx, c.Nodes[0])
		if err == nil {
			if f.start.IsZero() && status.GetGrants() < locks-locks/100 {
				f.start = time.Now()
			}
			if status.GetGrants() < locks/100 {
				f.end = time.Now()
				return f, nil
			}
		}
		if err := sleep(ctx, 100*time.Millisecond); err != nil {
			return f, err
		}
	}
}
