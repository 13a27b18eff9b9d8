package suite

import (
	"context"
	"fmt"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/system"
)

// orders starts the names of held locks.
const orders = system.Prefix + "order-"

// memory measures the peak resident memory of the largest node on the way to X held locks.
func (s *Suite) memory(ctx context.Context) error {
	return alternate(1, []string{results.Holdfast, limitedMemory, results.Etcd, results.Redis}, func(series string) error {
		steps := []int{0, 50_000, 100_000, 250_000, 500_000, 750_000, 1_000_000}
		if series == results.Etcd {
			steps = steps[:3] // A million would take minutes.
		}
		cluster := newSystem(series)
		return s.with(ctx, cluster, func() error { return s.fill(ctx, series, cluster, sized(s, steps, []int{0, 2000})) })
	})
}

func (s *Suite) fill(ctx context.Context, series string, cluster system.System, steps []int) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	leader, err := cluster.Leader(ctx)
	if err != nil {
		return err
	}
	client, err := connect(ctx, cluster, leader, 16, 64)
	if err != nil {
		return err
	}
	defer client.Close()
	defer cancel() // Close need not wait for the release of a million locks.
	releases, held := make([]load.Release, steps[len(steps)-1]), 0
	for _, locks := range steps {
		if err := hold(ctx, client.Callers, orders, releases[:locks], held); err != nil {
			return err
		}
		held = locks
		var largest int64
		for _, node := range cluster.Nodes() {
			_, peak, err := node.Memory()
			if err != nil {
				return err
			}
			largest = max(largest, peak)
		}
		s.record(series, locks, results.Values{results.PeakRSS: float64(largest) / (1 << 20)})
	}
	// Releasing each caller's oldest lock reveals a session that has expired in the meantime.
	return load.Each(len(client.Callers), func(i int) error { return releases[i](ctx) })
}

// hold acquires a new lock for each element of releases[from:].
func hold(ctx context.Context, callers []load.Acquire, prefix string, releases []load.Release, from int) error {
	return load.Each(len(callers), func(caller int) (err error) {
		for i := from + caller; i < len(releases) && err == nil; i += len(callers) {
			releases[i], err = callers[caller](ctx, fmt.Sprintf("%s%07d", prefix, i))
		}
		return err
	})
}
