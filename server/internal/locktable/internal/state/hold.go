package state

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/hashindex"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/list"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Hold links a grant to one lock. It contains no pointers, so the garbage collector does not scan
// the slab of holds.
type Hold struct {
	grant   GrantRef
	target  uint32                   // an OwnerHoldsRef if grouped, otherwise a LockRef
	Links   list.ChainLinks[HoldRef] // in Contention.Holds
	Next    HoldRef                  // the grant's next hold in name order
	Grouped bool                     // the hold is counted in an OwnerHolds
	Mode    lockcmd.Mode
	Named   lockcmd.Mode // the requested mode; None if the hold is only implied
	Ending  bool
}

// OwnerHolds groups the holds of one owner on one lock (HF-3.2). It is created when the owner gets
// a second hold there.
type OwnerHolds struct {
	owner         *Owner
	lock          LockRef
	Live          ModeCounts // holds that are not ending
	ending        ModeCounts // holds of ending grants
	EffectiveMode            // cached joins of the counts
	holds         int32
	members       HoldRef // the XOR of the holds, which identifies the last one that remains
}

// EffectiveMode is the combined mode of an owner's holds on a lock. The fields differ only while
// one of those holds is marked as ending.
type EffectiveMode struct {
	Cover   lockcmd.Mode // join of the live holds; satisfies the owner's own claims
	Exclude lockcmd.Mode // join of all holds; blocks other owners
}

func (st *State) holdLinks(n HoldRef) *list.ChainLinks[HoldRef] { return &st.Holds.At(n).Links }

func (st *State) GrantOf(h *Hold) *Grant { return st.Store.Grants.At(h.grant) }

func (st *State) OwnerOf(h *Hold) *Owner { return st.GrantOf(h).Owner }

func (st *State) LockOf(h *Hold) *Lock { return st.Locks.At(st.lockRefOf(h)) }

func (st *State) lockRefOf(h *Hold) LockRef {
	if h.Grouped {
		return st.HoldGroups.At(OwnerHoldsRef(h.target)).lock
	}
	return LockRef(h.target)
}

// State.HoldIndex maps an inflated lock and an owner to a HoldRef, or to an OwnerHoldsRef with
// GroupBit set. It contains only owners for which IsIndexed is true.
const GroupBit = 1 << 31

// maxUnindexedHolds is the largest number of holds that FindHolds scans linearly.
const maxUnindexedHolds = 16

func (l *Lock) holdHash(o *Owner) uint32 { return holdHash(l.Self, o.hash) }

func holdHash(l LockRef, owner uint32) uint32 { return hashindex.HashPair(uint64(l), uint64(owner)) }

func (st *State) hashOfHold(n uint32) uint32 {
	if n&GroupBit != 0 {
		s := st.HoldGroups.At(OwnerHoldsRef(n &^ GroupBit))
		return holdHash(s.lock, s.owner.hash)
	}
	h := st.Holds.At(HoldRef(n))
	return holdHash(st.lockRefOf(h), st.OwnerOf(h).hash)
}

// FindHolds returns the owner's hold or group on an inflated lock, encoded as in State.HoldIndex.
// It returns 0 if the owner holds nothing there.
func (st *State) FindHolds(l *Lock, o *Owner) uint32 {
	if o.Grants.Len == 0 {
		return 0
	}
	if sole := o.SoleGrant; sole != 0 {
		n := st.Store.Grants.At(sole).Holds
		for n != 0 && st.lockRefOf(st.Holds.At(n)) != l.Self {
			n = st.Holds.At(n).Next
		}
		return uint32(n)
	}
	return st.HoldIndex.Find(l.holdHash(o), func(n uint32) bool {
		if n&GroupBit != 0 {
			s := st.HoldGroups.At(OwnerHoldsRef(n &^ GroupBit))
			return s.owner == o && s.lock == l.Self
		}
		h := st.Holds.At(HoldRef(n))
		return st.lockRefOf(h) == l.Self && st.GrantOf(h).Owner == o
	})
}

func (st *State) indexHold(l *Lock, o *Owner, n uint32) {
	if o.IsIndexed() {
		st.HoldIndex.Add(l.holdHash(o), n)
	}
}

func (st *State) unindexHold(l *Lock, o *Owner, n uint32) {
	if o.IsIndexed() {
		st.HoldIndex.Remove(l.holdHash(o), n)
	}
}

