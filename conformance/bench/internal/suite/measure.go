package suite

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"runtime"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/proc"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/system"
)

// workload is a closed loop against each of one or more clusters.
type workload struct {
	clients   int  // per cluster
	callers   int  // per client
	contended bool // all callers use the same lock
	spread    bool // clients use all nodes instead of the leader
	window    time.Duration
	warmUp    time.Duration // the default is a quarter of the window
	during    func() error  // if set, the window lasts while it runs
}

// maxConnecting limits concurrent handshakes, so that none of them times out.
const maxConnecting = 64

// anyNode makes connect spread the clients over the nodes.
const anyNode = -1

// connect creates clients and combines them into one.
func connect(ctx context.Context, cluster system.System, node, clients, callers int) (system.Client, error) {
	each, slots := make([]system.Client, clients), make(chan struct{}, maxConnecting)
	err := load.Each(clients, func(i int) (err error) {
		slots <- struct{}{}
		node := node
		if node == anyNode {
			node = i % len(cluster.Nodes())
		}
		if each[i], err = cluster.Connect(ctx, node, callers); err == nil {
			err = each[i].Callers[0].Once(ctx, fmt.Sprint(system.Prefix, "connect-", i)) // Some clients connect lazily.
		}
		<-slots
		return err
	})
	all := combine(each)
	if err != nil {
		all.Close()
		return system.Client{}, fmt.Errorf("connect: %w", err)
	}
	return all, nil
}

func combine(clients []system.Client) (all system.Client) {
	for _, c := range clients {
		all.Callers = append(all.Callers, c.Callers...)
	}
	all.Close = func() {
		_ = load.Each(len(clients), func(i int) error {
			if clients[i].Close != nil {
				clients[i].Close()
			}
			return nil
		})
	}
	return all
}

// measure runs a workload, and returns its throughput, latency and CPU cost.
func (s *Suite) measure(ctx context.Context, w workload, clusters ...system.System) (results.Values, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*w.window+stepTimeout)
	defer cancel()
	leaders, clients := make([]int, len(clusters)), make([]system.Client, len(clusters))
	err := load.Each(len(clusters), func(i int) (err error) {
		if leaders[i], err = clusters[i].Leader(ctx); err == nil {
			node := leaders[i]
			if w.spread {
				node = anyNode
			}
			clients[i], err = connect(ctx, clusters[i], node, w.clients, w.callers)
		}
		return err
	})
	all := combine(clients)
	defer all.Close()
	if err != nil {
		return nil, err
	}
	if w.during == nil {
		w.during = func() error { return load.Sleep(ctx, w.window) }
	}
	runtime.GC() // This system must not pay for the previous one's garbage.
	s.loads++
	var before, after cpuTimes
	r, err := load.Loop{
		Callers: all.Callers, WarmUp: cmp.Or(w.warmUp, w.window/4),
		Name: func(caller int) string {
			if w.contended {
				caller = 0
			}
			return fmt.Sprintf("%s%d-%d", system.Prefix, s.loads, caller)
		},
		Window: func() error {
			return errors.Join(before.read(clusters, leaders), w.during(), after.read(clusters, leaders))
		},
	}.Run(ctx)
	if err != nil {
		return nil, err
	}
	leader, followers := after.leaders-before.leaders, after.followers-before.followers
	values := results.Values{
		results.Throughput:   float64(r.Operations) / r.Elapsed.Seconds(),
		results.AcquireP50:   r.Acquire.Millis(0.5),
		results.AcquireP99:   r.Acquire.Millis(0.99),
		results.AcquireMax:   r.Acquire.Millis(1),
		results.ReleaseP99:   r.Release.Millis(0.99),
		results.LeaderCPU:    microsPer(leader, r.Operations),
		results.ClientCPU:    microsPer(after.client-before.client, r.Operations),
		results.ClusterCores: (leader + followers).Seconds() / r.Elapsed.Seconds() / float64(len(clusters)),
	}
	if n := len(clusters[0].Nodes()) - 1; n > 0 {
		values[results.FollowerCPU] = microsPer(followers, n*r.Operations)
	}
	if r.Failed > 0 {
		values[results.Failed] = float64(r.Failed)
		log.Printf("%d operations failed: %v", r.Failed, r.FirstError)
	}
	for i, cluster := range clusters {
		if now, err := cluster.Leader(ctx); err != nil || now != leaders[i] {
			log.Print("the leader may have changed, so this sample has no CPU time by role")
			delete(values, results.LeaderCPU)
			delete(values, results.FollowerCPU)
		}
	}
	return values, nil
}

func microsPer(d time.Duration, operations int) float64 {
	return float64(d.Microseconds()) / float64(operations)
}

// cpuTimes is the CPU time used so far, summed by role.
type cpuTimes struct{ leaders, followers, client time.Duration }

func (c *cpuTimes) read(clusters []system.System, leaders []int) (err error) {
	for i, cluster := range clusters {
		for j, node := range cluster.Nodes() {
			used, err := node.CPU()
			if err != nil {
				return fmt.Errorf("%w\n%s", err, node.LogTail())
			}
			if j == leaders[i] {
				c.leaders += used
			} else {
				c.followers += used
			}
		}
	}
	c.client, err = proc.OwnCPU()
	return err
}
