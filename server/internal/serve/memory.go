package serve

import (
	"context"
	"runtime"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

// Every node stores the whole lock table, so a table that outgrows memory would crash all nodes,
// and again on every restart. To prevent this, the leader sets a memory-full flag that makes the
// table reject new sessions, grants and waiters. The flag goes through the log, which keeps Apply
// deterministic (HF-10.6, ADR 26).

// Fractions of the memory limit at which the flag is set and cleared. The gap prevents flapping.
const (
	memoryHighWatermark = 0.85
	memoryLowWatermark  = 0.75
)

// minFlaggedLimit is the smallest memory limit at which the flag is set. Below it, log entries and watch
// events alone can fill most of a busy node's heap, so only the capacity limits the table.
const minFlaggedLimit = 200 << 20

const (
	memoryCheckInterval = 100 * time.Millisecond
	fullCheckInterval   = time.Second
)

// watchMemory maintains the capacity and the memory-full flag. It checks less often while the flag is set, because
// each check then forces a garbage collection.
func (s *Server) watchMemory(ctx context.Context) {
	w := memoryMonitor{Server: s}
	for interval := memoryCheckInterval; ; {
		select {
		case <-time.After(interval):
		case <-ctx.Done():
			return
		}
		interval = memoryCheckInterval
		if w.check(ctx) {
			interval = fullCheckInterval
		}
	}
}

// memoryMonitor holds the state of watchMemory.
type memoryMonitor struct {
	*Server
	capacity capacityMonitor
	peakSize int // max of sessions + grants + waiters since the flag was set
}

// check updates the flag on the leader, and reports whether it was set before. A follower returns
// false and only tracks peakSize, which it needs if it becomes the leader.
func (w *memoryMonitor) check(ctx context.Context) (wasFull bool) {
	var status locktable.Status
	w.node.View(func(t *locktable.Table) { status = t.Status() })
	w.updateCapacity(ctx, &status)
	size := status.Sessions + status.Grants + status.Waiting
	full := status.MemoryFull
	if !full || size > w.peakSize {
		w.peakSize = size
	}
	if !w.proposer.IsLeader() {
		return false
	}
	if !full {
		if w.isFull() && w.set(ctx, true) {
			w.log.Error("memory is full; rejecting new sessions, grants and waiters",
				"sessions", status.Sessions, "grants", status.Grants, "waiters", status.Waiting)
		}
		return false
	}
	// A node that rejects requests allocates too little to trigger a collection.
	runtime.GC()
	threshold := memoryLowWatermark
	// If the table has shrunk by over 10%, it has free slots that the Go runtime still counts as
	// used, so usage may never fall to the low watermark.
	if 10*size < 9*w.peakSize {
		threshold = memoryHighWatermark
	}
	if w.config.MemoryInUse() < threshold && w.set(ctx, false) {
		w.log.Info("memory pressure ended; accepting new sessions, grants and waiters")
	}
	return true
}

func (w *memoryMonitor) isFull() bool {
	limit := w.config.MemoryLimit
	return (limit == 0 || limit >= minFlaggedLimit) && w.config.MemoryInUse() > memoryHighWatermark
}

// set replicates the memory-full flag and reports whether it succeeded.
func (w *memoryMonitor) set(ctx context.Context, full bool) bool {
	err := w.submit(ctx, &locktable.SetMemoryFull{Full: full})
	if err != nil {
		w.log.Debug("failed to update the memory-full flag", "error", err)
	}
	return err == nil
}
