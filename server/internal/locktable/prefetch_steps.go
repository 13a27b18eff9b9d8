package locktable

import (
	"cmp"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/hashindex"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/slab"
)

// The steps used by prefetch.go. Each step reads the buffers that the previous one filled. Loops
// over the same buffer are deliberately separate, so that the loads in each loop are independent.

// addAcquire queues the index buckets of an acquire's owner and first name. In a large table it
// also queues the name's parent.
func (pf *prefetcher) addAcquire(s *session, owner string, claims []Claim) {
	if s == nil || len(claims) == 0 {
		return
	}
	ns, ownerHash := s.ns, s.ownerHash(owner)
	add := func(name string, owner uint32) {
		hash := hashindex.HashString(name, ns.id)
		pf.names = append(pf.names, nameHashes{hash, owner})
		pf.addIndexBucket(&ns.t.lockIndex, hash)
	}
	pf.buckets.Add(&s.owners, ownerHash)
	add(claims[0].Name, 0)
	if ns.t.isLarge() {
		add(parentOf(claims[0].Name), ownerHash)
	}
}

// addDedupBuckets queues the index buckets of a command's request ID and acknowledged ID.
func (t *Table) addDedupBuckets(c *Caller) {
	if s := t.session(c.Session); s != nil {
		t.prefetch.addIndexBucket(&t.dedupIndex, dedupHash(s, c.Request))
		t.prefetch.addIndexBucket(&t.dedupIndex, dedupHash(s, c.Acked))
	}
}

func (pf *prefetcher) addIndexBucket(x *hashindex.Index, hash uint32) {
	pf.buckets.Add(x.Shard(hash), hash)
}

func (pf *prefetcher) loadBuckets() { pf.sink += pf.buckets.Load() }

// acceptAny matches the first index entry with the right tag. A false match only wastes a load.
func acceptAny(uint32) bool { return true }

// loadLocks resolves pf.names into pf.locks and drops the names that have no lock.
func (t *Table) loadLocks() {
	pf := &t.prefetch
	found := pf.names[:0]
	pf.locks = pf.locks[:0]
	for _, hashes := range pf.names {
		if n := t.lockIndex.Find(hashes.name, acceptAny); n != 0 {
			found, pf.locks = append(found, hashes), append(pf.locks, lockRef(n))
		}
	}
	pf.names = found
	for _, n := range pf.locks {
		l := t.locks.At(n)
		pf.sink += l.hash + uint32(len(l.name))
	}
	for _, n := range pf.locks {
		l := t.locks.At(n)
		pf.sink += loadString(l.name) + uint32(l.owners[X]+l.waiting[X])
		if last := max(l.soleRef, l.holds.Last); last != 0 {
			pf.sink += uint32(t.holds.At(last).next)
		}
	}
}

// addAncestorBuckets queues the hold index buckets of each owner on the ancestors of its name.
func (t *Table) addAncestorBuckets() {
	pf := &t.prefetch
	for i, hashes := range pf.names {
		for l := t.locks.At(pf.locks[i]); l != nil && hashes.owner != 0; l = l.parent {
			pf.addIndexBucket(&t.holdIndex, holdHash(l.self, hashes.owner))
		}
	}
}

// loadQueues loads the last waiter on each of pf.locks, and the waiters that a result may list as
// blockers.
func (t *Table) loadQueues() {
	pf := &t.prefetch
	entries := pf.entries[:0]
	for _, n := range pf.locks {
		if last := t.locks.At(n).last; last != nil {
			entries = append(entries, last)
		}
	}
	pf.entries = entries
	for step := 0; step < maxBlockers && len(entries) > 0; step++ {
		for _, qe := range entries {
			pf.sink += uint32(qe.mode)
		}
		before := entries[:0]
		for _, qe := range entries {
			r := qe.request
			if pf.sink += uint32(r.label); !t.skipBlockers && qe.prev != nil {
				pf.sink += uint32(r.id) + uint32(len(r.ownerKey)+len(r.entries))
				before = append(before, qe.prev)
			}
		}
		entries = before
	}
	clear(pf.entries) // do not keep finished requests alive
}

// loadGrantRefs resolves pf.ids into pf.grants.
func (t *Table) loadGrantRefs() {
	pf := &t.prefetch
	for _, id := range pf.ids {
		pf.addIndexBucket(&t.grantIndex, grantHash(id))
	}
	pf.loadBuckets()
	pf.grants = pf.grants[:0]
	for _, id := range pf.ids {
		if n := t.grantIndex.Find(grantHash(id), acceptAny); n != 0 {
			pf.grants = append(pf.grants, grantRef(n))
		}
	}
}

