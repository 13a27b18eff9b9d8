package locktable

import (
	"iter"
)

// lock is all that stands on one name (HF-1.4); it is derived. Most locks are held by one grant and
// that is all: then the hold says everything.
type lock struct {
	name string
	self lockRef
	hash uint32  // of the name
	spot spot    // among the sorted locks of its space
	only holdRef // if it has no crowd; 0: none
	*crowd
}

// crowd is what a lock has beyond a single hold. The locks of a space that have none share one that says only
// where they are: see gather.
type crowd struct {
	space      *space
	lock       *lock              // nil: it is the shared one, or has scattered
	holds      chain[holdRef]     // by grant id
	parent     *lock              // once it was looked for; it lasts as long, since all that stands here has a claim there
	owners     modeCounts         // owners by the mode in which they exclude others
	held       modeCounts         // grants by their mode here
	tombstones *tombstonesByGrant // nil if there is none
	shut       modeCounts         // tombstones by their mode here

	first, last *place
	firstOf     [modeCount]*place // by mode: nobody needs to pass ten thousand others to find who is in the way
	lastOf      [modeCount]*place
	queued      int        // places
	plain       int        // of them, those of plain waiters: see plain.go
	within      int        // and those of waiters who want nothing else but what is here and below
	waiting     modeCounts // places that are not satisfied, by mode

	nested     int32 // places of requests that have parents
	overlapped bool  // different owners hold incompatible modes: see nested.go

	// Who may have become grantable by a change here: those of these modes, from that place on.
	woken   [modeCount]bool
	isDirty bool
	from    *place

	searched uint32 // its place among the lines of a search, from 1; 0 between searches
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
		l.holds.push(n, &h.links, t.holdLinks(l.holds.last))
		l.held[h.mode]++
		l.owners[h.mode]++
		t.addStance(l, t.ownerOf(h), uint32(n))
	}
}

// scatter takes the crowd away when at most one hold is left.
func (l *lock) scatter() {
	t := l.space.t
	if l.only = l.holds.first; l.only != 0 {
		h := t.holds.at(l.only)
		if o := t.ownerOf(h); o.isIndexed() {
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
