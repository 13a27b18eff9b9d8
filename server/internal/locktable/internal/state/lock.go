package state

import (
	"iter"

	"github.com/tidwall/btree"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/list"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Lock is the derived state of one name. It exists only while the name has a hold, a waiter or a
// tombstone (HF-1.4).
//
// Most locks have a single hold and nothing else. They store it in SoleRef and share their
// namespace's empty contention. Like a JVM monitor, a lock is inflated when it needs more. The
// contention fields may always be read, but may be written only after inflate.
type Lock struct {
	Name    string
	Self    LockRef
	hash    uint32   // of namespace and name
	Slot    NameSlot // position in Namespace.Names
	SoleRef HoldRef  // the only hold; always 0 while the lock is inflated
	*Contention
}

// Contention holds the holder list, the wait queue and the tombstones of an inflated lock. Its
// per-mode counts make a compatibility check independent of the number of holders.
type Contention struct {
	NS         *Namespace
	Lock       *Lock                                   // nil in the shared value and after deflate
	Holds      list.Chain[HoldRef]                     // in grant ID order
	Parent     *Lock                                   // cached; valid because every claim here implies one on the parent
	Owners     ModeCounts                              // owners by EffectiveMode.Exclude
	Held       ModeCounts                              // holds by mode
	Tombstones *btree.Map[lockcmd.GrantID, *Tombstone] // nil if empty
	Delayed    ModeCounts                              // tombstones by mode
	MinHolds   ModeCounts                              // those of delayed that have MinHoldOnly
	Imposed    ModeCounts                              // those of delayed that are imposed
	Semaphore  *Semaphore                              // nil unless permits are claimed on this name

	First, Last *QueueEntry
	FirstOf     [lockcmd.ModeCount]*QueueEntry // per-mode lists, which let scans skip compatible entries
	LastOf      [lockcmd.ModeCount]*QueueEntry
	Queued      int        // queue length
	Simple      int        // entries of simple waiters for this name; see deadlock/prune.go
	Within      int        // entries of owners whose only request is within this subtree
	Waiting     ModeCounts // unsatisfied entries by mode

	Nested     int32 // entries of requests that have parents
	Overlapped bool  // different owners hold incompatible modes: see conflict/nested.go

	// Entries in the woken modes, starting at ScanFrom, may have become grantable. IsWoken is true
	// while the lock is in Namespace.WokenLocks.
	Woken    [lockcmd.ModeCount]bool
	IsWoken  bool
	ScanFrom *QueueEntry

	ScanPos uint32 // one-based index into waitForGraph.scans; 0 between searches
}

// compact frees an unused lock (HF-1.4) and deflates a lock that has only one named hold left. A
// lock with one implied hold stays inflated, because ancestors are usually shared again soon.
func (l *Lock) compact() {
	if l.Contention == nil { // already freed
		return
	}
	if l.Semaphore != nil && !l.RemoveUnusedSemaphore() {
		return
	}
	if l.Holds.Len > 1 || l.Queued > 0 || l.Tombstones != nil {
		return
	}
	if l.Inflated() {
		if l.Holds.Len == 1 && l.NS.State.Holds.At(l.Holds.First).Named == lockcmd.None {
			return
		}
		l.deflate()
	}
	if ns := l.NS; l.SoleRef == 0 {
		ns.State.Meter.Add(lockSteps)
		ns.State.LockIndex.Remove(l.hash, uint32(l.Self))
		ns.Names.remove(l)
		ns.State.Locks.Free(l.Self)
	}
}

func (l *Lock) Inflated() bool { return l.Lock != nil }

// inflate gives the lock its own contention. It must be called before adding a second hold, a
// waiter or a tombstone.
func (l *Lock) inflate() {
	if l.Inflated() {
		return
	}
	st, n := l.NS.State, l.SoleRef
	l.Contention, l.SoleRef = &Contention{NS: l.NS, Lock: l}, 0
	if n != 0 {
		h := st.Holds.At(n)
		l.Holds.PushBack(n, &h.Links, st.holdLinks(l.Holds.Last))
		l.Held[h.Mode]++
		l.Owners[h.Mode]++
		st.indexHold(l, st.OwnerOf(h), uint32(n))
	}
}

// deflate undoes inflate. The lock must have at most one hold and no waiters or tombstones.
func (l *Lock) deflate() {
	st := l.NS.State
	l.SoleRef = l.Holds.First
	if l.SoleRef != 0 {
		h := st.Holds.At(l.SoleRef)
		if o := st.OwnerOf(h); o.IsIndexed() {
			st.unindexHold(l, o, st.FindHolds(l, o))
		}
		if h.Grouped {
			st.HoldGroups.Free(OwnerHoldsRef(h.target))
			h.target, h.Grouped = uint32(l.Self), false
		}
	}
	l.Contention.Lock = nil
	l.Contention = l.NS.NoContention
}

// soleHold returns the hold of a lock that is not inflated, or nil.
func (l *Lock) soleHold() *Hold {
	if l.SoleRef == 0 {
		return nil
	}
	return l.NS.State.Holds.At(l.SoleRef)
}

// FirstHold returns the hold of the oldest grant, or 0.
func (l *Lock) FirstHold() HoldRef { return max(l.SoleRef, l.Holds.First) }

// Holders returns the number of grants that hold the lock.
func (l *Lock) Holders() int { return int(l.Holds.Len + uint32(min(l.SoleRef, 1))) }

// ConflictingOwners counts the owners whose effective mode conflicts with m.
func (l *Lock) ConflictingOwners(m lockcmd.Mode) int32 {
	if h := l.soleHold(); h != nil && !m.Compatible(h.Mode) {
		return 1
	}
	return l.Owners.Conflicting(m)
}

// ConflictingHolds counts the holds that conflict with m.
func (l *Lock) ConflictingHolds(m lockcmd.Mode) int32 {
	if h := l.soleHold(); h != nil && !m.Compatible(h.Mode) {
		return 1
	}
	return l.Held.Conflicting(m)
}

// EachHold yields the lock's holds in grant ID order.
func (l *Lock) EachHold() iter.Seq[*Hold] {
	return func(yield func(*Hold) bool) {
		for n := l.FirstHold(); n != 0; {
			h := l.NS.State.Holds.At(n)
			n = h.Links.Next
			l.NS.State.Meter.Visit(1)
			if !yield(h) {
				return
			}
		}
	}
}

// ModeCounts holds one counter per mode.
type ModeCounts [lockcmd.ModeCount]int32

// Conflicting sums the counters of the modes that conflict with m. It unrolls the compatibility
// matrix because it runs at every step of a deadlock search.
func (c *ModeCounts) Conflicting(m lockcmd.Mode) int32 {
	switch m {
	case lockcmd.IS:
		return c[lockcmd.X]
	case lockcmd.IX:
		return c[lockcmd.S] + c[lockcmd.SIX] + c[lockcmd.X]
	case lockcmd.S:
		return c[lockcmd.IX] + c[lockcmd.SIX] + c[lockcmd.X]
	case lockcmd.SIX:
		return c[lockcmd.IX] + c[lockcmd.S] + c[lockcmd.SIX] + c[lockcmd.X]
	case lockcmd.X:
		return c[lockcmd.IS] + c[lockcmd.IX] + c[lockcmd.S] + c[lockcmd.SIX] + c[lockcmd.X]
	default:
		return 0
	}
}

// Join returns the join of the modes with a positive count.
func (c *ModeCounts) Join() lockcmd.Mode {
	m := lockcmd.None
	for other := lockcmd.IS; other < lockcmd.ModeCount; other++ {
		if c[other] > 0 {
			m = m.Join(other)
		}
	}
	return m
}

// KeepCompatible zeroes the counters of the modes that conflict with m.
func (c *ModeCounts) KeepCompatible(m lockcmd.Mode) {
	for other := range c {
		if !m.Compatible(lockcmd.Mode(other)) {
			c[other] = 0
		}
	}
}
