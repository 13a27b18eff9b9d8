package locktable

import (
	"iter"
	"slices"
	"strings"
)

func (t *Table) space(name string) *space {
	sp := t.spaces[name]
	if sp == nil {
		name = strings.Clone(name)
		t.spacesMade++
		sp = &space{name: name, number: t.spacesMade, t: t, sorted: sortedLocks{locks: &t.locks}}
		sp.order.links = func(r *request) *links[*request] { return &r.order }
		sp.noCrowd = &crowd{space: sp}
		t.spaces[name] = sp
	}
	return sp
}

// tidy forgets a namespace of which nothing is left.
func (sp *space) tidy() {
	if sp.sessions == 0 && sp.sorted.len() == 0 && sp.owed == nil {
		delete(sp.t.spaces, sp.name)
	}
}

// find finds the lock of a name, nil if nothing stands there.
func (sp *space) find(name string) *lock {
	locks := &sp.t.locks
	n := sp.t.lockIndex.find(hashText(name, sp.number), func(n uint32) bool {
		l := locks.at(lockRef(n))
		return l.space == sp && l.name == name
	})
	if n == 0 {
		return nil
	}
	return locks.at(lockRef(n))
}

// lock finds or makes the lock of a name.
func (sp *space) lock(name string) *lock {
	if l := sp.find(name); l != nil {
		return l
	}
	return sp.newLock(name)
}

// newLock makes the lock of a name on which nothing stands.
func (sp *space) newLock(name string) *lock {
	n, l := sp.t.locks.take()
	l.name, l.self, l.crowd = strings.Clone(name), n, sp.noCrowd
	l.hash = hashText(name, sp.number)
	sp.t.lockIndex.add(l.hash, uint32(n))
	if !sp.t.restoring {
		sp.sorted.add(l)
	}
	return l
}

// findAll finds the locks of all claims, nil for those that there are not. They are in room that is
// used again by the next call.
func (sp *space) findAll(claims []Claim) []*lock {
	found := slices.Grow(sp.t.found[:0], len(claims))[:len(claims)]
	var after *lock
	for i, c := range slices.Backward(claims) {
		if after != nil && after.parent != nil && after.parent.name == c.Name {
			after = after.parent
		} else {
			after = sp.findBefore(c.Name, after)
		}
		found[i] = after
	}
	sp.t.found = found
	return found
}

// findBefore is find. The lock of the next claim remembers what was found, if that is its parent and it has a crowd,
// as those have through which many come.
func (sp *space) findBefore(name string, next *lock) *lock {
	l := sp.find(name)
	if next != nil && next.crowded() && parentOf(next.name) == name {
		next.parent = l
	}
	return l
}

// tidy forgets a lock on which nothing stands any more (HF-1.4), and the crowd of one where a single
// hold is left that names it. Where that is implied, others will come to the names below.
func (l *lock) tidy() {
	if l.crowd == nil { // it is forgotten already
		return
	}
	if l.holds.size > 1 || l.queued > 0 || l.tombstones != nil {
		return
	}
	if l.crowded() {
		if l.holds.size == 1 && l.space.t.holds.at(l.holds.first).named == None {
			return
		}
		l.scatter()
	}
	if sp := l.space; l.only == 0 {
		sp.t.lockIndex.remove(l.hash, uint32(l.self))
		sp.sorted.remove(l)
		sp.t.locks.give(l.self)
	}
}

func (l *lock) crowded() bool { return l.lock != nil }

// gather gives a lock a crowd of its own, before anything comes to stand beside its only hold.
func (l *lock) gather() {
	if l.crowded() {
		return
	}
	t, n := l.space.t, l.only
	l.crowd, l.only = &crowd{space: l.space, lock: l}, 0
	if n != 0 {
		h := t.holds.at(n)
		l.admit(n, h)
		t.addStance(l, t.ownerOf(h), uint32(n))
	}
}

// admit adds a hold whose owner has no other here, and no wait.
func (l *crowd) admit(n holdRef, h *hold) {
	l.holds.push(n, &h.links, l.space.t.holdLinks(l.holds.last))
	l.held[h.mode]++
	l.owners[h.mode]++
	l.lock.updateOverlap()
}

