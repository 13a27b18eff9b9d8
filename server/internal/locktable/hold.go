package locktable

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/hashindex"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/list"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// hold links a grant to one lock. It contains no pointers, so the garbage collector does not scan
// the slab of holds.
type hold struct {
	grant   grantRef
	target  uint32                   // an ownerHoldsRef if grouped, otherwise a lockRef
	links   list.ChainLinks[holdRef] // in contention.holds
	next    holdRef                  // the grant's next hold in name order
	grouped bool                     // the hold is counted in an ownerHolds
	mode    lockcmd.Mode
	named   lockcmd.Mode // the requested mode; None if the hold is only implied
	ending  bool
}

// ownerHolds groups the holds of one owner on one lock (HF-3.2). It is created when the owner gets
// a second hold there.
type ownerHolds struct {
	owner         *owner
	lock          lockRef
	live          modeCounts // holds that are not ending
	ending        modeCounts // holds of ending grants
	effectiveMode            // cached joins of the counts
	holds         int32
	members       holdRef // the XOR of the holds, which identifies the last one that remains
}

// effectiveMode is the combined mode of an owner's holds on a lock. The fields differ only while
// one of those holds is marked as ending.
type effectiveMode struct {
	cover   lockcmd.Mode // join of the live holds; satisfies the owner's own claims
	exclude lockcmd.Mode // join of all holds; blocks other owners
}

func (t *Table) holdLinks(n holdRef) *list.ChainLinks[holdRef] { return &t.holds.At(n).links }

func (t *Table) grantOf(h *hold) *grant { return t.store.grants.At(h.grant) }

func (t *Table) ownerOf(h *hold) *owner { return t.grantOf(h).owner }

func (t *Table) lockOf(h *hold) *lock { return t.locks.At(t.lockRefOf(h)) }

func (t *Table) lockRefOf(h *hold) lockRef {
	if h.grouped {
		return t.holdGroups.At(ownerHoldsRef(h.target)).lock
	}
	return lockRef(h.target)
}

// Table.holdIndex maps an inflated lock and an owner to a holdRef, or to an ownerHoldsRef with
// groupBit set. It contains only owners for which isIndexed is true.
const groupBit = 1 << 31

// maxUnindexedHolds is the largest number of holds that findHolds scans linearly.
const maxUnindexedHolds = 16

func (l *lock) holdHash(o *owner) uint32 { return holdHash(l.self, o.hash) }

func holdHash(l lockRef, owner uint32) uint32 { return hashindex.HashPair(uint64(l), uint64(owner)) }

func (t *Table) hashOfHold(n uint32) uint32 {
	if n&groupBit != 0 {
		s := t.holdGroups.At(ownerHoldsRef(n &^ groupBit))
		return holdHash(s.lock, s.owner.hash)
	}
	h := t.holds.At(holdRef(n))
	return holdHash(t.lockRefOf(h), t.ownerOf(h).hash)
}

// findHolds returns the owner's hold or group on an inflated lock, encoded as in Table.holdIndex.
// It returns 0 if the owner holds nothing there.
func (t *Table) findHolds(l *lock, o *owner) uint32 {
	if o.grants.Len == 0 {
		return 0
	}
	if sole := o.soleGrant; sole != 0 {
		n := t.store.grants.At(sole).holds
		for n != 0 && t.lockRefOf(t.holds.At(n)) != l.self {
			n = t.holds.At(n).next
		}
		return uint32(n)
	}
	return t.holdIndex.Find(l.holdHash(o), func(n uint32) bool {
		if n&groupBit != 0 {
			s := t.holdGroups.At(ownerHoldsRef(n &^ groupBit))
			return s.owner == o && s.lock == l.self
		}
		h := t.holds.At(holdRef(n))
		return t.lockRefOf(h) == l.self && t.grantOf(h).owner == o
	})
}

func (t *Table) indexHold(l *lock, o *owner, n uint32) {
	if o.isIndexed() {
		t.holdIndex.Add(l.holdHash(o), n)
	}
}

func (t *Table) unindexHold(l *lock, o *owner, n uint32) {
	if o.isIndexed() {
		t.holdIndex.Remove(l.holdHash(o), n)
	}
}

