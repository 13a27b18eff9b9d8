package locktable

// hold is a grant's mode on one name.
type hold struct {
	grant  grantRef
	on     uint32              // the number of its lock, or of its stake
	links  chainLinks[holdRef] // on the lock, by grant id
	next   holdRef             // of the grant, by name
	staked bool                // its owner has other holds here
	mode   Mode
	named  Mode // None: implied by other claims of the grant
	ending bool
}

// stake is what an owner has on a lock where it has several holds: the join of them (HF-3.2).
type stake struct {
	owner  *owner
	lock   lockRef
	live   modeCounts // grants that cover
	ending modeCounts // grants that only exclude others
	stance            // the joins
	holds  int32
}

// stance is how an owner stands on a lock.
type stance struct {
	cover Mode // join of what covers
	shuts Mode // join of all: how it excludes others
}

func (t *Table) holdLinks(n holdRef) *chainLinks[holdRef] { return &t.holds.at(n).links }

func (t *Table) grantOf(h *hold) *grant { return t.es.grants.at(h.grant) }

func (t *Table) ownerOf(h *hold) *owner { return t.grantOf(h).owner }

func (t *Table) lockOf(h *hold) *lock { return t.locks.at(t.lockRefOf(h)) }

func (t *Table) lockRefOf(h *hold) lockRef {
	if h.staked {
		return t.stakes.at(stakeRef(h.on)).lock
	}
	return lockRef(h.on)
}

// What owners have on locks with a crowd is found by owner and lock: a hold if it is the only one,
// a stake if there are several. They share one space of numbers. Most owners have one small grant: then
// its holds are looked through, and there is nothing to be found in the index.
const stakeBit = 1 << 31

// soleHolds bounds what is looked through.
const soleHolds = 16

func (l *lock) stanceHash(o *owner) uint32 { return stanceHash(l.self, o.hash) }

func stanceHash(l lockRef, owner uint32) uint32 { return hashNumbers(uint64(l), uint64(owner)) }

func (t *Table) hashOfStance(n uint32) uint32 {
	if n&stakeBit != 0 {
		s := t.stakes.at(stakeRef(n &^ stakeBit))
		return stanceHash(s.lock, s.owner.hash)
	}
	h := t.holds.at(holdRef(n))
	return stanceHash(t.lockRefOf(h), t.ownerOf(h).hash)
}

// stanceRef finds what an owner has on a lock with a crowd; 0 if nothing.
func (t *Table) stanceRef(l *lock, o *owner) uint32 {
	if o.grants == 0 {
		return 0
	}
	if sole := o.soleGrant; sole != 0 {
		n := t.es.grants.at(sole).holds
		for n != 0 && t.lockRefOf(t.holds.at(n)) != l.self {
			n = t.holds.at(n).next
		}
		return uint32(n)
	}
	return t.stances.find(l.stanceHash(o), func(n uint32) bool {
		if n&stakeBit != 0 {
			s := t.stakes.at(stakeRef(n &^ stakeBit))
			return s.owner == o && s.lock == l.self
		}
		h := t.holds.at(holdRef(n))
		return t.lockRefOf(h) == l.self && t.grantOf(h).owner == o
	})
}

func (t *Table) addStance(l *lock, o *owner, n uint32) {
	if o.isIndexed() {
		t.stances.add(l.stanceHash(o), n)
	}
}

func (t *Table) removeStance(l *lock, o *owner, n uint32) {
	if o.isIndexed() {
		t.stances.remove(l.stanceHash(o), n)
	}
}

// dropHolds takes a grant off all its names, and from its owner.
func (t *Table) dropHolds(g *grant) {
	o := g.owner
	for n := g.holds; n != 0; n = g.holds {
		h := t.holds.at(n)
		g.holds = h.next
		t.dropHold(n, h, o)
	}
	o.removeGrant()
}

// stanceOf tells how an owner stands here, and how many holds it has.
func (l *lock) stanceOf(o *owner) (s stance, holds int32) {
	t := l.space.t
	if !l.crowded() {
		if h := l.sole(); h != nil && t.grantOf(h).owner == o {
			return h.alone(), 1
		}
		return stance{}, 0
	}
	n := t.stanceRef(l, o)
	switch {
	case n == 0:
		return stance{}, 0
	case n&stakeBit != 0:
		s := t.stakes.at(stakeRef(n &^ stakeBit))
		return s.stance, s.holds
	default:
		return t.holds.at(holdRef(n)).alone(), 1
	}
}

// ownAgainst counts an owner's holds here whose mode is not compatible with m.
func (l *lock) ownAgainst(o *owner, m Mode) int32 {
	if _, holds := l.stanceOf(o); holds == 0 {
		return 0
	}
	if h := l.onlyHoldOf(o); h != nil {
		if compatible[m][h.mode] {
			return 0
		}
		return 1
	}
	s := l.space.t.stakes.at(stakeRef(l.space.t.stanceRef(l, o) &^ stakeBit))
	return s.live.against(m) + s.ending.against(m)
}

// alone is the stance of an owner that has no other hold.
func (h *hold) alone() stance {
	if h.ending {
		return stance{shuts: h.mode}
	}
	return stance{cover: h.mode, shuts: h.mode}
}

