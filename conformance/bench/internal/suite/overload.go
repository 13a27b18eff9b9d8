package suite

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/proc"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/system"
)

// overloadQuota, in cores, makes a cluster saturate long before its clients do.
const overloadQuota = 0.4

// overload raises the number of clients that never pause to X, beside bystanders that only hold a lock.
func (s *Suite) overload(ctx context.Context) error {
	return alternate(1, []string{results.Holdfast, results.Etcd, results.HoldfastSecured, results.EtcdSecured}, func(series string) error {
		cluster := newSystem(series)
		return s.with(ctx, cluster, func() error { return s.measureOverload(ctx, series, cluster) })
	})
}

func (s *Suite) measureOverload(ctx context.Context, series string, cluster system.System) error {
	leader, err := cluster.Leader(ctx)
	if err != nil {
		return err
	}
	remove, err := proc.LimitCPU(overloadQuota, cluster.Nodes())
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	c := &crowd{cluster: cluster, node: leader}
	defer c.wg.Wait()
	defer remove()
	defer cancel()
	for i := range results.Bystanders {
		if err := c.hold(ctx, fmt.Sprint(system.Prefix, "held-", i)); err != nil {
			return err
		}
	}
	// A step outlasts the TTL, so that a lost lock shows in the step that caused it.
	half, clients := 10*s.Window, 0
	for _, x := range sized(s, []int{100, 1000, 2000, 4000}, []int{10, 100}) {
		for ; clients < x; clients++ {
			name := fmt.Sprint(system.Prefix, "busy-", clients)
			c.wg.Go(func() { c.cycle(ctx, name) })
		}
		if err := load.Sleep(ctx, half); err != nil {
			return err
		}
		before := c.operations.Load()
		if err := load.Sleep(ctx, half); err != nil {
			return err
		}
		s.record(series, x, results.Values{results.Quota: overloadQuota, results.LostLocks: float64(c.lost.Load()),
			results.Throughput: float64(c.operations.Load()-before) / half.Seconds()})
	}
	return nil
}

// crowd runs clients until their context is done.
type crowd struct {
	cluster          system.System
	node             int
	wg               sync.WaitGroup
	operations, lost atomic.Int64
}

func (c *crowd) hold(ctx context.Context, name string) error {
	client, err := c.cluster.Connect(ctx, c.node, 1)
	if err != nil {
		return err
	}
	lost, err := client.Hold(ctx, name)
	c.wg.Go(func() {
		defer client.Close()
		select {
		case <-lost:
			c.lost.Add(1)
		case <-ctx.Done():
		}
	})
	return err
}

// cycle acquires and releases a lock. It pauses for a second after a failure, and replaces a client that
// has become useless.
func (c *crowd) cycle(ctx context.Context, name string) {
	for ; ctx.Err() == nil; _ = load.Sleep(ctx, time.Second) {
		client, err := c.cluster.Connect(ctx, c.node, 1)
		if err != nil {
			continue
		}
		for ctx.Err() == nil && !errors.Is(err, system.ErrSessionLost) {
			if err = client.Callers[0].Once(ctx, name); err == nil {
				c.operations.Add(2)
			} else {
				_ = load.Sleep(ctx, time.Second)
			}
		}
		client.Close()
	}
}