// DropHolds removes a grant from all its locks and from its owner.
func (st *State) DropHolds(g *Grant) {
	o := g.Owner
	for n := g.Holds; n != 0; n = g.Holds {
		h := st.Holds.At(n)
		g.Holds = h.Next
		st.DropHold(n, h, o)
	}
	if g.HoldsByName != nil {
		g.HoldsByName = nil
	}
	o.removeGrant(g)
}

// ModeOf returns the owner's effective mode and its number of holds on the lock.
func (l *Lock) ModeOf(o *Owner) (s EffectiveMode, holds int32) {
	st := l.NS.State
	if !l.Inflated() {
		if h := l.soleHold(); h != nil && st.GrantOf(h).Owner == o {
			return h.effective(), 1
		}
		return EffectiveMode{}, 0
	}
	n := st.FindHolds(l, o)
	switch {
	case n == 0:
		return EffectiveMode{}, 0
	case n&GroupBit != 0:
		s := st.HoldGroups.At(OwnerHoldsRef(n &^ GroupBit))
		return s.EffectiveMode, s.holds
	default:
		return st.Holds.At(HoldRef(n)).effective(), 1
	}
}

// OwnConflicts counts the owner's holds on the lock that conflict with m.
func (l *Lock) OwnConflicts(o *Owner, m lockcmd.Mode) int32 {
	if _, holds := l.ModeOf(o); holds == 0 {
		return 0
	}
	if h := l.OnlyHoldOf(o); h != nil {
		if m.Compatible(h.Mode) {
			return 0
		}
		return 1
	}
	s := l.NS.State.HoldGroups.At(OwnerHoldsRef(l.NS.State.FindHolds(l, o) &^ GroupBit))
	return s.Live.Conflicting(m) + s.ending.Conflicting(m)
}

// effective returns the effective mode of an owner whose only hold on the lock is h.
func (h *Hold) effective() EffectiveMode {
	if h.Ending {
		return EffectiveMode{Exclude: h.Mode}
	}
	return EffectiveMode{Cover: h.Mode, Exclude: h.Mode}
}

// OnlyHoldOf returns the owner's hold, or nil if it has several. The owner must hold the lock.
func (l *Lock) OnlyHoldOf(o *Owner) *Hold {
	st := l.NS.State
	if !l.Inflated() {
		return l.soleHold()
	}
	n := st.FindHolds(l, o)
	if n&GroupBit == 0 {
		return st.Holds.At(HoldRef(n))
	}
	if s := st.HoldGroups.At(OwnerHoldsRef(n &^ GroupBit)); s.holds == 1 {
		return st.Holds.At(s.members)
	}
	return nil
}

// CoverOf returns the join of the owner's live holds on the lock (HF-3.2).
func (l *Lock) CoverOf(o *Owner) lockcmd.Mode {
	s, _ := l.ModeOf(o)
	return s.Cover
}

// addHold adds a newly allocated hold to a lock.
func (st *State) addHold(n HoldRef, h *Hold, o *Owner, l *Lock, mode lockcmd.Mode) {
	st.Meter.Add(HoldSteps)
	h.target, h.Mode = uint32(l.Self), mode
	if l.SoleRef == 0 && !l.Inflated() { // the lock is unused
		l.SoleRef = n
		return
	}
	l.inflate()
	l.Holds.PushBack(n, &h.Links, st.holdLinks(l.Holds.Last))
	l.Held[mode]++
	l.markNestedSuspects(st.GrantOf(h), o)
	existing := st.FindHolds(l, o)
	if existing == 0 {
		st.indexHold(l, o, uint32(n))
		l.ownerModeChanged(o, EffectiveMode{}, h.effective())
		return
	}
	if existing&GroupBit == 0 {
		existing = uint32(st.newHoldGroup(l, o, HoldRef(existing)))
	}
	h.target, h.Grouped = existing&^GroupBit, true
	s := st.HoldGroups.At(OwnerHoldsRef(h.target))
	before := s.EffectiveMode
	s.count(h, +1)
	s.members ^= n
	l.ownerModeChanged(o, before, s.EffectiveMode)
}

// newHoldGroup replaces an owner's only hold on a lock with a group that contains it.
func (st *State) newHoldGroup(l *Lock, o *Owner, only HoldRef) OwnerHoldsRef {
	n, s := st.HoldGroups.Alloc()
	h := st.Holds.At(only)
	s.owner, s.lock, s.members = o, l.Self, only
	s.count(h, +1)
	h.target, h.Grouped = uint32(n), true
	st.HoldIndex.Replace(l.holdHash(o), uint32(only), uint32(n)|GroupBit)
	return n
}