// dropHolds removes a grant from all its locks and from its owner.
func (t *Table) dropHolds(g *grant) {
	o := g.owner
	for n := g.holds; n != 0; n = g.holds {
		h := t.holds.At(n)
		g.holds = h.next
		t.dropHold(n, h, o)
	}
	if g.holdsByName != nil {
		g.holdsByName = nil
	}
	o.removeGrant(g)
}

// modeOf returns the owner's effective mode and its number of holds on the lock.
func (l *lock) modeOf(o *owner) (s effectiveMode, holds int32) {
	t := l.ns.t
	if !l.inflated() {
		if h := l.soleHold(); h != nil && t.grantOf(h).owner == o {
			return h.effective(), 1
		}
		return effectiveMode{}, 0
	}
	n := t.findHolds(l, o)
	switch {
	case n == 0:
		return effectiveMode{}, 0
	case n&groupBit != 0:
		s := t.holdGroups.At(ownerHoldsRef(n &^ groupBit))
		return s.effectiveMode, s.holds
	default:
		return t.holds.At(holdRef(n)).effective(), 1
	}
}

// ownConflicts counts the owner's holds on the lock that conflict with m.
func (l *lock) ownConflicts(o *owner, m lockcmd.Mode) int32 {
	if _, holds := l.modeOf(o); holds == 0 {
		return 0
	}
	if h := l.onlyHoldOf(o); h != nil {
		if m.Compatible(h.mode) {
			return 0
		}
		return 1
	}
	s := l.ns.t.holdGroups.At(ownerHoldsRef(l.ns.t.findHolds(l, o) &^ groupBit))
	return s.live.conflicting(m) + s.ending.conflicting(m)
}

// effective returns the effective mode of an owner whose only hold on the lock is h.
func (h *hold) effective() effectiveMode {
	if h.ending {
		return effectiveMode{exclude: h.mode}
	}
	return effectiveMode{cover: h.mode, exclude: h.mode}
}

// onlyHoldOf returns the owner's hold, or nil if it has several. The owner must hold the lock.
func (l *lock) onlyHoldOf(o *owner) *hold {
	t := l.ns.t
	if !l.inflated() {
		return l.soleHold()
	}
	n := t.findHolds(l, o)
	if n&groupBit == 0 {
		return t.holds.At(holdRef(n))
	}
	if s := t.holdGroups.At(ownerHoldsRef(n &^ groupBit)); s.holds == 1 {
		return t.holds.At(s.members)
	}
	return nil
}

// coverOf returns the join of the owner's live holds on the lock (HF-3.2).
func (l *lock) coverOf(o *owner) lockcmd.Mode {
	s, _ := l.modeOf(o)
	return s.cover
}

// addHold adds a newly allocated hold to a lock.
func (t *Table) addHold(n holdRef, h *hold, o *owner, l *lock, mode lockcmd.Mode) {
	t.meter.add(holdSteps)
	h.target, h.mode = uint32(l.self), mode
	if l.soleRef == 0 && !l.inflated() { // the lock is unused
		l.soleRef = n
		return
	}
	l.inflate()
	l.holds.PushBack(n, &h.links, t.holdLinks(l.holds.Last))
	l.held[mode]++
	l.markNestedSuspects(t.grantOf(h), o)
	existing := t.findHolds(l, o)
	if existing == 0 {
		t.indexHold(l, o, uint32(n))
		l.ownerModeChanged(o, effectiveMode{}, h.effective())
		return
	}
	if existing&groupBit == 0 {
		existing = uint32(t.newHoldGroup(l, o, holdRef(existing)))
	}
	h.target, h.grouped = existing&^groupBit, true
	s := t.holdGroups.At(ownerHoldsRef(h.target))
	before := s.effectiveMode
	s.count(h, +1)
	s.members ^= n
	l.ownerModeChanged(o, before, s.effectiveMode)
}

// newHoldGroup replaces an owner's only hold on a lock with a group that contains it.
func (t *Table) newHoldGroup(l *lock, o *owner, only holdRef) ownerHoldsRef {
	n, s := t.holdGroups.Alloc()
	h := t.holds.At(only)
	s.owner, s.lock, s.members = o, l.self, only
	s.count(h, +1)
	h.target, h.grouped = uint32(n), true
	t.holdIndex.Replace(l.holdHash(o), uint32(only), uint32(n)|groupBit)
	return n
}

