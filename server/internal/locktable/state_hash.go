package locktable

import "github.com/cespare/xxhash/v2"

// Hash returns the state hash, which replicas compare to detect divergence (HF-10.5). It is the sum
// of the xxHash of every record. Hash rehashes recently modified entities, so it needs the same
// exclusive access as Apply.
func (t *Table) Hash() uint64 {
	t.store.flushDirty(0)
	return t.store.hash
}

func (st *entityStore) markDirty(n *entityHeader) {
	if n.dirtySeq == 0 {
		n.dirtySeq = st.dirty.push(n.ref())
	}
}

// flushDirty rehashes dirty entities, oldest first, until at most keep remain.
func (st *entityStore) flushDirty(keep int) {
	for st.dirty.len() > keep || st.dirty.hasTooManyHoles() {
		if r := st.dirty.pop(); r != 0 {
			st.rehash(r)
		}
	}
}

// rehash updates an entity's contribution to the state hash. If the entity is unchanged since the
// open snapshot began, it also updates the snapshot's hash.
func (st *entityStore) rehash(r entityRef) {
	e := st.at(r)
	n := e.header()
	st.scratch = st.encode(e, st.scratch[:0])
	after, before := xxhash.Sum64(st.scratch), uint64(0)
	if n.hashed {
		before = n.hash
	}
	n.hash, n.hashed, n.dirtySeq = after, true, 0
	st.hash += after - before
	if st.snapshot != nil && n.snapshotGen != st.snapshotGen {
		st.snapshot.hash += after - before
	}
}

// maxDirty is the number of entities that may stay dirty after a batch, which bounds the cost of
// Hash. Hashing is deferred because most grants and deduplication entries are deleted soon and then
// never need to be encoded.
const maxDirty = 16384

// dirtyQueue lists the entities with a stale hash in the order in which they became dirty. Sequence
// numbers wrap around and skip 0.
type dirtyQueue struct {
	refs    []entityRef // 0 is a hole left by remove
	head    int         // index of the next element to pop
	baseSeq uint32      // sequence number of refs[0]
	holes   int         // number of holes in refs[head:]
}

// len returns the number of dirty entities.
func (q *dirtyQueue) len() int { return len(q.refs) - q.head - q.holes }

// headSeq and endSeq return the sequence numbers of the next pop and the next push.
func (q *dirtyQueue) headSeq() uint32 { return q.baseSeq + uint32(q.head) }
func (q *dirtyQueue) endSeq() uint32  { return q.baseSeq + uint32(len(q.refs)) }

// hasTooManyHoles reports whether the queue must be drained to bound its memory.
func (q *dirtyQueue) hasTooManyHoles() bool { return q.holes > 4*maxDirty }

func (q *dirtyQueue) push(r entityRef) (seq uint32) {
	seq = q.endSeq()
	if seq == 0 {
		q.refs = append(q.refs, 0)
		q.holes++
		seq++
	}
	q.refs = append(q.refs, r)
	return seq
}

// remove replaces the element with the given sequence number by a hole.
func (q *dirtyQueue) remove(seq uint32) {
	q.refs[seq-q.baseSeq] = 0
	q.holes++
}

func (q *dirtyQueue) pop() entityRef {
	r := q.refs[q.head]
	q.head++
	if r == 0 {
		q.holes--
	}
	switch {
	case q.head == len(q.refs) && cap(q.refs) > 16*maxDirty: // free the large buffer left by a restore
		*q = dirtyQueue{baseSeq: q.baseSeq + uint32(q.head)}
	case 2*q.head > len(q.refs) && q.head >= maxDirty, q.head == len(q.refs):
		q.baseSeq += uint32(q.head)
		q.refs = q.refs[:copy(q.refs, q.refs[q.head:])]
		q.head = 0
	}
	return r
}
