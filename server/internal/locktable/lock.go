package locktable

import (
	"iter"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/list"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// lock is the derived state of one name. It exists only while the name has a hold, a waiter or a
// tombstone (HF-1.4).
//
// Most locks have a single hold and nothing else. They store it in soleRef and share their
// namespace's empty contention. Like a JVM monitor, a lock is inflated when it needs more. The
// contention fields may always be read, but may be written only after inflate.
type lock struct {
	name    string
	self    lockRef
	hash    uint32   // of namespace and name
	slot    nameSlot // position in namespace.names
	soleRef holdRef  // the only hold; always 0 while the lock is inflated
	*contention
}

// contention holds the holder list, the wait queue and the tombstones of an inflated lock. Its
// per-mode counts make a compatibility check independent of the number of holders.
type contention struct {
	ns         *namespace
	lock       *lock               // nil in the shared value and after deflate
	holds      list.Chain[holdRef] // in grant ID order
	parent     *lock               // cached; valid because every claim here implies one on the parent
	owners     modeCounts          // owners by effectiveMode.exclude
	held       modeCounts          // holds by mode
	tombstones *tombstonesByGrant  // nil if empty
	delayed    modeCounts          // tombstones by mode
	minHolds   modeCounts          // those of delayed that have minHoldOnly
	imposed    modeCounts          // those of delayed that are imposed
	semaphore  *semaphore          // nil unless permits are claimed on this name

	first, last *queueEntry
	firstOf     [lockcmd.ModeCount]*queueEntry // per-mode lists, which let scans skip compatible entries
	lastOf      [lockcmd.ModeCount]*queueEntry
	queued      int        // queue length
	simple      int        // entries of simple waiters for this name; see deadlock_prune.go
	within      int        // entries of owners whose only request is within this subtree
	waiting     modeCounts // unsatisfied entries by mode

	nested     int32 // entries of requests that have parents
	overlapped bool  // different owners hold incompatible modes: see nested.go

	// Entries in the woken modes, starting at scanFrom, may have become grantable. isWoken is true
	// while the lock is in namespace.wokenLocks.
	woken    [lockcmd.ModeCount]bool
	isWoken  bool
	scanFrom *queueEntry

	scanPos uint32 // one-based index into waitForGraph.scans; 0 between searches
}

// compact frees an unused lock (HF-1.4) and deflates a lock that has only one named hold left. A
// lock with one implied hold stays inflated, because ancestors are usually shared again soon.
func (l *lock) compact() {
	if l.contention == nil { // already freed
		return
	}
	if l.semaphore != nil && !l.removeUnusedSemaphore() {
		return
	}
	if l.holds.Len > 1 || l.queued > 0 || l.tombstones != nil {
		return
	}
	if l.inflated() {
		if l.holds.Len == 1 && l.ns.t.holds.At(l.holds.First).named == lockcmd.None {
			return
		}
		l.deflate()
	}
	if ns := l.ns; l.soleRef == 0 {
		ns.t.meter.add(lockSteps)
		ns.t.lockIndex.Remove(l.hash, uint32(l.self))
		ns.names.remove(l)
		ns.t.locks.Free(l.self)
	}
}

func (l *lock) inflated() bool { return l.lock != nil }

// inflate gives the lock its own contention. It must be called before adding a second hold, a
// waiter or a tombstone.
func (l *lock) inflate() {
	if l.inflated() {
		return
	}
	t, n := l.ns.t, l.soleRef
	l.contention, l.soleRef = &contention{ns: l.ns, lock: l}, 0
	if n != 0 {
		h := t.holds.At(n)
		l.holds.PushBack(n, &h.links, t.holdLinks(l.holds.Last))
		l.held[h.mode]++
		l.owners[h.mode]++
		t.indexHold(l, t.ownerOf(h), uint32(n))
	}
}

// deflate undoes inflate. The lock must have at most one hold and no waiters or tombstones.
func (l *lock) deflate() {
	t := l.ns.t
	l.soleRef = l.holds.First
	if l.soleRef != 0 {
		h := t.holds.At(l.soleRef)
		if o := t.ownerOf(h); o.isIndexed() {
			t.unindexHold(l, o, t.findHolds(l, o))
		}
		if h.grouped {
			t.holdGroups.Free(ownerHoldsRef(h.target))
			h.target, h.grouped = uint32(l.self), false
		}
	}
	l.contention.lock = nil
	l.contention = l.ns.noContention
}

// soleHold returns the hold of a lock that is not inflated, or nil.
func (l *lock) soleHold() *hold {
	if l.soleRef == 0 {
		return nil
	}
	return l.ns.t.holds.At(l.soleRef)
}

// firstHold returns the hold of the oldest grant, or 0.
func (l *lock) firstHold() holdRef { return max(l.soleRef, l.holds.First) }

// holders returns the number of grants that hold the lock.
func (l *lock) holders() int { return int(l.holds.Len + uint32(min(l.soleRef, 1))) }

// conflictingOwners counts the owners whose effective mode conflicts with m.
func (l *lock) conflictingOwners(m lockcmd.Mode) int32 {
	if h := l.soleHold(); h != nil && !m.Compatible(h.mode) {
		return 1
	}
	return l.owners.conflicting(m)
}

// conflictingHolds counts the holds that conflict with m.
func (l *lock) conflictingHolds(m lockcmd.Mode) int32 {
	if h := l.soleHold(); h != nil && !m.Compatible(h.mode) {
		return 1
	}
	return l.held.conflicting(m)
}

// eachHold yields the lock's holds in grant ID order.
func (l *lock) eachHold() iter.Seq[*hold] {
	return func(yield func(*hold) bool) {
		for n := l.firstHold(); n != 0; {
			h := l.ns.t.holds.At(n)
			n = h.links.Next
			l.ns.t.meter.visit(1)
			if !yield(h) {
				return
			}
		}
	}
}