// DropHold removes a hold from its lock and frees it. The caller must unlink it from the grant.
func (st *State) DropHold(n HoldRef, h *Hold, o *Owner) {
	l := st.LockOf(h)
	st.Meter.Add(HoldSteps)
	o.Session.Tenant.ChargeBytes(-holdBytes(l.Name))
	if l.Inflated() {
		st.unlinkHold(n, h, o, l)
	} else {
		l.SoleRef = 0
	}
	st.Holds.Free(n)
	l.compact()
}

// unlinkHold removes a hold from an inflated lock.
func (st *State) unlinkHold(n HoldRef, h *Hold, o *Owner, l *Lock) {
	if l.Semaphore != nil {
		l.Semaphore.RemoveHolder(st.GrantOf(h))
	}
	l.wakeNested(h.Mode, o)
	l.Holds.Remove(&h.Links, st.holdLinks(h.Links.Prev), st.holdLinks(h.Links.Next))
	l.Held[h.Mode]--
	if !h.Grouped {
		l.ownerModeChanged(o, h.effective(), EffectiveMode{})
		st.unindexHold(l, o, uint32(n))
		return
	}
	s := st.HoldGroups.At(OwnerHoldsRef(h.target))
	before := s.EffectiveMode
	s.count(h, -1)
	s.members ^= n
	l.ownerModeChanged(o, before, s.EffectiveMode)
	if s.holds == 0 {
		st.unindexHold(l, o, h.target|GroupBit)
		st.HoldGroups.Free(OwnerHoldsRef(h.target))
	}
}

// SetHold changes a hold's mode or ending flag and updates the lock's counts and waiters.
func (st *State) SetHold(h *Hold, mode lockcmd.Mode, ending bool) {
	l, old := st.LockOf(h), *h
	st.Meter.Add(LookupSteps)
	if !mode.Covers(h.Mode) {
		l.wakeNested(h.Mode, st.GrantOf(h).Owner)
	}
	if !h.Mode.Covers(mode) {
		l.markNestedSuspects(st.GrantOf(h), st.OwnerOf(h))
	}
	h.Mode, h.Ending = mode, ending
	if !l.Inflated() {
		return
	}
	l.Held[old.Mode]--
	l.Held[mode]++
	before, after := old.effective(), h.effective()
	if h.Grouped {
		s := st.HoldGroups.At(OwnerHoldsRef(h.target))
		before = s.EffectiveMode
		s.count(h, +1)
		s.count(&old, -1)
		after = s.EffectiveMode
	}
	l.ownerModeChanged(st.OwnerOf(h), before, after)
}

// count adds a hold to the group if n is +1, and removes it if n is -1.
func (s *OwnerHolds) count(h *Hold, n int32) {
	counts := &s.Live
	if h.Ending {
		counts = &s.ending
	}
	s.holds += n
	before := counts[h.Mode]
	counts[h.Mode] += n
	if before == 0 || counts[h.Mode] == 0 { // the set of modes changed
		s.Cover = s.Live.Join()
		s.Exclude = s.Cover.Join(s.ending.Join())
	}
}

// ownerModeChanged updates an inflated lock after an owner's effective mode has changed. It wakes
// waiters and schedules a deadlock search as needed.
func (l *Lock) ownerModeChanged(o *Owner, before, after EffectiveMode) {
	l.Owners[before.Exclude]--
	l.Owners[after.Exclude]++
	l.updateOverlap()
	if l.Queued == 0 {
		return
	}
	if !after.Exclude.Covers(before.Exclude) {
		l.wake(before.Exclude)
	}
	if after.Exclude != before.Exclude { // the waiters' hard edges to o changed
		l.NS.MarkSuspect(o)
	}
	if after.Cover != before.Cover {
		l.updateSatisfied(o, after.Cover)
	}
}

// updateSatisfied recomputes which of the owner's entries on this lock its new mode satisfies
// (HF-4.3).
func (l *Lock) updateSatisfied(o *Owner, cover lockcmd.Mode) {
	for qe := range o.EntriesAt(l) {
		if qe.Satisfied == cover.Covers(qe.Mode) {
			continue
		}
		qe.Satisfied = !qe.Satisfied
		if qe.Satisfied {
			l.Waiting[qe.Mode]--
			l.wake(qe.Mode)
			l.NS.WokenRequests = append(l.NS.WokenRequests, qe.Request)
		} else {
			l.Waiting[qe.Mode]++
			l.NS.MarkSuspect(o)
		}
	}
}
