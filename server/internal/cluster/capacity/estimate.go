package capacity

import (
	"context"
	"math"
	"runtime"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
)

// The lock table divides a capacity among the principals (HF-16.11). It counts nominal sizes, of which
// a small lock uses a fifth and other state up to twice as much. The leader therefore keeps the capacity at
// the bytes that are counted now, plus those that fit below the watermark at their nominal size, and
// below the memory limit in the worst case.

const (
	capacityWatermark = 0.8 // fraction of the memory limit at which no capacity is free
	maxBytesPerCount  = 2   // memory per counted byte; see TestByteQuotaBoundsMemory

	// The lowest capacity and the minimum share are these fractions of the memory limit. The former keeps
	// connections and buffers, which have their own limits, from displacing all locks.
	minCapacityDivisor = 8
	minShareDivisor    = 1024

	headroomShares = 8 // minimum shares that stay free when the capacity falls
)

// estimator holds the state of updateCapacity.
type estimator struct {
	inUse    float64             // Config.MemoryInUse as of the last garbage collection
	measured lockcmd.MemoryUsage // the table at the time of that collection
	previous lockcmd.MemoryUsage // the table at the last check
	atShare  bool                // some principal was at its share at the last check
}

// estimate returns the capacity of a node with the given memory limit. inUse changes only with a garbage
// collection, so the table's growth since then is not part of it.
func (m *estimator) estimate(limit int64, inUse float64, now lockcmd.MemoryUsage) lockcmd.Capacity {
	if inUse != m.inUse {
		m.inUse, m.measured = inUse, m.previous
	}
	m.previous = now
	free := int64(min(capacityWatermark-inUse, (1-inUse)/maxBytesPerCount) * float64(limit))
	// Freed state may have used less than it counted for, so it adds nothing before it has been measured.
	// Reserved bytes are not allocated yet, so they must fit into the free memory.
	allocated := min(now.Bytes-now.Reserved, m.measured.Bytes-m.measured.Reserved)
	return lockcmd.Capacity{
		Bytes: uint64(max(allocated+free, limit/minCapacityDivisor)), MinShare: uint64(limit / minShareDivisor),
	}
}

// keepHeadroom stops the capacity from falling below the bytes in use and a little more. Buffers and garbage
// can raise a measurement above the watermark. That must stop the principals that have filled the table, and
// their shares already do. A lower capacity would also reject those that hold almost nothing.
func keepHeadroom(current, want lockcmd.Capacity, used int64) lockcmd.Capacity {
	want.Bytes = max(want.Bytes, min(current.Bytes, uint64(used)+headroomShares*want.MinShare))
	return want
}

// isStale reports whether the table has changed so much that it must be measured again. Otherwise, requests
// could be rejected while there is memory for them, and would allocate too little to trigger a collection.
func (m *estimator) isStale(c lockcmd.Capacity) bool {
	used := m.previous.Bytes
	room := int64(c.Bytes) - used - used/lockcmd.ShareFactor // for a single principal
	hasGrown := used-m.measured.Bytes > max(room/3, used/100)
	hasShrunk := m.inUse > capacityWatermark/2 && 10*used < 9*m.measured.Bytes
	return hasGrown || hasShrunk
}

// needsUpdate reports whether the free capacity is off by over an eighth, and by more than a minimum share.
func needsUpdate(current, want lockcmd.Capacity, used int64) bool {
	difference, free := int64(want.Bytes)-int64(current.Bytes), int64(want.Bytes)-used
	return current.MinShare != want.MinShare || max(difference, -difference) > max(free/8, int64(want.MinShare))
}

// updateCapacity replicates the capacity if this node is the leader. A follower only tracks its usage.
func (w *monitor) updateCapacity(ctx context.Context, status *locktable.Status) {
	var want lockcmd.Capacity
	if limit := w.MemoryLimit; limit > 0 && limit < math.MaxInt64 {
		want = w.capacity.estimate(limit, w.MemoryInUse(), status.Memory)
		want = keepHeadroom(status.Capacity, want, status.Memory.Bytes)
	}
	if !w.IsLeader() {
		return
	}
	if needsUpdate(status.Capacity, want, status.Memory.Bytes) {
		if err := w.Submit(ctx, &lockcmd.SetCapacity{Capacity: want}); err != nil {
			w.Logger.Debug("failed to update the capacity", "error", err)
		}
	}
	if want.Bytes > 0 && w.capacity.isStale(want) {
		w.capacity.measured = status.Memory
		runtime.GC()
	}
	var principal string
	wasAtShare := w.capacity.atShare
	w.View(func(t locktable.Table) { principal, w.capacity.atShare = view.LargestPrincipal(t) })
	if w.capacity.atShare && !wasAtShare {
		w.Logger.Warn("a principal has reached its share of memory; rejecting its new sessions, grants and waiters", "principal", principal)
	}
}