// dropHold removes a hold from its lock and frees it. The caller must unlink it from the grant.
func (t *Table) dropHold(n holdRef, h *hold, o *owner) {
	l := t.lockOf(h)
	t.meter.add(holdSteps)
	o.session.tenant.chargeBytes(-holdBytes(l.name))
	if l.inflated() {
		t.unlinkHold(n, h, o, l)
	} else {
		l.soleRef = 0
	}
	t.holds.Free(n)
	l.compact()
}

// unlinkHold removes a hold from an inflated lock.
func (t *Table) unlinkHold(n holdRef, h *hold, o *owner, l *lock) {
	if l.semaphore != nil {
		l.semaphore.removeHolder(t.grantOf(h))
	}
	l.wakeNested(h.mode, o)
	l.holds.Remove(&h.links, t.holdLinks(h.links.Prev), t.holdLinks(h.links.Next))
	l.held[h.mode]--
	if !h.grouped {
		l.ownerModeChanged(o, h.effective(), effectiveMode{})
		t.unindexHold(l, o, uint32(n))
		return
	}
	s := t.holdGroups.At(ownerHoldsRef(h.target))
	before := s.effectiveMode
	s.count(h, -1)
	s.members ^= n
	l.ownerModeChanged(o, before, s.effectiveMode)
	if s.holds == 0 {
		t.unindexHold(l, o, h.target|groupBit)
		t.holdGroups.Free(ownerHoldsRef(h.target))
	}
}

// setHold changes a hold's mode or ending flag and updates the lock's counts and waiters.
func (t *Table) setHold(h *hold, mode lockcmd.Mode, ending bool) {
	l, old := t.lockOf(h), *h
	t.meter.add(lookupSteps)
	if !mode.Covers(h.mode) {
		l.wakeNested(h.mode, t.grantOf(h).owner)
	}
	if !h.mode.Covers(mode) {
		l.markNestedSuspects(t.grantOf(h), t.ownerOf(h))
	}
	h.mode, h.ending = mode, ending
	if !l.inflated() {
		return
	}
	l.held[old.mode]--
	l.held[mode]++
	before, after := old.effective(), h.effective()
	if h.grouped {
		s := t.holdGroups.At(ownerHoldsRef(h.target))
		before = s.effectiveMode
		s.count(h, +1)
		s.count(&old, -1)
		after = s.effectiveMode
	}
	l.ownerModeChanged(t.ownerOf(h), before, after)
}

// count adds a hold to the group if n is +1, and removes it if n is -1.
func (s *ownerHolds) count(h *hold, n int32) {
	counts := &s.live
	if h.ending {
		counts = &s.ending
	}
	s.holds += n
	before := counts[h.mode]
	counts[h.mode] += n
	if before == 0 || counts[h.mode] == 0 { // the set of modes changed
		s.cover = s.live.join()
		s.exclude = s.cover.Join(s.ending.join())
	}
}

// ownerModeChanged updates an inflated lock after an owner's effective mode has changed. It wakes
// waiters and schedules a deadlock search as needed.
func (l *lock) ownerModeChanged(o *owner, before, after effectiveMode) {
	l.owners[before.exclude]--
	l.owners[after.exclude]++
	l.updateOverlap()
	if l.queued == 0 {
		return
	}
	if !after.exclude.Covers(before.exclude) {
		l.wake(before.exclude)
	}
	if after.exclude != before.exclude { // the waiters' hard edges to o changed
		l.ns.markSuspect(o)
	}
	if after.cover != before.cover {
		l.updateSatisfied(o, after.cover)
	}
}

// updateSatisfied recomputes which of the owner's entries on this lock its new mode satisfies
// (HF-4.3).
func (l *lock) updateSatisfied(o *owner, cover lockcmd.Mode) {
	for qe := range o.entriesAt(l) {
		if qe.satisfied == cover.Covers(qe.mode) {
			continue
		}
		qe.satisfied = !qe.satisfied
		if qe.satisfied {
			l.waiting[qe.mode]--
			l.wake(qe.mode)
			l.ns.wokenRequests = append(l.ns.wokenRequests, qe.request)
		} else {
			l.waiting[qe.mode]++
			l.ns.markSuspect(o)
		}
	}
}
