package locktable

import (
	"slices"
	"sort"
	"strings"
)

// space is what one namespace has of its own (HF-1.2); it is derived.
type space struct {
	name      string
	number    uint64 // tells spaces apart in hashes
	t         *Table
	sessions  int // remembered ones too
	sorted    sortedLocks
	noCrowd   *crowd         // of its locks that have none
	order     list[*request] // all waiters (HF-4.4)
	marks     []mark         // in the order, for the ranks that have had to pass others
	junctions []*owner       // in no order: see noteJunction
	owed      *backlogItem   // its place in the backlog if grants are owed here

	children map[GrantID][]*request // waiters by parent grant, in order of arrival
	overlaps int                    // number of overlapped locks

	// What the present command left to be looked at.
	full    []*request // passed as often as may be, to be moved (HF-4.6)
	dirty   []*crowd   // where something may have become grantable
	ready   []*request // requests that may have become grantable
	sweep   *request   // from which on all may have, if there were too many to note
	touched []*owner   // through whom a cycle may have closed
	listed  bool       // in Table.touched
	fan     fan        // cycles that are next, if nobody was touched since they were found
}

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

func (t *Table) spacesByName() []*space {
	all := make([]*space, 0, len(t.spaces))
	for _, sp := range t.spaces {
		all = append(all, sp)
	}
	sort.Slice(all, func(i, j int) bool { return all[i].name < all[j].name })
	return all
}
