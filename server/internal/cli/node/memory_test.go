package node

import (
	"log/slog"
	"math"
	"runtime"
	"runtime/debug"
	"testing"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// These tests change process-wide GC settings and must not run in parallel.

func TestSetMemoryLimit(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(math.MaxInt64))
	for _, tc := range []struct {
		name, env string
		available memlimit.Provider
		want      int64
	}{
		{"no cgroup", "", func() (uint64, error) { return 0, memlimit.ErrNoCgroup }, math.MaxInt64},
		{"GOMEMLIMIT set", "off", memlimit.Limit(10 << 30), math.MaxInt64},
		{"cgroup limit", "", memlimit.Limit(10 << 30), 8 << 30},
		{"small container", "", memlimit.Limit(320 << 20), 224 << 20},
		{"tiny container", "", memlimit.Limit(128 << 20), 64 << 20},
	} {
		t.Setenv("GOMEMLIMIT", tc.env)
		setMemoryLimit(slog.New(slog.DiscardHandler), tc.available)
		if got := debug.SetMemoryLimit(-1); got != tc.want {
			t.Errorf("%s: limit = %d, want %d", tc.name, got, tc.want)
		}
	}
}

func TestMemoryInUseIgnoresGarbage(t *testing.T) {
	const limit = 512 << 20
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(limit))
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	inUse := memoryInUse()
	runtime.GC()
	before := inUse()

	runtime.KeepAlive(make([]byte, limit/4))
	if growth := inUse() - before; growth > 0.05 {
		t.Errorf("uncollected garbage raised usage by %.2f, want 0", growth)
	}

	live := make([]byte, limit/4)
	runtime.GC()
	if growth := inUse() - before; math.Abs(growth-0.25) > 0.05 {
		t.Errorf("live data raised usage by %.2f, want 0.25", growth)
	}
	runtime.KeepAlive(live)
}
