package suite

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/proc"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/system"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/worker"
)

const (
	// nodeQuota, in cores, leaves most of a two-core machine to the clients.
	nodeQuota = 0.25
	// quotaWarmUp is the time that Holdfast's leader needs to spread all clients.
	quotaWarmUp = 5 * time.Second
	// clientsPerProcess keeps a process within its limit of open files.
	clientsPerProcess = 2000
)

// quota measures X separate clients while each node has the same CPU quota. Each system is measured with all
// clients at the leader, and spread over the nodes. Holdfast spreads them by itself.
func (s *Suite) quota(ctx context.Context) error {
	defer s.Close()
	if err := s.warmZooKeeper(ctx); err != nil {
		return fmt.Errorf("warm up ZooKeeper: %w", err)
	}
	s.recordVersion(s.zookeeper)
	remove, err := limitEachNode(s.zookeeper)
	defer remove()
	if err != nil {
		return err
	}
	clients := results.ManyClients
	return alternate(s.Rounds, []string{results.Holdfast, results.Etcd, results.ZooKeeper}, func(product string) error {
		run := func(cluster system.System) error {
			for _, p := range placements(product, cluster) {
				values, err := s.measure(ctx, workload{clients: clients, callers: 1, spread: p.spread, warmUp: quotaWarmUp, window: 4 * s.Window}, p.cluster)
				if err != nil {
					return err
				}
				values[results.Quota] = nodeQuota
				s.record(p.series, clients, values)
			}
			return nil
		}
		if product == results.ZooKeeper {
			return run(s.zookeeper)
		}
		cluster := newSystem(product)
		return s.with(ctx, cluster, func() error {
			// New nodes spend CPU time on growing their heaps, which would outlast the warm-up under a quota.
			if _, err := s.measure(ctx, workload{clients: clients, callers: 1, window: s.Window / 2}, cluster); err != nil {
				return err
			}
			remove, err := limitEachNode(cluster)
			defer remove()
			if err != nil {
				return err
			}
			return run(cluster)
		})
	})
}

// placement is a way to distribute the clients over the nodes.
type placement struct {
	series  string
	cluster system.System
	spread  bool
}

func placements(product string, cluster system.System) []placement {
	if h, ok := cluster.(*system.Holdfast); ok {
		return []placement{{product, h, false}, {results.HoldfastAtLeader, system.Pinned{Holdfast: h}, false}}
	}
	return []placement{{product, cluster, false}, {product + results.Spread, cluster, true}}
}

// limitEachNode returns a function that kills the nodes and removes their cgroups. Call it even after an error.
func limitEachNode(cluster system.System) (func(), error) {
	var removals []func()
	removeAll := func() {
		for _, remove := range removals {
			remove()
		}
	}
	for _, node := range cluster.Nodes() {
		remove, err := proc.LimitCPU(nodeQuota, []*proc.Process{node})
		if err != nil {
			return removeAll, err
		}
		removals = append(removals, remove)
	}
	return removeAll, nil
}

// crowd runs X separate, secured clients with default settings, each of which locks every 20 s for five minutes.
// They first connect over two minutes. Both ends of each TLS handshake run on this machine, and a faster start would
// measure those.
func (s *Suite) crowd(ctx context.Context) error {
	clients := sized(s, s.Crowd, 20)
	h := &system.Holdfast{Secured: true}
	return s.with(ctx, h, func() error {
		crowd := worker.Crowd{Endpoints: h.Addresses(), Period: sized(s, 20*time.Second, 2*time.Second), Ramp: sized(s, 6, 1), Periods: sized(s, 15, 2)}
		parts := make([]worker.CrowdResult, (clients+clientsPerProcess-1)/clientsPerProcess)
		if err := load.Each(len(parts), func(i int) error {
			part := crowd
			part.Prefix, part.Clients = fmt.Sprint(system.Prefix, i, "-"), min(clientsPerProcess, clients-i*clientsPerProcess)
			return runCrowd(ctx, part, h.ClientEnv(), &parts[i])
		}); err != nil {
			return err
		}
		var total worker.CrowdResult
		for _, part := range parts {
			total.Add(part)
		}
		if total.Failed > 0 {
			log.Printf("%d operations failed: %s", total.Failed, total.FirstError)
		}
		if len(total.Acquire) == 0 {
			return errors.New("no lock was granted")
		}
		slices.Sort(total.Acquire)
		s.record(results.HoldfastSecured, clients, results.Values{
			results.Checked: float64(len(total.Acquire)), results.Failed: float64(total.Failed), results.LostSessions: float64(total.LostSessions),
			results.AcquireP50: total.Acquire.Millis(0.5), results.AcquireP99: total.Acquire.Millis(0.99), results.AcquireMax: total.Acquire.Millis(1),
		})
		return nil
	})
}

func runCrowd(ctx context.Context, crowd worker.Crowd, env []string, result *worker.CrowdResult) error {
	config, err := json.Marshal(crowd)
	if err != nil {
		return err
	}
	out, err := system.Output(ctx, append(env, "GOMAXPROCS=1"), os.Args[0], "-worker", "crowd", string(config))
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(out), result)
}