// onlyHoldOf gives the hold of an owner that has one here.
func (l *lock) onlyHoldOf(o *owner) *hold {
	t := l.space.t
	if !l.crowded() {
		return l.sole()
	}
	if n := t.stanceRef(l, o); n&stakeBit == 0 {
		return t.holds.at(holdRef(n))
	}
	return nil
}

// coverOf is an owner's mode here (HF-3.2).
func (l *lock) coverOf(o *owner) Mode {
	s, _ := l.stanceOf(o)
	return s.cover
}

// addHold puts a new hold of an owner on a name.
func (t *Table) addHold(n holdRef, h *hold, o *owner, l *lock, mode Mode) {
	h.on, h.mode = uint32(l.self), mode
	if l.only == 0 && !l.crowded() { // nobody waits here, and nothing is counted
		l.only = n
		return
	}
	l.gather()
	l.holds.push(n, &h.links, t.holdLinks(l.holds.last))
	l.held[mode]++
	l.touchNested(t.grantOf(h), o)
	beside := t.stanceRef(l, o)
	if beside == 0 {
		t.addStance(l, o, uint32(n))
		l.restand(o, stance{}, h.alone())
		return
	}
	if beside&stakeBit == 0 {
		beside = uint32(t.newStake(l, o, holdRef(beside)))
	}
	h.on, h.staked = beside&^stakeBit, true
	s := t.stakes.at(stakeRef(h.on))
	was := s.stance
	s.count(h, +1)
	l.restand(o, was, s.stance)
}

// newStake joins an owner's only hold on a lock with one that comes to it.
func (t *Table) newStake(l *lock, o *owner, only holdRef) stakeRef {
	n, s := t.stakes.take()
	h := t.holds.at(only)
	s.owner, s.lock = o, l.self
	s.count(h, +1)
	h.on, h.staked = uint32(n), true
	t.stances.replace(l.stanceHash(o), uint32(only), uint32(n)|stakeBit)
	return n
}

// dropHold takes a hold of an owner off its name. The caller takes it out of the grant.
func (t *Table) dropHold(n holdRef, h *hold, o *owner) {
	l := t.lockOf(h)
	if l.crowded() {
		t.dismiss(n, h, o, l)
	} else {
		l.only = 0
	}
	t.holds.give(n)
	l.tidy()
}

// dismiss takes a hold out of a crowd.
func (t *Table) dismiss(n holdRef, h *hold, o *owner, l *lock) {
	l.wakeNested(h.mode)
	l.holds.remove(&h.links, t.holdLinks(h.links.prev), t.holdLinks(h.links.next))
	l.held[h.mode]--
	if !h.staked {
		l.restand(o, h.alone(), stance{})
		t.removeStance(l, o, uint32(n))
		return
	}
	s := t.stakes.at(stakeRef(h.on))
	was := s.stance
	s.count(h, -1)
	l.restand(o, was, s.stance)
	if s.holds == 0 {
		t.removeStance(l, o, h.on|stakeBit)
		t.stakes.give(stakeRef(h.on))
	}
}

// setHold changes the mode of a hold, or whether it is ending, and all that follows from it.
func (t *Table) setHold(h *hold, mode Mode, ending bool) {
	l, before := t.lockOf(h), *h
	if !mode.Covers(h.mode) {
		l.wakeNested(h.mode)
	}
	if !h.mode.Covers(mode) {
		l.touchNested(t.grantOf(h), t.ownerOf(h))
	}
	h.mode, h.ending = mode, ending
	if !l.crowded() {
		return
	}
	l.held[before.mode]--
	l.held[mode]++
	was, is := before.alone(), h.alone()
	if h.staked {
		s := t.stakes.at(stakeRef(h.on))
		was = s.stance
		s.count(h, +1)
		s.count(&before, -1)
		is = s.stance
	}
	l.restand(t.ownerOf(h), was, is)
}

// count adds a hold to a stake, or takes it away.
func (s *stake) count(h *hold, n int32) {
	counts := &s.live
	if h.ending {
		counts = &s.ending
	}
	s.holds += n
	was := counts[h.mode]
	if counts[h.mode] += n; was == 0 || counts[h.mode] == 0 { // other modes occur than before
		s.cover = s.live.join()
		s.shuts = s.cover.Join(s.ending.join())
	}
}

// restand notes that an owner stands otherwise on a lock with a crowd.
func (l *lock) restand(o *owner, was, is stance) {
	l.owners[was.shuts]--
	l.owners[is.shuts]++
	l.updateOverlap()
	if l.queued == 0 {
		return
	}
	if !is.shuts.Covers(was.shuts) {
		l.wake(was.shuts)
	}
	if is.shuts != was.shuts { // edges by a hold come from those who wait here
		l.space.touch(o)
	}
	if is.cover != was.cover {
		l.recover(o, is.cover)
	}
}

// recover judges anew which claims of an owner's waits its mode here satisfies (HF-4.3).
func (l *lock) recover(o *owner, cover Mode) {
	for _, r := range o.requests {
		p := r.placeAt(l)
		if p == nil || p.satisfied == cover.Covers(p.mode) {
			continue
		}
		p.satisfied = !p.satisfied
		if p.satisfied {
			l.waiting[p.mode]--
			l.wake(p.mode)
			l.space.ready = append(l.space.ready, r)
		} else {
			l.waiting[p.mode]++
			l.space.touch(o)
		}
	}
}
