package suite

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/system"
)

// zookeeperWarmUp allows for JIT compilation. With the quarter that every workload adds, it is the 100 s
// that three JVMs on two cores need to reach their peak throughput.
const zookeeperWarmUp = 80 * time.Second

var allSystems = []string{
	results.Holdfast, results.Etcd, results.HoldfastSecured, results.EtcdSecured, results.ZooKeeper, results.Redis, results.RedisFsync,
}

// callers measures one client with X callers.
func (s *Suite) callers(ctx context.Context) error {
	return s.sweep(ctx, allSystems, sized(s, []int{1, 16, 64, 256, 1024}, []int{1, 1024}),
		func(x int) workload { return workload{clients: 1, callers: x, window: s.Window} })
}

// clients measures X clients with one caller each.
func (s *Suite) clients(ctx context.Context) error {
	return s.sweep(ctx, allSystems, sized(s, []int{16, results.ManyClients, 1024}, []int{results.ManyClients}),
		func(x int) workload { return workload{clients: x, callers: 1, window: s.Window} })
}

// contended measures X clients that use the same lock.
func (s *Suite) contended(ctx context.Context) error {
	systems := []string{results.Holdfast, results.Etcd, results.HoldfastSecured, results.ZooKeeper, results.Redis}
	return s.sweep(ctx, systems, sized(s, []int{2, 16, 64}, []int{16}),
		func(x int) workload { return workload{clients: x, callers: 1, contended: true, window: s.Window} })
}

// sweep gives every system the same workloads.
func (s *Suite) sweep(ctx context.Context, systems []string, xs []int, at func(x int) workload) error {
	if err := s.warmZooKeeper(ctx); err != nil {
		s.Close()
		return fmt.Errorf("warm up ZooKeeper: %w", err)
	}
	s.recordVersion(s.zookeeper)
	return alternate(s.Rounds, systems, func(series string) error {
		run := func(cluster system.System) error {
			for _, x := range xs {
				values, err := s.measure(ctx, at(x), cluster)
				if err != nil {
					return fmt.Errorf("%d callers: %w", x, err)
				}
				s.record(series, x, values)
			}
			return nil
		}
		if series == results.ZooKeeper {
			return run(s.zookeeper)
		}
		cluster := newSystem(series)
		return s.with(ctx, cluster, func() error { return run(cluster) })
	})
}

func (s *Suite) warmZooKeeper(ctx context.Context) error {
	if s.zookeeper != nil {
		return nil
	}
	log.Print("warming up ZooKeeper")
	dir, err := os.MkdirTemp(s.Dir, "")
	if err != nil {
		return err
	}
	s.zookeeper = newSystem(results.ZooKeeper)
	if err := s.zookeeper.Start(ctx, dir); err != nil {
		return err
	}
	_, err = s.measure(ctx, workload{clients: 16, callers: 16, window: sized(s, zookeeperWarmUp, 5*time.Second)}, s.zookeeper)
	return err
}
