package locktable

import (
	"cmp"
	"iter"
	"slices"
	"strings"
)

// owner is the unit of mutual exclusion: a session and an owner key (HF-2.4). It is derived state,
// and stays registered with its session as long as it has a grant or a queued request. The SDKs use a
// new owner for almost every acquire, so the struct is kept small.
type owner struct {
	session *session
	key     string
	self    ownerRef // slot in Table.owners; 0 if the owner is not registered
	hash    uint32   // of session ID and key
	grants  uint32   // number of grants, including ending ones

	// soleGrant is the owner's grant if that has at most maxUnindexedHolds holds and the owner has
	// never had a second grant at the same time. Otherwise it is 0. See isIndexed.
	soleGrant grantRef

	*ownerWaits
}

// ownerWaits is what an owner has that waits. All that never did share one that is empty: see awaits.
type ownerWaits struct {
	requests []*request  // in the order, by arrival
	first    [1]*request // room for requests: mostly there is one
	aim      uint64      // with which a search has last aimed at it: see edges
	among    int32       // its place in space.junctions, from 1; 0: none
	seen     bool        // by the search or the turn at hand
	touched  bool        // in space.touched
}

// noWaits is shared by all owners that have never waited. It must not be modified.
var noWaits ownerWaits

// compare orders owners by session ID, then by key (HF-8.2).
func (o *owner) compare(other *owner) int {
	if o.session != other.session {
		return cmp.Compare(o.session.id, other.session.id)
	}
	return strings.Compare(o.key, other.key)
}

// isIndexed reports whether the owner's holds are listed in Table.holdIndex. Those of a sole grant
// are found by scanning that grant, which saves the typical acquire an index update per ancestor.
func (o *owner) isIndexed() bool { return o.soleGrant == 0 }

func (s *session) ownerHash(key string) uint32 { return hashText(key, uint64(s.id)) }

func (s *session) ownerAt(n uint32) *owner { return *s.space.t.owners.at(ownerRef(n)) }

func (s *session) hashOfOwner(n uint32) uint32 { return s.ownerAt(n).hash }

// findOwner returns the registered owner with the given key, or nil.
func (s *session) findOwner(key string) *owner {
	n := s.owners.find(s.ownerHash(key), func(n uint32) bool { return s.ownerAt(n).key == key })
	if n == 0 {
		return nil
	}
	return s.ownerAt(n)
}

// newOwner returns an owner that is not registered.
func (s *session) newOwner(key string) *owner {
	return &owner{session: s, key: strings.Clone(key), hash: s.ownerHash(key), ownerWaits: &noWaits}
}

// owner returns the owner with the given key and registers it if necessary. The caller
// must give it a grant or a wait, or else call removeIfIdle.
func (s *session) owner(key string) *owner {
	if o := s.findOwner(key); o != nil {
		return o
	}
	o := s.newOwner(key)
	n, slot := s.space.t.owners.take()
	o.self, *slot = n, o
	s.owners.add(o.hash, uint32(n), s.hashOfOwner)
	return o
}

// leave unregisters an owner that neither holds nor waits. The pointer remains valid.
func (o *owner) leave() {
	if o.self == 0 || o.grants > 0 || len(o.requests) > 0 {
		return
	}
	s := o.session
	s.owners.remove(o.hash, uint32(o.self), s.hashOfOwner)
	s.space.t.owners.give(o.self)
	o.self = 0
}

// addGrant counts a new grant with the given number of holds. It must be called before those holds
// are added to their locks.
func (o *owner) addGrant(g *grant, holds int) {
	t, previous := g.table(), o.soleGrant
	o.grants++
	o.soleGrant = 0
	if o.grants == 1 && holds <= soleHolds {
		o.soleGrant = grantRef(g.place)
	}
	if previous == 0 {
		return
	}
	for n := t.es.grants.at(previous).holds; n != 0; n = t.holds.at(n).next {
		if l := t.lockOf(t.holds.at(n)); l.crowded() {
			t.addStance(l, o, uint32(n))
		}
	}
}

// removeGrant undoes addGrant after the grant's holds have been dropped.
func (o *owner) removeGrant() {
	o.grants--
	o.soleGrant = 0
	o.leave()
}

// eachGrant yields the owner's grants in ID order. Unless the owner has a sole grant, it scans the
// grants of the session. No grant may end during the iteration.
func (o *owner) eachGrant() iter.Seq[*grant] {
	return func(yield func(*grant) bool) {
		if o.soleGrant != 0 {
			yield(o.session.space.t.es.grants.at(o.soleGrant))
			return
		}
		remaining := o.grants
		if remaining == 0 {
			return
		}
		for g := range o.session.eachGrant() {
			if g.owner == o {
				if remaining--; !yield(g) || remaining == 0 {
					return
				}
			}
		}
	}
}

// awaits notes one more wait of an owner.
func (o *owner) awaits(r *request) {
	if o.ownerWaits == &noWaits {
		o.ownerWaits = &ownerWaits{}
		o.requests = o.first[:0]
	}
	o.countPlain(-1)
	o.requests = append(o.requests, r)
	o.countPlain(+1)
	o.noteJunction()
}

// awaitsNoMore notes that one has left the order.
func (o *owner) awaitsNoMore(r *request) {
	o.countPlain(-1)
	o.requests = removeRequest(o.requests, r)
	o.countPlain(+1)
	o.noteJunction()
}

// noteJunction lists an owner that waits, and holds something or has another wait, until it waits no more. Every cycle goes through
// such a one (HF-4.4). A table may have thousands of holders and thousands of waiters, and a few of both.
func (o *owner) noteJunction() {
	switch sp := o.session.space; {
	case o.among == 0 && (len(o.requests) > 1 || len(o.requests) == 1 && o.grants != 0):
		sp.junctions = append(sp.junctions, o)
		o.among = int32(len(sp.junctions))
	case o.among != 0 && len(o.requests) == 0:
		last := len(sp.junctions) - 1
		sp.junctions[o.among-1], sp.junctions[last].among = sp.junctions[last], o.among
		sp.junctions, o.among = slices.Delete(sp.junctions, last, last+1), 0
	}
}
