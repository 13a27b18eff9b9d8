package state

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"sort"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/hashindex"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/list"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Owner is the unit of mutual exclusion: a session and an owner key (HF-2.4). It is derived state,
// and stays registered with its session as long as it has a grant or a queued request. The SDKs use a
// new owner for almost every acquire, so the struct is kept small.
type Owner struct {
	Session *Session
	Key     string
	Self    OwnerRef             // slot in State.Owners; 0 if the owner is not registered
	hash    uint32               // of session ID and key
	Grants  list.Chain[GrantRef] // in ID order, including ending grants

	// SoleGrant is the owner's grant if that has at most maxUnindexedHolds holds and the owner has
	// never had a second grant at the same time. Otherwise it is 0. See IsIndexed.
	SoleGrant GrantRef

	*OwnerWaits
}

// OwnerWaits is allocated when an owner first waits.
type OwnerWaits struct {
	Requests    []*Request  // queued requests in arrival order
	inline      [1]*Request // initial backing array of requests
	TargetGen   uint64      // equals waitForGraph.targetGen while the owner is a target
	IsBranching bool        // the owner is in Namespace.Branching
	Visited     bool        // scratch flag for searches and softEdge.overtaken
	IsSuspect   bool        // the owner is in Namespace.Suspects

	IsPermitSuspect bool // the owner is in Namespace.PermitSuspects
}

// NoWaits is shared by all owners that have never waited. It must not be modified.
var NoWaits OwnerWaits

// Compare orders owners by session ID, then by key (HF-8.2).
func (o *Owner) Compare(other *Owner) int {
	if o.Session != other.Session {
		return cmp.Compare(o.Session.ID, other.Session.ID)
	}
	return strings.Compare(o.Key, other.Key)
}

// IsIndexed reports whether the owner's holds are listed in State.HoldIndex. If SoleGrant is set,
// they are not indexed and are found by scanning that grant. A typical acquire thus avoids one
// index update per ancestor.
func (o *Owner) IsIndexed() bool { return o.SoleGrant == 0 }

func (s *Session) ownerHash(key string) uint32 { return hashindex.HashString(key, uint64(s.ID)) }

func (s *Session) ownerAt(n uint32) *Owner { return *s.NS.State.Owners.At(OwnerRef(n)) }

func (s *Session) hashOfOwner(n uint32) uint32 { return s.ownerAt(n).hash }

// FindOwner returns the registered owner with the given key, or nil.
func (s *Session) FindOwner(key string) *Owner {
	n := s.Owners.Find(s.ownerHash(key), func(n uint32) bool { return s.ownerAt(n).Key == key })
	if n == 0 {
		return nil
	}
	return s.ownerAt(n)
}

// NewOwner returns an owner that is not registered.
func (s *Session) NewOwner(key string) *Owner {
	return &Owner{Session: s, Key: strings.Clone(key), hash: s.ownerHash(key), OwnerWaits: &NoWaits}
}

// EnsureOwner returns the owner with the given key and registers it if necessary. The caller
// must give it a grant or a wait, or else call RemoveIfIdle.
func (s *Session) EnsureOwner(key string) *Owner {
	if o := s.FindOwner(key); o != nil {
		return o
	}
	o := s.NewOwner(key)
	n, slot := s.NS.State.Owners.Alloc()
	o.Self, *slot = n, o
	s.Owners.Add(o.hash, uint32(n), s.hashOfOwner)
	return o
}

// RemoveIfIdle unregisters an owner that neither holds nor waits. The pointer remains valid.
func (o *Owner) RemoveIfIdle() {
	if o.Self == 0 || o.Grants.Len > 0 || len(o.Requests) > 0 {
		return
	}
	s := o.Session
	s.Owners.Remove(o.hash, uint32(o.Self), s.hashOfOwner)
	s.NS.State.Owners.Free(o.Self)
	o.Self = 0
}

// addGrant counts a new grant with the given number of holds. It must be called before those holds
// are added to their locks.
func (o *Owner) addGrant(g *Grant, holds int) {
	st, previous := g.State(), o.SoleGrant
	o.Grants.PushBack(GrantRef(g.Slot), &g.ownerLinks, st.ownerLinks(o.Grants.Last))
	o.SoleGrant = 0
	if o.Grants.Len == 1 && holds <= maxUnindexedHolds {
		o.SoleGrant = GrantRef(g.Slot)
	}
	if previous == 0 {
		return
	}
	for n := st.Store.Grants.At(previous).Holds; n != 0; n = st.Holds.At(n).Next {
		if l := st.LockOf(st.Holds.At(n)); l.Inflated() {
			st.indexHold(l, o, uint32(n))
		}
	}
}

// removeGrant undoes addGrant after the grant's holds have been dropped.
func (o *Owner) removeGrant(g *Grant) {
	st := g.State()
	o.Grants.Remove(&g.ownerLinks, st.ownerLinks(g.ownerLinks.Prev), st.ownerLinks(g.ownerLinks.Next))
	o.SoleGrant = 0
	o.updateBranching()
	o.RemoveIfIdle()
}

func (st *State) ownerLinks(n GrantRef) *list.ChainLinks[GrantRef] {
	return &st.Store.Grants.At(n).ownerLinks
}

// EachGrant yields the owner's grants in ID order. No grant may end during the iteration.
func (o *Owner) EachGrant() iter.Seq[*Grant] {
	return func(yield func(*Grant) bool) {
		st := o.Session.NS.State
		for n := o.Grants.First; n != 0; n = st.ownerLinks(n).Next {
			st.Meter.Visit(1)
			if !yield(st.Store.Grants.At(n)) {
				return
			}
		}
	}
}

