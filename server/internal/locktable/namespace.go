package locktable

import (
	"slices"
	"sort"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/hashindex"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/list"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// namespace is the derived state of one namespace (HF-1.2). Waiters and deadlocks never span
// namespaces.
type namespace struct {
	name          string
	id            uint64 // hash salt; not replicated
	t             *Table
	sessions      int                 // includes retained ended sessions
	grants        int                 // includes ending grants
	holding       list.List[*session] // sessions with grants; only views may depend on the order
	tombstones    tombstonesByGrant
	names         nameIndex
	noContention  *contention         // shared by the locks that are not inflated; read-only
	order         list.List[*request] // the wait order (HF-4.4)
	queueSize     sharedCount         // see queue_limit.go
	review        *request            // if set, the waiters from here on have not been reviewed; see suspension.go
	rankHints     []rankHint          // at most one per rank
	rankHintsOf   uint64              // the batch in which rankHints are valid
	branching     *sortedSet[*owner]  // see updateBranching
	pendingGrants *backlogItem        // see deferGrants

	children map[lockcmd.GrantID]*list.List[*childLink] // waiters by parent grant, in order of arrival
	overlaps int                                        // number of overlapped locks

	permitWaits    int      // queue entries that take permits
	permitSuspects []*owner // see deadlock_permits.go

	declarations declarations

	// Pending work for promoteStarved, grantWaiters and resolveDeadlock.
	starving      []*request    // reached the pass limit and must be promoted (HF-4.6)
	wokenLocks    []*contention // locks whose waiters may have become grantable
	wokenRequests []*request    // requests that may have become grantable
	sweep         *request      // if set, any waiter from here on may be grantable
	suspects      []*owner      // every cycle passes through one of these
	isSuspect     bool          // the namespace is in Table.suspectNamespaces
	cycles        cycleFamily   // cached result of the last search
}

func (t *Table) ensureNamespace(name string) *namespace {
	ns := t.namespaces[name]
	if ns == nil {
		name = strings.Clone(name)
		t.namespaceSeq++
		ns = &namespace{name: name, id: t.namespaceSeq, t: t, names: nameIndex{locks: &t.locks}, declarations: declarations{t: t}}
		ns.order.LinksOf = func(r *request) *list.Links[*request] { return &r.order }
		ns.holding.LinksOf = func(s *session) *list.Links[*session] { return &s.holdingLinks }
		ns.branching = newSortedSet(func(a, b *owner) bool { return a.compare(b) < 0 })
		ns.noContention = &contention{ns: ns}
		t.namespaces[name] = ns
	}
	return ns
}

// removeIfEmpty deletes a namespace that has no sessions, locks, tombstones or deferred grants.
func (ns *namespace) removeIfEmpty() {
	if ns.sessions == 0 && ns.names.len() == 0 && mapOf(&ns.tombstones).Len() == 0 && ns.pendingGrants == nil {
		delete(ns.t.namespaces, ns.name)
	}
}

// find returns the lock with the given name, or nil.
func (ns *namespace) find(name string) *lock {
	locks := &ns.t.locks
	n := ns.t.lockIndex.Find(hashindex.HashString(name, ns.id), func(n uint32) bool {
		l := locks.At(lockRef(n))
		return l.ns == ns && l.name == name
	})
	if n == 0 {
		return nil
	}
	return locks.At(lockRef(n))
}

// ensureLock returns the lock with the given name and creates it if necessary.
func (ns *namespace) ensureLock(name string) *lock {
	if l := ns.find(name); l != nil {
		return l
	}
	return ns.newLock(name)
}

// newLock creates a lock. The name must not be in use.
func (ns *namespace) newLock(name string) *lock {
	ns.t.meter.add(lockSteps)
	n, l := ns.t.locks.Alloc()
	l.name, l.self, l.contention = strings.Clone(name), n, ns.noContention
	l.hash = hashindex.HashString(name, ns.id)
	ns.t.lockIndex.Add(l.hash, uint32(n))
	if !ns.t.restoring {
		ns.names.add(l)
	}
	return l
}

// findAll returns the lock of each expanded claim, or nil where it does not exist. It follows
// cached parent pointers, so a deep name usually takes two index lookups. The result is valid until
// the next call.
func (ns *namespace) findAll(claims []lockcmd.Claim) []*lock {
	found := slices.Grow(ns.t.lockBuf[:0], len(claims))[:len(claims)]
	var after *lock
	for i, c := range slices.Backward(claims) {
		if after != nil && after.parent != nil && after.parent.name == c.Name {
			after = after.parent
		} else {
			after = ns.findAndCacheParent(c.Name, after)
		}
		found[i] = after
	}
	ns.t.lockBuf = found
	return found
}

// findAndCacheParent is like find, and also caches the result in next if that is an inflated child
// of name.
func (ns *namespace) findAndCacheParent(name string, next *lock) *lock {
	l := ns.find(name)
	if next != nil && next.inflated() && lockcmd.ParentOf(next.name) == name {
		next.parent = l
	}
	return l
}

func (t *Table) namespacesByName() []*namespace {
	all := make([]*namespace, 0, len(t.namespaces))
	for _, ns := range t.namespaces {
		all = append(all, ns)
	}
	sort.Slice(all, func(i, j int) bool { return all[i].name < all[j].name })
	return all
}