// scatter takes the crowd away when at most one hold is left.
func (l *lock) scatter() {
	t := l.space.t
	if l.only = l.holds.first; l.only != 0 {
		h := t.holds.at(l.only)
		if o := t.ownerOf(h); o.grants.areCounted() {
			t.removeStance(l, o, t.stanceRef(l, o))
		}
		if h.staked {
			t.stakes.give(stakeRef(h.on))
			h.on, h.staked = uint32(l.self), false
		}
	}
	l.crowd.lock = nil
	l.crowd = l.space.noCrowd
}

// sole is the only hold of a lock without a crowd, nil if there is none.
func (l *lock) sole() *hold {
	if l.only == 0 {
		return nil
	}
	return l.space.t.holds.at(l.only)
}

// firstHold is that of the oldest grant, 0 if there is none.
func (l *lock) firstHold() holdRef { return max(l.only, l.holds.first) }

// holders counts the grants that hold it.
func (l *lock) holders() int { return int(l.holds.size + uint32(min(l.only, 1))) }

// ownersAgainst counts the owners whose mode here is not compatible with m.
func (l *lock) ownersAgainst(m Mode) int32 {
	if h := l.sole(); h != nil && !compatible[m][h.mode] {
		return 1
	}
	return l.owners.against(m)
}

// heldAgainst counts the grants whose mode here is not compatible with m.
func (l *lock) heldAgainst(m Mode) int32 {
	if h := l.sole(); h != nil && !compatible[m][h.mode] {
		return 1
	}
	return l.held.against(m)
}

// eachHold goes through the holds on a lock, by grant id.
func (l *lock) eachHold() iter.Seq[*hold] {
	return func(yield func(*hold) bool) {
		for n := l.firstHold(); n != 0; {
			h := l.space.t.holds.at(n)
			n = h.links.next
			if !yield(h) {
				return
			}
		}
	}
}

// blockers yields the holds that the place waits for, by grant ID; left is their number. It scans from both ends,
// because a few recent writers often follow thousands of readers.
func (p *place) blockers(left int32) iter.Seq[*hold] {
	return func(yield func(*hold) bool) {
		l, t := p.lock, p.lock.space.t
		against := func(h *hold) bool { return !compatible[p.mode][h.mode] && !p.request.ignores(t.grantOf(h)) }
		front, back := l.firstHold(), l.holds.last
		behind, earliest := int32(0), back // of those that were found from the back
		for left > 0 {
			if back != 0 && behind == left {
				front, back = earliest, 0
			}
			h := t.holds.at(front)
			if front = h.links.next; against(h) {
				if left--; !yield(h) {
					return
				}
			}
			if back != 0 && behind < left {
				if h = t.holds.at(back); against(h) {
					behind, earliest = behind+1, back
				}
				back = h.links.prev
			}
		}
	}
}

// wake notes that waiters whose claims are not compatible with mode may have become grantable.
func (l *lock) wake(mode Mode) {
	if l.waiting.against(mode) == 0 {
		return
	}
	for m := range l.woken {
		l.woken[m] = l.woken[m] || !compatible[mode][m]
	}
	if first := l.firstAgainst(mode, &l.firstOf); l.from == nil || first.isAheadOf(l.from) {
		l.from = first
	}
	if !l.isDirty {
		l.isDirty = true
		l.space.dirty = append(l.space.dirty, l.crowd)
	}
}

// wakeBehind notes that a waiter goes, or moves, and that others may have waited for it.
func (t *Table) wakeBehind(r *request) {
	for i := range r.places {
		if p := &r.places[i]; !p.satisfied {
			p.lock.wake(p.mode)
		}
	}
}

// touch notes that a cycle through an owner may have closed (HF-8.2). None goes through one that does not wait.
func (sp *space) touch(o *owner) {
	if len(o.requests) == 0 {
		return
	}
	sp.fan.Spokes = nil
	if !o.touched {
		o.touched = true
		sp.touched = append(sp.touched, o)
	}
	if !sp.listed {
		sp.listed = true
		sp.t.touched = append(sp.t.touched, sp)
	}
}

// isShut tells whether other owners or tombstones keep an owner from a mode here (HF-4.3 a, c).
func (l *lock) isShut(o *owner, mode Mode) bool {
	if l.shut.against(mode) > 0 {
		return true
	}
	against := l.ownersAgainst(mode)
	if against > 0 {
		if s, _ := l.stanceOf(o); !compatible[mode][s.shuts] {
			against--
		}
	}
	return against > 0
}

