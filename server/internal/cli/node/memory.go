package node

import (
	"log/slog"
	"math"
	"runtime/debug"
	"runtime/metrics"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// minReserve covers the executable, of which about 65 MiB can be resident.
const minReserve = 96 << 20

// reserve returns the memory that GOMEMLIMIT leaves for the executable, socket buffers and dirty pages.
func reserve(available uint64) uint64 { return max(available/5, min(minReserve, available/2)) }

// setMemoryLimit derives Go's soft memory limit from the available memory, unless GOMEMLIMIT is set
// in the environment. Without a limit, uncollected garbage could get the node OOM-killed.
func setMemoryLimit(log *slog.Logger, available memlimit.Provider) {
	limit, err := memlimit.Set(memlimit.WithRatio(1), memlimit.WithProvider(func() (uint64, error) {
		bytes, err := available()
		return bytes - reserve(bytes), err
	}))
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
