package state

import "github.com/cespare/xxhash/v2"

func (st *EntityStore) markDirty(n *EntityHeader) {
	if n.DirtySeq == 0 {
		n.DirtySeq = st.Dirty.push(n.Ref())
	}
}

// FlushDirty rehashes dirty entities, oldest first, until at most keep remain.
func (st *EntityStore) FlushDirty(keep int) {
	for st.Dirty.Len() > keep || st.Dirty.hasTooManyHoles() {
		if r := st.Dirty.pop(); r != 0 {
			st.rehash(r)
		}
	}
}

// rehash updates an entity's contribution to the state hash. If the entity is unchanged since the
// open snapshot began, it also updates the snapshot's hash.
func (st *EntityStore) rehash(r EntityRef) {
	e := st.At(r)
	n := e.Header()
	st.scratch = st.Encode(e, st.scratch[:0])
	after, before := xxhash.Sum64(st.scratch), uint64(0)
	if n.Hashed {
		before = n.RecordHash
	}
	n.RecordHash, n.Hashed, n.DirtySeq = after, true, 0
	st.Hash += after - before
	if st.snapshot != nil && n.snapshotGen != st.snapshotGen {
		st.snapshot.hash += after - before
	}
}

// MaxDirty is the number of entities that may stay dirty after a batch, which bounds the cost of
// Hash. Hashing is deferred because most grants and deduplication entries are deleted soon and then
// never need to be encoded.
const MaxDirty = 16384

// DirtyQueue lists the entities with a stale hash in the order in which they became dirty. Sequence
// numbers wrap around and skip 0.
type DirtyQueue struct {
	Refs    []EntityRef // 0 is a hole left by remove
	Head    int         // index of the next element to pop
	BaseSeq uint32      // sequence number of refs[0]
	holes   int         // number of holes in refs[head:]
}

// Len returns the number of dirty entities.
func (q *DirtyQueue) Len() int { return len(q.Refs) - q.Head - q.holes }

// headSeq and endSeq return the sequence numbers of the next pop and the next push.
func (q *DirtyQueue) headSeq() uint32 { return q.BaseSeq + uint32(q.Head) }
func (q *DirtyQueue) endSeq() uint32  { return q.BaseSeq + uint32(len(q.Refs)) }

// hasTooManyHoles reports whether the queue must be drained to bound its memory.
func (q *DirtyQueue) hasTooManyHoles() bool { return q.holes > 4*MaxDirty }

func (q *DirtyQueue) push(r EntityRef) (seq uint32) {
	seq = q.endSeq()
	if seq == 0 {
		q.Refs = append(q.Refs, 0)
		q.holes++
		seq++
	}
	q.Refs = append(q.Refs, r)
	return seq
}

// remove replaces the element with the given sequence number by a hole.
func (q *DirtyQueue) remove(seq uint32) {
	q.Refs[seq-q.BaseSeq] = 0
	q.holes++
}

func (q *DirtyQueue) pop() EntityRef {
	r := q.Refs[q.Head]
	q.Head++
	if r == 0 {
		q.holes--
	}
	switch {
	case q.Head == len(q.Refs) && cap(q.Refs) > 16*MaxDirty: // free the large buffer left by a restore
		*q = DirtyQueue{BaseSeq: q.BaseSeq + uint32(q.Head)}
	case 2*q.Head > len(q.Refs) && q.Head >= MaxDirty, q.Head == len(q.Refs):
		q.BaseSeq += uint32(q.Head)
		q.Refs = q.Refs[:copy(q.Refs, q.Refs[q.Head:])]
		q.Head = 0
	}
	return r
}