// loadClaims loads pf.grants, their holds into pf.holds, and the last lock of each into pf.locks.
func (t *Table) loadClaims() {
	pf := &t.prefetch
	pf.holds, pf.locks = pf.holds[:0], pf.locks[:0]
	for _, n := range pf.grants {
		g := t.store.grants.At(n)
		if pf.sink += g.slot; g.holds != 0 {
			pf.holds = append(pf.holds, g.holds)
		}
	}
	for _, n := range pf.grants {
		g := t.store.grants.At(n)
		pf.sink += uint32(g.newToken) + uint32(len(g.detail)) + g.owner.hash
	}
	for depth, step := 0, pf.holds; len(step) > 0 && depth < maxPrefetchHolds; depth++ {
		for _, n := range step {
			h := t.holds.At(n)
			pf.sink += uint32(h.grant) + uint32(h.named)
		}
		done := len(pf.holds)
		for _, n := range step {
			if h := t.holds.At(n); h.next == 0 {
				pf.locks = append(pf.locks, t.lockRefOf(h))
			} else {
				pf.holds = append(pf.holds, h.next)
			}
		}
		step = pf.holds[done:]
	}
	pf.sink += prefetchNames(&t.locks, pf.locks)
}

// prefetchNames loads locks and their names. The caller must store the result.
func prefetchNames(locks *slab.Slab[lockRef, lock], refs []lockRef) (sum uint32) {
	if !prefetchEnabled {
		return 0
	}
	for _, n := range refs {
		l := locks.At(n)
		sum += uint32(len(l.name)) + uint32(l.soleRef)
	}
	for _, n := range refs {
		sum += loadString(locks.At(n).name)
	}
	return sum
}

// loadEndingGrants loads pf.grants and the index buckets that ending them will update.
func (t *Table) loadEndingGrants() {
	pf := &t.prefetch
	t.loadClaims()
	old := false
	for _, n := range pf.grants {
		g := t.store.grants.At(n)
		o := g.owner
		old = old || t.isOld(g.id)
		pf.buckets.Add(&o.session.owners, o.hash)
		if o.isIndexed() {
			for depth, h := 0, t.holds.At(g.holds); h.next != 0 && depth < maxPrefetchHolds; depth, h = depth+1, t.holds.At(h.next) {
				pf.addIndexBucket(&t.holdIndex, holdHash(t.lockRefOf(h), o.hash))
			}
		}
	}
	for _, n := range pf.locks {
		l := t.locks.At(n)
		pf.sink += uint32(l.queued)
		pf.addIndexBucket(&t.lockIndex, l.hash)
	}
	pf.loadBuckets()
	if old && t.isLarge() {
		t.loadNeighbors()
		t.loadTimers()
	}
}

// loadNeighbors loads the list and bucket neighbors that removing the grants, holds and locks will
// update.
func (t *Table) loadNeighbors() {
	pf := &t.prefetch
	for _, n := range pf.grants {
		k := t.grantLinks(n)
		pf.sink += uint32(t.grantLinks(cmp.Or(k.Prev, n)).Next + t.grantLinks(cmp.Or(k.Next, n)).Prev)
	}
	for _, n := range pf.holds {
		k := t.holdLinks(n)
		pf.sink += uint32(t.holdLinks(cmp.Or(k.Prev, n)).Next + t.holdLinks(cmp.Or(k.Next, n)).Prev)
	}
	last := pf.locks[:0]
	for _, n := range pf.locks {
		if l := t.locks.At(n); !l.slot.isRecent() {
			bucketID := l.ns.names.buckets[l.slot.bucket()]
			pf.sink += uint32(bucketID[l.slot.offset()])
			last = append(last, bucketID[len(bucketID)-1])
		}
	}
	for _, n := range last {
		pf.sink += uint32(t.locks.At(n).slot)
	}
}

// loadTimers loads the lease timers of pf.grants and their heap entries.
func (t *Table) loadTimers() {
	pf := &t.prefetch
	for _, n := range pf.grants {
		if timers := t.store.grants.At(n).timers; timers != nil {
			pf.sink += uint32(timers[0].pos)
		}
	}
	for _, n := range pf.grants {
		if timers := t.store.grants.At(n).timers; timers != nil && timers[0].pos > 0 {
			i := timers[0].pos - 1
			pf.sink += uint32(t.deadlines[i].at + t.deadlines[(i-1)/4].at)
		}
	}
}

func loadString(s string) uint32 {
	if s == "" {
		return 0
	}
	return uint32(s[0] + s[len(s)-1])
}
