// Package capacity keeps the lock table within the memory of the nodes (HF-10.6, HF-16.11).
//
// Every node stores the whole table, so a table that outgrows memory would crash all nodes, and again on
// every restart. The leader prevents this with two values. They go through the log, which keeps Apply
// deterministic:
//
//   - The capacity follows the free memory. The table divides it among the principals.
//   - The memory-full flag is the last resort. It makes the table reject new sessions, grants and waiters.
package capacity

import (
	"context"
	"log/slog"
	"runtime"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/sleep"
)

// Fractions of the memory limit at which the flag is set and cleared. The gap prevents flapping.
const (
	memoryHighWatermark = 0.85
	memoryLowWatermark  = 0.75
)

// minFlaggedLimit is the smallest memory limit at which the flag is set. Below it, log entries and watch
// events alone can fill most of a busy node's heap, so only the capacity limits the table.
const minFlaggedLimit = 200 << 20

const (
	// CheckInterval is the time between two checks of the memory.
	CheckInterval = 100 * time.Millisecond
	// fullCheckInterval applies while the flag is set, because each check then forces a garbage collection.
	fullCheckInterval = time.Second
)

// Config holds the dependencies of Run. All functions and the logger are required.
type Config struct {
	// MemoryLimit is the node's memory limit in bytes. 0 means unlimited.
	MemoryLimit int64
	// MemoryInUse returns the fraction of the limit (0 to 1) in use after the last garbage collection.
	MemoryInUse func() float64
	// View calls read with the local lock table.
	View func(read func(locktable.Table))
	// IsLeader reports whether this node is the leader and accepts commands.
	IsLeader func() bool
	// Submit proposes a command on the node's own behalf and waits until it is applied.
	Submit func(context.Context, lockcmd.Command) error
	Logger *slog.Logger
}

// Run maintains the capacity and the memory-full flag until ctx is done. It must run on every node, because
// a follower tracks what it will need as the leader.
func Run(ctx context.Context, config Config) {
	w := monitor{Config: config}
	for interval := CheckInterval; sleep.For(ctx, interval); {
		interval = CheckInterval
		if w.check(ctx) {
			interval = fullCheckInterval
		}
	}
}

// monitor holds the state of Run.
type monitor struct {
	Config
	capacity estimator
	peakSize int // max of sessions + grants + waiters since the flag was set
}

// check updates the flag on the leader, and reports whether it was set before. A follower returns
// false and only tracks peakSize, which it needs if it becomes the leader.
func (w *monitor) check(ctx context.Context) (wasFull bool) {
	var status locktable.Status
	w.View(func(t locktable.Table) { status = t.Status() })
	w.updateCapacity(ctx, &status)
	size := status.Sessions + status.Grants + status.Waiting
	full := status.MemoryFull
	if !full || size > w.peakSize {
		w.peakSize = size
	}
	if !w.IsLeader() {
		return false
	}
	if !full {
		if w.isFull() && w.set(ctx, true) {
			w.Logger.Error("memory is full; rejecting new sessions, grants and waiters",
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
	if w.MemoryInUse() < threshold && w.set(ctx, false) {
		w.Logger.Info("memory pressure ended; accepting new sessions, grants and waiters")
	}
	return true
}

func (w *monitor) isFull() bool {
	limit := w.MemoryLimit
	return (limit == 0 || limit >= minFlaggedLimit) && w.MemoryInUse() > memoryHighWatermark
}

// set replicates the memory-full flag and reports whether it succeeded.
func (w *monitor) set(ctx context.Context, full bool) bool {
	err := w.Submit(ctx, &lockcmd.SetMemoryFull{Full: full})
	if err != nil {
		w.Logger.Debug("failed to update the memory-full flag", "error", err)
	}
	return err == nil
}
