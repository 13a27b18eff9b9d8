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
	silences     = 100
	queueClients = 16

	whatReplaced = "another node leads after the leader fell silent, P99"
	whatMoved    = "hand-offs after a planned transfer / before it"
	whatStaying  = "hand-offs of clients at a follower / at the leader"
)

// leaders is what rows 5 and 11 leave out: a leader that falls silent, as one does whose machine is gone, and what
// becomes of a queue when the leader changes or cannot be called.
func leaders() Scenario {
	return Scenario{Name: "leaders", About: "100 leaders that fall silent, and a hot lock whose leader changes", Aside: true,
		Targets: []Target{
			{Row: 11, What: whatReplaced, Text: "< 1 s", Unit: "ms", Most: 1000,
				Command: generator.Command(failOverLoad()...) + ", and kill -STOP"},
			{Row: 5, What: whatMoved, Text: ">= 0.8", Unit: "x", Least: 0.8,
				Command: generator.Command(hotLoad(queueClients)...) + ", and holdfast cluster transfer"},
			{Row: 5, What: whatStaying, Text: ">= 0.5", Unit: "x", Least: 0.5,
				Command: generator.Command(append(hotLoad(queueClients), "--stay")...)},
		},
		run: func(ctx context.Context, s *stage) error {
			c, g, stop, err := s.cluster(ctx)
			if err != nil {
				return err
			}
			defer stop()
			l := loaded{c, g}
			return errors.Join(s.failed(s.queueStays(ctx, l), whatStaying), s.failed(s.queueMoves(ctx, l), whatMoved),
				s.outage(ctx, l, "operations at 100 K a second", failOverLoad()),
				s.outage(ctx, l, "hand-offs of a hot lock", hotLoad(queueClients)),
				s.failed(s.silences(ctx, l), whatReplaced))
		}}
}

// during does something once a load has run for some seconds, and tells how the load went.
func (s *stage) during(ctx context.Context, c loaded, load []string, do func() error) (*generator.Report, error) {
	l, err := c.generator.Start(append(slices.Clone(load), "--warm-up", "1s", "--duration", "30m")...)
	if err != nil {
		return nil, err
	}
	defer l.Process.Kill()
	if err := sleep(ctx, 4*time.Second); err != nil {
		return nil, err
	}
	if err := do(); err != nil {
		return nil, err
	}
	return worked(l.Stop(ctx))
}

// queueStays compares a hot lock whose clients can only call a follower with one whose clients call the leader.
func (s *stage) queueStays(ctx context.Context, c loaded) error {
	leader, err := c.Leader(ctx)
	if err != nil {
		return err
	}
	at := func(n *cluster.Node) func() (float64, error) {
		g := *c.generator
		g.Endpoints = []string{n.URL}
		return func() (float64, error) {
			r, err := worked(g.Run(ctx, roundLimit, append(hotLoad(queueClients), "--stay", "--duration", "1s")...))
			if err != nil {
				return 0, err
			}
			return r.OperationsPerSecond, nil
		}
	}
	follower := c.Nodes[(slices.Index(c.Nodes, leader)+1)%len(c.Nodes)]
	compared, err := results.InTurns(s.count(5), at(follower), at(leader))
	if err == nil {
		s.got(whatStaying, compared.Ratio, "in turns")
	}
	return err
}

// queueMoves compares the first two whole seconds of a hot lock with its last two, between which the leader changes.
func (s *stage) queueMoves(ctx context.Context, c loaded) error {
	var ratios []float64
	for range s.count(5) {
		r, err := s.during(ctx, c, hotLoad(queueClients), func() error {
			return errors.Join(c.Transfer(ctx), sleep(ctx, 4*time.Second))
		})
		if err != nil {
			return err
		}
		const least = 6
		n := len(r.Series)
		if n < least {
			return fmt.Errorf("the load has run for %d seconds, not %d", n, least)
		}
		before, after := r.Series[0].Acquires+r.Series[1].Acquires, r.Series[n-3].Acquires+r.Series[n-2].Acquires
		if before == 0 {
			return errors.New("nothing was handed over before the transfer")
		}
		ratios = append(ratios, float64(after)/float64(before))
	}
	s.got(whatMoved, quantile(0.5, ratios), "the median of %.2f", ratios)
	return nil
}

// outage tells for how many whole seconds a load gets nowhere when the leader falls silent and stays so.
func (s *stage) outage(ctx context.Context, c loaded, what string, load []string) error {
	const silent = 25 * time.Second // longer than any client takes to notice
	r, err := s.during(ctx, c, load, func() error {
		return silence(ctx, c.Cluster, func(*cluster.Node) error { return sleep(ctx, silent) })
	})
	if err != nil {
		return err
	}
	idle := slices.DeleteFunc(r.Series, func(second generator.Second) bool { return second.Acquires > 0 })
	s.figure("whole seconds without "+what+" after the leader fell silent", float64(len(idle)), "s")
	return nil
}

// silences stops the leader again and again, each time until another one leads.
func (s *stage) silences(ctx context.Context, c loaded) error {
	var took []float64
	replaced := func(old *cluster.Node) error {
		began := time.Now()
		err := awaitOtherLeader(ctx, c.Cluster, old)
		took = append(took, time.Since(began).Seconds()*1000)
		return err
	}
	_, err := s.during(ctx, c, failOverLoad(), func() error {
		for range s.count(silences) {
			if err := errors.Join(silence(ctx, c.Cluster, replaced), sleep(ctx, 2*time.Second)); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	s.got(whatReplaced, quantile(0.99, took), "%d times; median %s ms, the longest %s ms", len(took),
		results.Number(quantile(0.5, took)), results.Number(slices.Max(took)))
	return nil
}

// silence does something while the leader stands still, and waits until the cluster is whole again.
func silence(ctx context.Context, c *cluster.Cluster, do func(leader *cluster.Node) error) error {
	leader, err := c.Leader(ctx)
	if err != nil {
		return err
	}
	paused := leader.Process.Paused(func() { err = do(leader) })
	ctx, cancel := context.WithTimeoutCause(ctx, roundLimit, errors.New("the cluster is not whole again"))
	defer cancel()
	return errors.Join(err, paused, c.WaitWhole(ctx))
}

// awaitOtherLeader reads metrics, since a node that is asked for the status waits for its silent peer.
func awaitOtherLeader(ctx context.Context, c *cluster.Cluster, old *cluster.Node) error {
	ctx, cancel := context.WithTimeoutCause(ctx, roundLimit, errors.New("no other node leads"))
	defer cancel()
	for {
		for _, n := range c.Nodes {
			if n == old {
				continue
			}
			if leads, err := c.Metric(ctx, n, "holdfast_leader"); err != nil || leads == 1 {
				return err
			}
		}
		if err := sleep(ctx, 10*time.Millisecond); err != nil {
			return err
		}
	}
}
