package state

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/tidwall/btree"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/hashindex"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/list"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Namespace is the derived state of one namespace (HF-1.2). Waiters and deadlocks never span
// namespaces.
type Namespace struct {
	Name          string
	ID            uint64 // hash salt; not replicated
	State         *State
	Sessions      int                 // includes retained ended sessions
	Grants        int                 // includes ending grants
	Holding       list.List[*Session] // sessions with grants; only views may depend on the order
	Tombstones    btree.Map[lockcmd.GrantID, *Tombstone]
	Names         NameIndex
	NoContention  *Contention           // shared by the locks that are not inflated; read-only
	Order         list.List[*Request]   // the wait order (HF-4.4)
	QueueSize     SharedCount           // see request.go
	Review        *Request              // if set, the waiters from here on have not been reviewed; see admit/suspension.go
	RankHints     []RankHint            // at most one per rank
	rankHintsOf   uint64                // the batch in which RankHints are valid
	Branching     *btree.BTreeG[*Owner] // see updateBranching
	PendingGrants *BacklogItem          // see deferGrants

	Children map[lockcmd.GrantID]*list.List[*ChildLink] // waiters by parent grant, in order of arrival
	overlaps int                                        // number of overlapped locks

	PermitWaits    int      // queue entries that take permits
	PermitSuspects []*Owner // see deadlock/permits.go

	Declarations Declarations

	// Pending work for promoteStarved, grantWaiters and resolveDeadlock.
	Starving      []*Request    // reached the pass limit and must be promoted (HF-4.6)
	WokenLocks    []*Contention // locks whose waiters may have become grantable
	WokenRequests []*Request    // requests that may have become grantable
	Sweep         *Request      // if set, any waiter from here on may be grantable
	Suspects      []*Owner      // every cycle passes through one of these
	IsSuspect     bool          // the namespace is in State.SuspectNamespaces
	Cycles        CycleFamily   // cached result of the last search
}

func (st *State) EnsureNamespace(name string) *Namespace {
	ns := st.Namespaces[name]
	if ns == nil {
		name = strings.Clone(name)
		st.namespaceSeq++
		ns = &Namespace{Name: name, ID: st.namespaceSeq, State: st, Names: NameIndex{Locks: &st.Locks}, Declarations: Declarations{State: st}}
		ns.Order.LinksOf = func(r *Request) *list.Links[*Request] { return &r.Order }
		ns.Holding.LinksOf = func(s *Session) *list.Links[*Session] { return &s.HoldingLinks }
		ns.Branching = newSortedSet(func(a, b *Owner) bool { return a.Compare(b) < 0 })
		ns.NoContention = &Contention{NS: ns}
		st.Namespaces[name] = ns
	}
	return ns
}

// RemoveIfEmpty deletes a namespace that has no sessions, locks, tombstones or deferred grants.
func (ns *Namespace) RemoveIfEmpty() {
	if ns.Sessions == 0 && ns.Names.Len() == 0 && ns.Tombstones.Len() == 0 && ns.PendingGrants == nil {
		delete(ns.State.Namespaces, ns.Name)
	}
}

// Find returns the lock with the given name, or nil.
func (ns *Namespace) Find(name string) *Lock {
	locks := &ns.State.Locks
	n := ns.State.LockIndex.Find(hashindex.HashString(name, ns.ID), func(n uint32) bool {
		l := locks.At(LockRef(n))
		return l.NS == ns && l.Name == name
	})
	if n == 0 {
		return nil
	}
	return locks.At(LockRef(n))
}

// ensureLock returns the lock with the given name and creates it if necessary.
func (ns *Namespace) ensureLock(name string) *Lock {
	if l := ns.Find(name); l != nil {
		return l
	}
	return ns.newLock(name)
}

// newLock creates a lock. The name must not be in use.
func (ns *Namespace) newLock(name string) *Lock {
	ns.State.Meter.Add(lockSteps)
	n, l := ns.State.Locks.Alloc()
	l.Name, l.Self, l.Contention = strings.Clone(name), n, ns.NoContention
	l.hash = hashindex.HashString(name, ns.ID)
	ns.State.LockIndex.Add(l.hash, uint32(n))
	if !ns.State.Restoring {
		ns.Names.add(l)
	}
	return l
}

// FindAll returns the lock of each expanded claim, or nil where it does not exist. It follows
// cached parent pointers, so a deep name usually takes two index lookups. The result is valid until
// the next call.
func (ns *Namespace) FindAll(claims []lockcmd.Claim) []*Lock {
	found := slices.Grow(ns.State.lockBuf[:0], len(claims))[:len(claims)]
	var after *Lock
	for i, c := range slices.Backward(claims) {
		if after != nil && after.Parent != nil && after.Parent.Name == c.Name {
			after = after.Parent
		} else {
			after = ns.findAndCacheParent(c.Name, after)
		}
		found[i] = after
	}
	ns.State.lockBuf = found
	return found
}

// findAndCacheParent is like find, and also caches the result in next if that is an inflated child
// of name.
func (ns *Namespace) findAndCacheParent(name string, next *Lock) *Lock {
	l := ns.Find(name)
	if next != nil && next.Inflated() && lockcmd.ParentOf(next.Name) == name {
		next.Parent = l
	}
	return l
}

func (st *State) NamespacesByName() []*Namespace {
	return slices.SortedFunc(maps.Values(st.Namespaces), func(a, b *Namespace) int { return cmp.Compare(a.Name, b.Name) })
}

// ExpandClaims expands claims into a scratch buffer. The result is valid until the next call.
func (st *State) ExpandClaims(named []lockcmd.Claim) []lockcmd.Claim {
	if len(named) > 1 {
		st.Meter.Add(EntrySteps * lockcmd.Segments(named)) // for sorting
	}
	st.ClaimBuf = lockcmd.ExpandClaims(st.ClaimBuf[:0], named)
	return st.ClaimBuf
}
