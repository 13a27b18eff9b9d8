package locktable

import (
	"cmp"
	"iter"
	"slices"
	"sort"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/hashindex"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/list"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// owner is the unit of mutual exclusion: a session and an owner key (HF-2.4). It is derived state,
// and stays registered with its session as long as it has a grant or a queued request. The SDKs use a
// new owner for almost every acquire, so the struct is kept small.
type owner struct {
	session *session
	key     string
	self    ownerRef             // slot in Table.owners; 0 if the owner is not registered
	hash    uint32               // of session ID and key
	grants  list.Chain[grantRef] // in ID order, including ending grants

	// soleGrant is the owner's grant if that has at most maxUnindexedHolds holds and the owner has
	// never had a second grant at the same time. Otherwise it is 0. See isIndexed.
	soleGrant grantRef

	*ownerWaits
}

// ownerWaits is allocated when an owner first waits.
type ownerWaits struct {
	requests    []*request  // queued requests in arrival order
	inline      [1]*request // initial backing array of requests
	targetGen   uint64      // equals waitForGraph.targetGen while the owner is a target
	isBranching bool        // the owner is in namespace.branching
	visited     bool        // scratch flag for searches and softEdge.overtaken
	isSuspect   bool        // the owner is in namespace.suspects

	isPermitSuspect bool // the owner is in namespace.permitSuspects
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

// isIndexed reports whether the owner's holds are listed in Table.holdIndex. If soleGrant is set,
// they are not indexed and are found by scanning that grant. A typical acquire thus avoids one
// index update per ancestor.
func (o *owner) isIndexed() bool { return o.soleGrant == 0 }

func (s *session) ownerHash(key string) uint32 { return hashindex.HashString(key, uint64(s.id)) }

func (s *session) ownerAt(n uint32) *owner { return *s.ns.t.owners.At(ownerRef(n)) }

func (s *session) hashOfOwner(n uint32) uint32 { return s.ownerAt(n).hash }

// findOwner returns the registered owner with the given key, or nil.
func (s *session) findOwner(key string) *owner {
	n := s.owners.Find(s.ownerHash(key), func(n uint32) bool { return s.ownerAt(n).key == key })
	if n == 0 {
		return nil
	}
	return s.ownerAt(n)
}

// newOwner returns an owner that is not registered.
func (s *session) newOwner(key string) *owner {
	return &owner{session: s, key: strings.Clone(key), hash: s.ownerHash(key), ownerWaits: &noWaits}
}

// ensureOwner returns the owner with the given key and registers it if necessary. The caller
// must give it a grant or a wait, or else call removeIfIdle.
func (s *session) ensureOwner(key string) *owner {
	if o := s.findOwner(key); o != nil {
		return o
	}
	o := s.newOwner(key)
	n, slot := s.ns.t.owners.Alloc()
	o.self, *slot = n, o
	s.owners.Add(o.hash, uint32(n), s.hashOfOwner)
	return o
}

// removeIfIdle unregisters an owner that neither holds nor waits. The pointer remains valid.
func (o *owner) removeIfIdle() {
	if o.self == 0 || o.grants.Len > 0 || len(o.requests) > 0 {
		return
	}
	s := o.session
	s.owners.Remove(o.hash, uint32(o.self), s.hashOfOwner)
	s.ns.t.owners.Free(o.self)
	o.self = 0
}

// addGrant counts a new grant with the given number of holds. It must be called before those holds
// are added to their locks.
func (o *owner) addGrant(g *grant, holds int) {
	t, previous := g.table(), o.soleGrant
	o.grants.PushBack(grantRef(g.slot), &g.ownerLinks, t.ownerLinks(o.grants.Last))
	o.soleGrant = 0
	if o.grants.Len == 1 && holds <= maxUnindexedHolds {
		o.soleGrant = grantRef(g.slot)
	}
	if previous == 0 {
		return
	}
	for n := t.store.grants.At(previous).holds; n != 0; n = t.holds.At(n).next {
		if l := t.lockOf(t.holds.At(n)); l.inflated() {
			t.indexHold(l, o, uint32(n))
		}
	}
}

// removeGrant undoes addGrant after the grant's holds have been dropped.
func (o *owner) removeGrant(g *grant) {
	t := g.table()
	o.grants.Remove(&g.ownerLinks, t.ownerLinks(g.ownerLinks.Prev), t.ownerLinks(g.ownerLinks.Next))
	o.soleGrant = 0
	o.updateBranching()
	o.removeIfIdle()
}

func (t *Table) ownerLinks(n grantRef) *list.ChainLinks[grantRef] {
	return &t.store.grants.At(n).ownerLinks
}

// eachGrant yields the owner's grants in ID order. No grant may end during the iteration.
func (o *owner) eachGrant() iter.Seq[*grant] {
	return func(yield func(*grant) bool) {
		t := o.session.ns.t
		for n := o.grants.First; n != 0; n = t.ownerLinks(n).Next {
			t.meter.visit(1)
			if !yield(t.store.grants.At(n)) {
				return
			}
		}
	}
}

// newestGrants is eachGrant in the opposite order.
func (o *owner) newestGrants(yield func(*grant) bool) {
	t := o.session.ns.t
	for n := o.grants.Last; n != 0; n = t.ownerLinks(n).Prev {
		t.meter.visit(1)
		if !yield(t.store.grants.At(n)) {
			return
		}
	}
}

// entriesAt yields the owner's entries in a lock's queue. It scans that queue or the owner's requests,
// whichever is shorter.
func (o *owner) entriesAt(l *lock) iter.Seq[*queueEntry] {
	return func(yield func(*queueEntry) bool) {
		m := l.ns.t.meter
		if l.queued < len(o.requests) {
			m.visit(l.queued)
			for qe := l.first; qe != nil; qe = qe.next {
				if qe.request.owner == o && !yield(qe) {
					return
				}
			}
			return
		}
		for _, r := range o.requests {
			if qe := r.entryAt(l); qe != nil && !yield(qe) {
				return
			}
		}
	}
}

// addWait records a queued request.
func (o *owner) addWait(r *request) {
	if o.ownerWaits == &noWaits {
		o.ownerWaits = &ownerWaits{}
		o.requests = o.inline[:0]
	}
	o.updatePruneCounts(-1)
	o.requests = append(o.requests, r)
	o.updatePruneCounts(+1)
	o.updateBranching()
}

// removeWait undoes addWait.
func (o *owner) removeWait(r *request) {
	o.updatePruneCounts(-1)
	if at := arrivalIndex(o.requests, r.arrival); at == 0 {
		o.requests[0], o.requests = nil, o.requests[1:]
	} else {
		r.ns.t.meter.add((len(o.requests) - at) / 16)
		o.requests = slices.Delete(o.requests, at, at+1)
	}
	o.updatePruneCounts(+1)
	o.updateBranching()
}

// arrivalIndex returns the number of requests that arrived before the given index. They must be in order.
func arrivalIndex(requests []*request, arrival lockcmd.Index) int {
	return sort.Search(len(requests), func(i int) bool { return !requests[i].arrival.Before(arrival) })
}

// updateBranching maintains namespace.branching. A branching owner waits and also has a grant or a
// second request.
//
// Without nested grants, every cycle contains a branching owner, because soft edges only point
// toward the front of the wait order (HF-4.4). There are usually few, even among thousands of
// holders and waiters.
func (o *owner) updateBranching() {
	branching := len(o.requests) > 1 || len(o.requests) == 1 && o.grants.Len > 0
	if branching == o.isBranching {
		return
	}
	ns := o.session.ns
	ns.t.meter.add(entrySteps)
	o.isBranching = branching
	if branching {
		setOf(ns.branching).Set(o)
	} else {
		setOf(ns.branching).Delete(o)
	}
}
