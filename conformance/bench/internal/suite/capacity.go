package suite

import (
	"bytes"
	"context"
	"log"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/proc"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/system"
)

// quotaShare is each cluster's share of the machine. Three clusters leave over half of it to the
// clients, so that the quotas are the only bottleneck.
const quotaShare = 0.15

func (s *Suite) saturatingLoad() workload {
	return workload{clients: results.SaturationClients, callers: results.SaturationCallers, window: 5 * s.Window / 2}
}

// saturation measures Holdfast's peak throughput, and the CPU costs on which the capacity model rests.
func (s *Suite) saturation(ctx context.Context) error {
	return s.openAndSecured(ctx, s.Rounds, func(series string, h *system.Holdfast) error {
		values, err := s.measure(ctx, s.saturatingLoad(), h)
		if err == nil {
			s.record(series, results.Saturation, values)
		}
		return err
	})
}

// shards saturates X secured clusters at once, each with the same CPU quota.
func (s *Suite) shards(ctx context.Context) error {
	return alternate(s.Rounds, []int{1, 2, 3}, func(n int) error {
		return s.inTempDir(func(dir string) error { return s.measureShards(ctx, dir, n) })
	})
}

func (s *Suite) measureShards(ctx context.Context, dir string, n int) error {
	var cleanups []func()
	defer func() {
		for _, cleanup := range cleanups {
			cleanup()
		}
	}()
	clusters, systems := make([]*system.Holdfast, n), make([]system.System, n)
	for i := range n {
		h := &system.Holdfast{Secured: true}
		clusters[i], systems[i], cleanups = h, h, append(cleanups, h.Kill)
	}
	if err := system.StartSharded(ctx, dir, clusters...); err != nil {
		return err
	}
	// New nodes spend CPU time on growing their heaps, which would outlast the warm-up under a quota.
	w := s.saturatingLoad()
	w.window = s.Window / 2
	for _, h := range clusters {
		if _, err := s.measure(ctx, w, h); err != nil {
			return err
		}
	}
	quota := quotaShare * float64(runtime.NumCPU())
	for _, h := range clusters {
		remove, err := proc.LimitCPU(quota, h.Nodes())
		if err != nil {
			return err
		}
		cleanups = append(cleanups, remove)
	}
	values, err := s.measure(ctx, s.saturatingLoad(), systems...)
	if err != nil {
		return err
	}
	values[results.Quota] = quota
	s.record(results.HoldfastSecured, n, values)
	return nil
}

// profile writes CPU profiles of the secured many-clients load. It records no sample, because profiling
// costs throughput.
func (s *Suite) profile(ctx context.Context) error {
	h := &system.Holdfast{Secured: true, Env: []string{"HOLDFAST_PPROF=true"}}
	return s.with(ctx, h, func() error {
		leader, err := h.Leader(ctx)
		if err != nil {
			return err
		}
		var profiles [3]bytes.Buffer
		w := workload{clients: results.ManyClients, callers: 1, window: 10 * s.Window}
		w.during = func() error {
			if err := pprof.StartCPUProfile(&profiles[2]); err != nil {
				return err
			}
			defer pprof.StopCPUProfile()
			return load.Each(2, func(i int) error { return h.Profile(ctx, (leader+i)%len(h.Nodes()), w.window, &profiles[i]) })
		}
		values, err := s.measure(ctx, w, h)
		if err != nil {
			return err
		}
		log.Printf("%.0f ops/s; CPU per operation: leader %.1f µs, follower %.1f µs, client %.1f µs",
			values[results.Throughput], values[results.LeaderCPU], values[results.FollowerCPU], values[results.ClientCPU])
		for i, role := range []string{"leader", "follower", "client"} {
			file := filepath.Join(CacheDir, role+".prof")
			if err := os.WriteFile(file, profiles[i].Bytes(), 0o644); err != nil {
				return err
			}
			log.Print("go tool pprof -top -cum ", file)
		}
		return nil
	})
}
