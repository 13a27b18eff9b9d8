package suite

import (
	"context"
	"runtime"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/system"
)

// failover measures the time from the loss of the leader to the next grant, on a new cluster each time.
// Election timeouts are random, so it uses more rounds than other sections.
func (s *Suite) failover(ctx context.Context) error {
	return alternate(2*s.Rounds-1, []string{results.Holdfast, results.Etcd, results.ZooKeeper}, func(series string) error {
		values := results.Values{}
		for _, fault := range []results.Metric{results.AfterKill, results.AfterSilence} {
			cluster := newSystem(series)
			if z, ok := cluster.(*system.ZooKeeper); ok {
				z.Tick = 200 * time.Millisecond // matches etcd's election timeout of 1 s
			}
			if err := s.with(ctx, cluster, func() error {
				outage, err := s.failLeader(ctx, cluster, fault)
				values[fault] = outage.Seconds() * 1000
				return err
			}); err != nil {
				return err
			}
		}
		s.record(series, 0, values)
		return nil
	})
}

func (s *Suite) failLeader(ctx context.Context, cluster system.System, fault results.Metric) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	leader, err := cluster.Leader(ctx)
	if err != nil {
		return 0, err
	}
	nodes := cluster.Nodes()
	client, err := cluster.Connect(ctx, (leader+1)%len(nodes), 1)
	if err != nil {
		return 0, err
	}
	defer client.Close()
	acquire := client.Callers[0]
	for start := time.Now(); time.Since(start) < s.Window/2; {
		if err := acquire.Once(ctx, system.Prefix+"before"); err != nil {
			return 0, err
		}
	}
	start := time.Now()
	if fault == results.AfterKill {
		nodes[leader].Kill()
	} else if err := nodes[leader].Freeze(); err != nil {
		return 0, err
	}
	// Signals are asynchronous, and a request that the old leader still served would end the measurement.
	if err := load.Sleep(ctx, 10*time.Millisecond); err != nil {
		return 0, err
	}
	injection := time.Since(start)
	outage, err := load.FirstGrant(ctx, acquire, system.Prefix)
	return injection + outage, err
}

// durability counts how many of X locks are still held after all nodes were killed.
func (s *Suite) durability(ctx context.Context) error {
	const locks = 1000
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	h := &system.Holdfast{}
	return s.with(ctx, h, func() error {
		client, err := h.Connect(ctx, 0, 16)
		if err != nil {
			return err
		}
		defer client.Close()
		releases := make([]load.Release, locks)
		defer runtime.KeepAlive(releases) // the SDK gives up locks whose handles are collected
		if err := hold(ctx, client.Callers, releases, 0); err != nil {
			return err
		}
		if err := h.Crash(ctx); err != nil {
			return err
		}
		held, err := h.CountHeld(ctx)
		if err == nil {
			s.record(results.Holdfast, locks, results.Values{results.Surviving: float64(held)})
		}
		return err
	})
}
