package locktable

import "github.com/holdfast-dev/holdfast/server/internal/locktable/internal/hashindex"

// Software prefetching.
//
// In a large table, a command spends much of its time on a chain of dependent cache misses: index
// bucket, grant, hold, lock, name. A CPU can overlap misses only if they are independent. This code
// therefore walks the chains of 32 commands together, loading all buckets, then all grants, and so
// on. The commands then run on a warm cache. Go has no public prefetch instruction, so the code
// uses ordinary loads and sums them into a sink.
//
// Prefetching affects only speed. It never changes replicated state, and a new command or field
// does not have to be added here. Its entry points are the functions named prefetch*.

// prefetchEnabled can be set to false to measure what prefetching gains.
const prefetchEnabled = true

const (
	prefetchWindow      = 32      // commands or grants loaded together
	minPrefetchCommands = 4       // fewer are not worth the overhead
	maxPrefetchHolds    = 16      // per grant
	largeTableSize      = 1 << 14 // locks; smaller tables mostly stay in the cache
)

func (t *Table) isLarge() bool { return t.locks.Len() >= largeTableSize }

// isOld reports whether a grant is old enough that its neighbors have probably left the CPU cache.
func (t *Table) isOld(id GrantID) bool {
	return uint32(t.globals.tokenCounter)-uint32(id) >= largeTableSize
}

// prefetcher holds the buffers that carry references from one step to the next. Snapshot.Next
// writes to it while views may be running, so views must not use it.
type prefetcher struct {
	names   []nameHashes
	locks   []lockRef
	entries []*queueEntry
	ids     []GrantID
	grants  []grantRef
	holds   []holdRef
	buckets hashindex.Prefetcher
	sink    uint32 // keeps the compiler from removing the loads
}

// nameHashes is the hash of a lock name. For the parent of a requested name it also has the owner's
// hash.
type nameHashes struct{ name, owner uint32 }

// prefetchCommands is called before commands[next] runs. At the start of each window, it loads the
// data for that window's acquires and releases.
func (t *Table) prefetchCommands(commands []Command, next int) {
	if !prefetchEnabled || next%prefetchWindow != 0 || len(commands)-next < minPrefetchCommands {
		return
	}
	pf := &t.prefetch
	pf.names, pf.ids = pf.names[:0], pf.ids[:0]
	newGrant := GrantID(uint64(t.globals.epoch)<<counterBits | t.globals.tokenCounter)
	for _, command := range commands[next:min(len(commands), next+prefetchWindow)] {
		if c, ok := command.(*Acquire); ok {
			newGrant++
			pf.addIndexBucket(&t.grantIndex, grantHash(newGrant))
			pf.addAcquire(t.session(c.Session), c.Owner, c.Claims)
			t.addDedupBuckets(&c.Caller)
		} else if c, ok := command.(*Release); ok {
			pf.ids = append(pf.ids, c.Grant)
			t.addDedupBuckets(&c.Caller)
		}
	}
	pf.loadBuckets()
	t.loadLocks()
	t.loadQueues()
	t.addAncestorBuckets()
	t.loadGrantRefs()
	t.loadEndingGrants()
}

// prefetchRenewals loads all leases that a batch renews, because renewals run before its commands
// (HF-2.8).
func (t *Table) prefetchRenewals(commands []Command) {
	if !prefetchEnabled || !t.isLarge() {
		return
	}
	pf := &t.prefetch
	pf.ids = pf.ids[:0]
	for _, c := range commands {
		if c, ok := c.(*Renew); ok {
			pf.ids = append(pf.ids, c.Grant)
		}
	}
	t.loadGrantRefs()
	t.loadClaims()
	t.loadTimers()
}

// prefetchBacklog loads the next grants that will end from the backlog. It is called before each
// unit of work and acts once per window.
func (t *Table) prefetchBacklog(item *backlogItem) {
	if !prefetchEnabled {
		return
	}
	pf := &t.prefetch
	switch {
	case item.kind == itemEndSession && item.session.grants.Len >= minPrefetchCommands &&
		(!item.announced || item.session.waits.Len == 0 && item.session.grants.Len%prefetchWindow == 0):
		pf.grants = pf.grants[:0]
		for n := item.session.grants.First; n != 0 && len(pf.grants) < prefetchWindow; n = t.grantLinks(n).Next {
			pf.grants = append(pf.grants, n)
			pf.addIndexBucket(&t.grantIndex, grantHash(t.store.grants.At(n).id))
		}
		t.loadEndingGrants()
	case item.kind == itemEndGrant && item.seq%prefetchWindow == 0:
		pf.ids = pf.ids[:0]
		items := t.backlog.all()
		for _, next := range items[:min(len(items), prefetchWindow)] {
			if next.kind == itemEndGrant {
				pf.ids = append(pf.ids, next.grant)
			}
		}
		t.loadGrantRefs()
		t.loadEndingGrants()
	}
}

// prefetchRestore loads the sessions, index buckets and locks that restored grants will be linked
// to.
func (t *Table) prefetchRestore(grants []loadedGrant) {
	if !prefetchEnabled {
		return
	}
	pf := &t.prefetch
	pf.names = pf.names[:0]
	for i := range grants {
		s := grants[i].holder
		if pf.sink += uint32(s.id) + uint32(s.owners.Len()); s.grants.Last != 0 {
			pf.sink += uint32(t.grantLinks(s.grants.Last).Next)
		}
	}
	for i := range grants {
		pf.addAcquire(grants[i].holder, grants[i].ownerKey, grants[i].named)
		pf.addIndexBucket(&t.grantIndex, grantHash(grants[i].id))
	}
	pf.loadBuckets()
	t.loadLocks()
}

// prefetchRecords loads entities that are about to be encoded for the hash or a snapshot.
func (t *Table) prefetchRecords(next []entityRef) {
	if !prefetchEnabled {
		return
	}
	pf := &t.prefetch
	pf.grants = pf.grants[:0]
	for _, r := range next {
		switch kind, slot := r.split(); kind {
		case grantSlab:
			pf.grants = append(pf.grants, grantRef(slot))
		case dedupSlab:
			entry := t.store.dedup.At(dedupRef(slot))
			pf.sink += entry.dirtySeq + uint32(entry.kind)
		case otherSlab: // too few to matter
		}
	}
	t.loadClaims()
}
