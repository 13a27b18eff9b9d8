package scenario

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/cluster"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/generator"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

const (
	freezes      = 100
	queueClients = 16

	metricElection      = "Time to a new leader after a freeze, P99"
	metricAfterTransfer = "Hand-offs after a leadership transfer, relative to before"
	metricViaFollower   = "Hand-offs through a follower, relative to the leader"
)

// leaders measures failover from a frozen leader, which resembles a host failure because its
// connections stay open. It also measures a contended lock after a leadership transfer and through
// a follower.
func leaders() Scenario {
	return Scenario{Name: "leaders", Description: "100 frozen leaders, and a contended lock across leader changes", Optional: true,
		Metrics: []Metric{
			{Name: metricElection, Unit: "ms",
				Command: generator.Command(failoverLoad()...) + ", and kill -STOP"},
			{Name: metricAfterTransfer, Unit: "x",
				Command: generator.Command(hotLoad(queueClients)...) + ", and holdfast cluster transfer"},
			{Name: metricViaFollower, Unit: "x",
				Command: generator.Command(append(hotLoad(queueClients), "--no-follow-leader")...)},
		},
		run: func(ctx context.Context, s *runner) error {
			c, g, stop, err := s.startCluster(ctx)
			if err != nil {
				return err
			}
			defer stop()
			l := testbed{c, g}
			return errors.Join(s.recordError(s.handOffsViaFollower(ctx, l), metricViaFollower),
				s.recordError(s.handOffsAfterTransfer(ctx, l), metricAfterTransfer),
				s.outage(ctx, l, "100,000 ops/s", failoverLoad()),
				s.outage(ctx, l, "contended lock", hotLoad(queueClients)),
				s.recordError(s.freezeRepeatedly(ctx, l), metricElection))
		}}
}

// underLoad starts the generator, calls fn after four seconds and returns the generator's report.
func (s *runner) underLoad(ctx context.Context, c testbed, load []string, fn func() error) (*generator.Report, error) {
	l, err := c.generator.Start(append(slices.Clone(load), "--warm-up", "1s", "--duration", "30m")...)
	if err != nil {
		return nil, err
	}
	defer l.Process.Kill()
	if err := sleep(ctx, 4*time.Second); err != nil {
		return nil, err
	}
	if err := fn(); err != nil {
		return nil, err
	}
	return validate(l.Stop(ctx))
}

// handOffsViaFollower compares clients pinned to a follower with clients pinned to the leader.
func (s *runner) handOffsViaFollower(ctx context.Context, c testbed) error {
	leader, err := c.Leader(ctx)
	if err != nil {
		return err
	}
	at := func(n *cluster.Node) func() (float64, error) {
		g := *c.generator
		g.Endpoints = []string{n.URL}
		return func() (float64, error) {
			r, err := validate(g.Run(ctx, roundTimeout, append(hotLoad(queueClients), "--no-follow-leader", "--duration", "1s")...))
			if err != nil {
				return 0, err
			}
			return r.OperationsPerSecond, nil
		}
	}
	follower := c.Nodes[(slices.Index(c.Nodes, leader)+1)%len(c.Nodes)]
	compared, err := results.CompareThroughput(s.count(5), at(follower), at(leader))
	if err == nil {
		s.record(metricViaFollower, compared.Ratio, "")
	}
	return err
}

// handOffsAfterTransfer transfers leadership in the middle of a contended run and compares the last
// two full seconds with the first two.
func (s *runner) handOffsAfterTransfer(ctx context.Context, c testbed) error {
	var ratios []float64
	for range s.count(5) {
		r, err := s.underLoad(ctx, c, hotLoad(queueClients), func() error {
			return errors.Join(c.Transfer(ctx), sleep(ctx, 4*time.Second))
		})
		if err != nil {
			return err
		}
		const minSeconds = 6
		n := len(r.Series)
		if n < minSeconds {
			return fmt.Errorf("load ran for %d seconds, want at least %d", n, minSeconds)
		}
		before, after := r.Series[0].Acquires+r.Series[1].Acquires, r.Series[n-3].Acquires+r.Series[n-2].Acquires
		if before == 0 {
			return errors.New("no hand-off completed before the transfer")
		}
		ratios = append(ratios, float64(after)/float64(before))
	}
	s.record(metricAfterTransfer, quantile(0.5, ratios), "median of %.2f", ratios)
	return nil
}

// outage counts the full seconds without a successful acquire while the leader stays frozen.
func (s *runner) outage(ctx context.Context, c testbed, name string, load []string) error {
	const freezeDuration = 25 * time.Second // longer than any client's failure detection
	r, err := s.underLoad(ctx, c, load, func() error {
		return withFrozenLeader(ctx, c.Cluster, func(*cluster.Node) error { return sleep(ctx, freezeDuration) })
	})
	if err != nil {
		return err
	}
	idle := slices.DeleteFunc(r.Series, func(second generator.Second) bool { return second.Acquires > 0 })
	s.recordFigure("Full seconds without progress after freezing the leader, "+name, float64(len(idle)), "s")
	return nil
}

// freezeRepeatedly measures the time from freezing the leader until another node is elected.
func (s *runner) freezeRepeatedly(ctx context.Context, c testbed) error {
	var elapsed []float64
	replaced := func(old *cluster.Node) error {
		start := time.Now()
		err := awaitOtherLeader(ctx, c.Cluster, old)
		elapsed = append(elapsed, time.Since(start).Seconds()*1000)
		return err
	}
	_, err := s.underLoad(ctx, c, failoverLoad(), func() error {
		for range s.count(freezes) {
			if err := errors.Join(withFrozenLeader(ctx, c.Cluster, replaced), sleep(ctx, 2*time.Second)); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	s.record(metricElection, quantile(0.99, elapsed), "%d freezes; median %s ms, max %s ms", len(elapsed),
		results.Number(quantile(0.5, elapsed)), results.Number(slices.Max(elapsed)))
	return nil
}

// withFrozenLeader calls fn while the leader is suspended, then waits for the cluster to recover.
func withFrozenLeader(ctx context.Context, c *cluster.Cluster, fn func(leader *cluster.Node) error) error {
	leader, err := c.Leader(ctx)
	if err != nil {
		return err
	}
	pauseErr := leader.Process.WhilePaused(func() { err = fn(leader) })
	ctx, cancel := context.WithTimeoutCause(ctx, roundTimeout, errors.New("timed out waiting for the cluster to recover"))
	defer cancel()
	return errors.Join(err, pauseErr, c.WaitHealthy(ctx))
}

// awaitOtherLeader polls metrics instead of GetStatus, which would block on the frozen node.
func awaitOtherLeader(ctx context.Context, c *cluster.Cluster, old *cluster.Node) error {
	ctx, cancel := context.WithTimeoutCause(ctx, roundTimeout, errors.New("timed out waiting for a new leader"))
	defer cancel()
	for {
		for _, n := range c.Nodes {
			if n == old {
				continue
			}
			if isLeader, err := c.Metric(ctx, n, "holdfast_leader"); err != nil || isLeader == 1 {
				return err
			}
		}
		if err := sleep(ctx, 10*time.Millisecond); err != nil {
			return err
		}
	}
}