// NewestGrants is EachGrant in the opposite order.
func (o *Owner) NewestGrants(yield func(*Grant) bool) {
	st := o.Session.NS.State
	for n := o.Grants.Last; n != 0; n = st.ownerLinks(n).Prev {
		st.Meter.Visit(1)
		if !yield(st.Store.Grants.At(n)) {
			return
		}
	}
}

// EntriesAt yields the owner's entries in a lock's queue. It scans that queue or the owner's requests,
// whichever is shorter.
func (o *Owner) EntriesAt(l *Lock) iter.Seq[*QueueEntry] {
	return func(yield func(*QueueEntry) bool) {
		m := l.NS.State.Meter
		if l.Queued < len(o.Requests) {
			m.Visit(l.Queued)
			for qe := l.First; qe != nil; qe = qe.Next {
				if qe.Request.Owner == o && !yield(qe) {
					return
				}
			}
			return
		}
		for _, r := range o.Requests {
			if qe := r.EntryAt(l); qe != nil && !yield(qe) {
				return
			}
		}
	}
}

// addWait records a queued request.
func (o *Owner) addWait(r *Request) {
	if o.OwnerWaits == &NoWaits {
		o.OwnerWaits = &OwnerWaits{}
		o.Requests = o.inline[:0]
	}
	o.updatePruneCounts(-1)
	o.Requests = append(o.Requests, r)
	o.updatePruneCounts(+1)
	o.updateBranching()
}

// removeWait undoes addWait.
func (o *Owner) removeWait(r *Request) {
	o.updatePruneCounts(-1)
	if at := ArrivalIndex(o.Requests, r.Arrival); at == 0 {
		o.Requests[0], o.Requests = nil, o.Requests[1:]
	} else {
		r.NS.State.Meter.Add((len(o.Requests) - at) / 16)
		o.Requests = slices.Delete(o.Requests, at, at+1)
	}
	o.updatePruneCounts(+1)
	o.updateBranching()
}

// ArrivalIndex returns the number of requests that arrived before the given index. They must be in order.
func ArrivalIndex(requests []*Request, arrival lockcmd.Index) int {
	return sort.Search(len(requests), func(i int) bool { return !requests[i].Arrival.Before(arrival) })
}

// updateBranching maintains Namespace.Branching. A branching owner waits and also has a grant or a
// second request.
//
// Without nested grants, every cycle contains a branching owner, because soft edges only point
// toward the front of the wait order (HF-4.4). There are usually few, even among thousands of
// holders and waiters.
func (o *Owner) updateBranching() {
	branching := len(o.Requests) > 1 || len(o.Requests) == 1 && o.Grants.Len > 0
	if branching == o.IsBranching {
		return
	}
	ns := o.Session.NS
	ns.State.Meter.Add(EntrySteps)
	o.IsBranching = branching
	if branching {
		ns.Branching.Set(o)
	} else {
		ns.Branching.Delete(o)
	}
}

// SimpleWaitLock returns the lock that the owner waits for if it is a simple waiter, or else nil.
func (o *Owner) SimpleWaitLock() *Lock {
	if len(o.Requests) != 1 || len(o.Requests[0].Named) != 1 {
		return nil
	}
	entries := o.Requests[0].Entries
	return entries[len(entries)-1].Lock // the earlier entries are on ancestors
}

// updatePruneCounts adds n to the Contention.Simple and Contention.Within counts that include the
// owner. Call it with -1 before changing o.requests and with +1 afterwards.
func (o *Owner) updatePruneCounts(n int) {
	if l := o.SimpleWaitLock(); l != nil {
		l.Simple += n
	}
	if len(o.Requests) != 1 {
		return
	}
	r := o.Requests[0]
	r.NS.State.Meter.Add(lockcmd.Segments(r.Named))
	for i := range r.Entries {
		if l := r.Entries[i].Lock; r.IsWithin(l) {
			l.Within += n
		}
	}
}

// IsWithin reports whether all of r's named claims are in the subtree of l. r must be queued on l.
func (r *Request) IsWithin(l *Lock) bool {
	return len(r.Named) == 1 || !slices.ContainsFunc(r.Named, func(c lockcmd.Claim) bool { return !lockname.InSubtree(c.Name, l.Name) })
}

// VisitWaitingHolders visits the holders other than o that conflict with mode and are waiting
// themselves. No other holder can be on a cycle. It scans the holders or Namespace.Branching, which
// includes every owner that both holds and waits, whichever is shorter.
func (l *Lock) VisitWaitingHolders(mode lockcmd.Mode, o *Owner, visit func(*Owner)) {
	if l.Owners.Conflicting(mode) == 0 {
		return
	}
	if l.Holders() > l.NS.Branching.Len() {
		l.NS.Branching.Scan(func(w *Owner) bool {
			l.NS.State.Meter.Visit(LookupSteps)
			if w != o && !mode.Compatible(l.CoverOf(w)) {
				visit(w)
			}
			return true
		})
		return
	}
	for h := range l.EachHold() {
		l.NS.State.Meter.Visit(LookupSteps)
		if w := l.NS.State.OwnerOf(h); w != o && len(w.Requests) > 0 && !mode.Compatible(l.CoverOf(w)) {
			visit(w)
		}
	}
}

// FormatOwner formats an owner as "s1" or "s1/key".
func FormatOwner(s lockcmd.SessionID, key string) string {
	if key == "" {
		return fmt.Sprintf("s%d", s)
	}
	return fmt.Sprintf("s%d/%s", s, key)
}