// isBlocked tells whether a place must wait: shut out, or behind a waiter in conflict (HF-4.3).
func (p *place) isBlocked() bool {
	l := p.lock
	if p.satisfied {
		return l.overlapped && p.blockingHolds() > 0
	}
	if l.shut.against(p.mode) > 0 || p.blockingHolds() > 0 {
		return true
	}
	for range p.conflictsAhead() {
		return true
	}
	return false
}

// isGrantable tells whether every claim of a waiter may be held now (HF-4.3).
func (r *request) isGrantable() bool {
	for i := range r.places {
		if r.places[i].isBlocked() {
			return false
		}
	}
	return true
}

// firstGrantable finds the first waiter in the order that is grantable (HF-4.3). Only those can
// have become so that wait where something changed.
func (sp *space) firstGrantable() *request {
	noted := len(sp.dirty) + len(sp.ready)
	if noted == 0 && sp.sweep == nil {
		return nil
	}
	if noted*noted > sp.order.size+notedFew*notedFew { // they would all be looked at for each grant
		sp.sweepAll()
	}
	for sp.sweep != nil && !sp.sweep.isGrantable() {
		sp.sweep = sp.sweep.order.next
	}
	first := sp.sweep
	consider := func(r *request) {
		if r != nil && (first == nil || r.label < first.label) {
			first = r
		}
	}
	locks := sp.dirty[:0]
	for _, c := range sp.dirty {
		r := c.firstGrantable()
		if r == nil {
			c.rest()
			continue
		}
		consider(r)
		locks = append(locks, c)
	}
	clear(sp.dirty[len(locks):])
	sp.dirty = locks
	ready := sp.ready[:0]
	for _, r := range sp.ready {
		if r.inOrder() && !r.gone && r.isGrantable() {
			consider(r)
			ready = append(ready, r)
		}
	}
	clear(sp.ready[len(ready):])
	sp.ready = ready
	return first
}

// notedFew changes are always followed one by one.
const notedFew = 64

// sweepAll has all waiters looked at once, instead of those that were noted.
func (sp *space) sweepAll() {
	for _, c := range sp.dirty {
		c.rest()
	}
	sp.dirty, sp.ready, sp.sweep = nil, nil, sp.order.first
}

// rest forgets who was woken here.
func (l *crowd) rest() { l.isDirty, l.woken, l.from = false, [modeCount]bool{}, nil }

// firstGrantable finds the first grantable waiter that this lock may have kept waiting, and goes on there the next time. It stops
// where nobody further back can be: behind the last that was woken, and behind waiters that keep out all who were.
func (l *crowd) firstGrantable() *request {
	if l.from == nil {
		return nil
	}
	var left modeCounts // at most so many further back may get in
	for m := range modeCount {
		if l.waiting[m] == 0 {
			continue
		}
		l.woken[m] = l.woken[m] && (l.owners.against(m) <= 1 || l.nested > 0) && l.shut.against(m) == 0 // else nobody gets in
		if l.woken[m] {
			left[m] = l.waiting[m]
		}
	}
	var closed *owner // it alone may get past
	if l.owners[X] > 0 && l.nested == 0 && !l.overlapped {
		closed = l.lock.exclusive()
		if len(closed.requests) == 0 {
			return nil
		}
	}
	for p := l.from; p != nil && left != (modeCounts{}); p = p.next {
		if p.satisfied {
			continue
		}
		o := p.request.owner
		mayPass := closed == nil || o == closed
		if left[p.mode] > 0 {
			if left[p.mode]--; mayPass && p.request.isGrantable() {
				l.from = p
				return p.request
			}
		}
		switch {
		case len(o.requests) == 1: // all behind it have other owners
			left.keepWith(p.mode)
		case p.mode == X && mayPass:
			closed = o
		case p.mode == X:
			return nil
		}
	}
	return nil
}

// exclusive is the owner that holds X here: nobody else holds anything.
func (l *lock) exclusive() *owner {
	t := l.space.t
	return t.ownerOf(t.holds.at(l.holds.first))
}
