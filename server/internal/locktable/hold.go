package locktable

// What grants hold on locks, and how owners stand there by it (HF-3.2).

func (t *Table) holdLinks(n holdRef) *chainLinks[holdRef] { return &t.holds.at(n).links }

func (t *Table) grantOf(h *hold) *grant { return t.es.grants.at(h.grant) }

// ownerOf gives loneOwner for a hold of a lone grant.
func (t *Table) ownerOf(h *hold) *owner {
	if n := t.grantOf(h).owner; n != 0 {
		return *t.owners.at(n)
	}
	return &loneOwner
}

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
	if sole := o.grants.sole(); sole != 0 {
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
		return t.lockRefOf(h) == l.self && t.grantOf(h).owner == o.self
	})
}

func (t *Table) addStance(l *lock, o *owner, n uint32) {
	if o.grants.areCounted() {
		t.stances.add(l.stanceHash(o), n)
	}
}

func (t *Table) removeStance(l *lock, o *owner, n uint32) {
	if o.grants.areCounted() {
		t.stances.remove(l.stanceHash(o), n)
	}
}

// ownGrant notes that an owner is about to have one more grant, with so many holds.
func (t *Table) ownGrant(o *owner, g *grant, holds int) {
	g.owner = o.self
	if o.grants == 0 && holds <= soleHolds {
		o.grants = soleBit | owned(g.place)
		return
	}
	before := o.grants.sole()
	o.grants = o.grants.count() + 1
	if before == 0 {
		return
	}
	for n := t.es.grants.at(before).holds; n != 0; n = t.holds.at(n).next {
		if l := t.lockOf(t.holds.at(n)); l.crowded() {
			t.addStance(l, o, uint32(n))
		}
	}
}

// dropHolds takes a grant off all its names, and from its owner.
func (t *Table) dropHolds(g *grant) {
	for n := g.holds; n != 0; n = g.holds {
		g.holds = t.holds.at(n).next
		t.dropHold(n)
	}
	t.disown(g)
}

// stanceOf tells how an owner stands here, and how many holds it has.
func (l *lock) stanceOf(o *owner) (s stance, holds int32) {
	t := l.space.t
	if !l.crowded() {
		if h := l.sole(); h != nil && t.grantOf(h).owner == o.self {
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

// addHold makes a grant hold a name.
func (t *Table) addHold(g *grant, o *owner, l *lock, mode, named Mode) holdRef {
	n, h := t.holds.take()
	h.grant, h.on, h.named = grantRef(g.place), uint32(l.self), named
	if l.only == 0 && !l.crowded() { // nobody waits here, and nothing is counted
		l.only, h.mode = n, mode
		return n
	}
	l.gather()
	if o == &stranger {
		h.mode = mode
		l.admit(n, mode)
		return n
	}
	l.holds.push(n, t.holdLinks)
	switch beside := t.stanceRef(l, o); {
	case beside == 0:
		t.addStance(l, o, uint32(n))
	case beside&stakeBit != 0:
		h.on, h.staked = beside&^stakeBit, true
		t.stakes.at(stakeRef(h.on)).holds++
	default:
		h.on, h.staked = uint32(t.newStake(l, o, holdRef(beside))), true
	}
	l.setHold(h, o, mode, false)
	return n
}

// newStake joins an owner's only hold on a lock with one that comes to it.
func (t *Table) newStake(l *lock, o *owner, only holdRef) stakeRef {
	n, s := t.stakes.take()
	h := t.holds.at(only)
	*s = stake{owner: o, lock: l.self, stance: h.alone(), holds: 2}
	s.counts(h.ending)[h.mode]++
	h.on, h.staked = uint32(n), true
	t.stances.replace(l.stanceHash(o), uint32(only), uint32(n)|stakeBit)
	return n
}

// dropHold takes a grant off a name. The caller takes the hold out of the grant.
func (t *Table) dropHold(n holdRef) {
	h := t.holds.at(n)
	l, o := t.lockOf(h), t.ownerOf(h)
	l.setHold(h, o, None, h.ending)
	switch {
	case !l.crowded():
		l.only = 0
	case h.staked:
		l.holds.remove(n, t.holdLinks)
		s := t.stakes.at(stakeRef(h.on))
		if s.holds--; s.holds == 0 {
			t.removeStance(l, o, h.on|stakeBit)
			t.stakes.give(stakeRef(h.on))
		}
	default:
		l.holds.remove(n, t.holdLinks)
		t.removeStance(l, o, uint32(n))
	}
	t.holds.give(n)
	l.tidy()
}

// setHold changes the mode of a hold, or whether it is ending, and all that follows from it.
func (t *Table) setHold(h *hold, mode Mode, ending bool) {
	t.lockOf(h).setHold(h, t.ownerOf(h), mode, ending)
}

func (l *lock) setHold(h *hold, o *owner, mode Mode, ending bool) {
	was, is := l.space.t.change(h, mode, ending)
	if l.crowded() {
		l.held[was.mode]--
		l.held[mode]++
		l.owners[was.shuts]--
		l.owners[is.shuts]++
	}
	if is.shuts != was.shuts {
		if !is.shuts.Covers(was.shuts) {
			l.wake(was.shuts)
		}
		if l.queued > 0 && len(o.requests) > 0 { // edges by a hold come from those who wait here
			l.space.touch(o)
		}
	}
	if is.cover != was.cover {
		l.recover(o, is.cover)
	}
}

// changed is how a hold and its owner stood on a lock.
type changed struct {
	mode Mode
	stance
}

// change changes a hold, and tells how its owner stands there before and after.
func (t *Table) change(h *hold, mode Mode, ending bool) (was, is changed) {
	was = changed{h.mode, h.alone()}
	if !h.staked {
		h.mode, h.ending = mode, ending
		return was, changed{mode, h.alone()}
	}
	s := t.stakes.at(stakeRef(h.on))
	was.stance = s.stance
	from, to := s.counts(h.ending), s.counts(ending)
	from[h.mode]--
	same := (h.mode == None || from[h.mode] > 0) && (mode == None || to[mode] > 0)
	h.mode, h.ending = mode, ending
	to[mode]++
	if same { // as many modes as before occur
		return was, changed{mode, s.stance}
	}
	cover, shuts := s.live.join(), s.live.join().Join(s.ending.join())
	s.stance = stance{cover, shuts}
	return was, changed{mode, s.stance}
}

func (s *stake) counts(ending bool) *modeCounts {
	if ending {
		return &s.ending
	}
	return &s.live
}

// recover judges anew which claims of an owner's waits its mode here satisfies (HF-4.3).
func (l *lock) recover(o *owner, cover Mode) {
	if l.queued == 0 {
		return
	}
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
