package cli

import (
	"log/slog"
	"math"
	"os"
	"runtime/debug"
	"runtime/metrics"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

const (
	// defaultGCPercent is GOGC for `server` and `bench`. Their live heap is often only a few MiB, so
	// at Go's default of 100 they would collect dozens of times per second under load.
	defaultGCPercent = 400

	// memoryLimitRatio is the fraction of available memory used as GOMEMLIMIT. The remainder is left
	// for the executable, socket buffers and dirty pages.
	memoryLimitRatio = 0.8
)

// setGCPercent applies defaultGCPercent unless GOGC is set in the environment.
func setGCPercent() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(defaultGCPercent)
	}
}

// setMemoryLimit derives Go's soft memory limit from the available memory, unless GOMEMLIMIT is set
// in the environment. Without a limit, uncollected garbage could get the node OOM-killed.
func setMemoryLimit(log *slog.Logger, available memlimit.Provider) {
	limit, err := memlimit.Set(memlimit.WithProvider(available), memlimit.WithRatio(memoryLimitRatio))
	if err != nil {
		log.Debug("cannot determine available memory", "error", err)
	} else if limit < math.MaxInt64 {
		log.Info("memory limit set", "gomemlimit_mib", limit>>20)
	}
}

// memoryInUse returns a function that reports live memory as a fraction of the memory limit.
func memoryInUse() func() float64 {
	limit := debug.SetMemoryLimit(-1)
	return func() float64 { return float64(liveBytes()) / float64(limit) }
}

// liveBytes returns the size of the reachable heap, stacks and globals as of the last GC cycle.
// Garbage allocated since then is not counted. The value cannot go stale for long when it matters,
// because the runtime collects more often as the heap approaches the memory limit.
func liveBytes() uint64 {
	samples := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}, {Name: "/gc/scan/globals:bytes"},
	}
	metrics.Read(samples)
	var total uint64
	for _, sample := range samples {
		total += sample.Value.Uint64()
	}
	return total
}
