package state

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/codec"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Snapshot is a copy-on-write image of the table that is read in small chunks, so Apply can
// continue between them (HF-10.1). When Apply modifies or deletes an entity that has not been read
// yet, the old record is saved first. Entities created later are skipped.
//
// The output is a sequence of length-prefixed records, terminated by a zero length.
//
// The methods may run concurrently with views, but not with each other, Apply or Table.Hash.
type Snapshot struct {
	store     *EntityStore
	cursor    EntityCursor // next slot to read
	preimages []byte       // records saved by copyOnWrite and not yet returned
	hash      uint64       // final once the dirty queue is drained up to dirtyEnd
	dirtyEnd  uint32       // end of the dirty queue when the snapshot began
}

// The number of entities per call, which bounds how long Apply is blocked.
const (
	SnapshotChunk = 200 // for Next
	hashChunk     = 500 // for Hash
)

// StartSnapshot starts a snapshot in constant time. A table has one open snapshot at most: reading an
// earlier one now returns lockcmd.ErrSnapshotClosed.
func (st *State) StartSnapshot() *Snapshot {
	st.Store.snapshotGen++
	s := &Snapshot{store: &st.Store, hash: st.Store.Hash, dirtyEnd: st.Store.Dirty.endSeq()}
	st.Store.snapshot = s
	return s
}

// Hash computes the snapshot's state hash incrementally. Call it until more is false, and before
// the first call to Next. It returns lockcmd.ErrSnapshotClosed if the snapshot was closed or superseded.
func (s *Snapshot) Hash() (hash uint64, more bool, err error) {
	if s.store.snapshot != s {
		return 0, false, lockcmd.ErrSnapshotClosed
	}
	q := &s.store.Dirty
	for n := 0; int32(s.dirtyEnd-q.headSeq()) > 0; n++ {
		if n == hashChunk {
			return 0, true, nil
		}
		if r := q.pop(); r != 0 {
			s.store.rehash(r)
		}
	}
	return s.hash, false, nil
}

// Next appends the next chunk to dst and may take ownership of an empty dst. After the last chunk,
// more is false and the snapshot is closed. It returns lockcmd.ErrSnapshotClosed if the snapshot was
// already closed or was superseded.
func (s *Snapshot) Next(dst []byte) (out []byte, more bool, err error) {
	if s.store.snapshot != s {
		return dst, false, lockcmd.ErrSnapshotClosed
	}
	if len(dst) == 0 { // swap buffers instead of copying megabytes while Apply waits
		dst, s.preimages = s.preimages, dst
	} else {
		dst, s.preimages = append(dst, s.preimages...), s.preimages[:0]
	}
	more = true
	for i := 0; i < SnapshotChunk && more; i++ {
		var e Entity
		e, more = s.store.Next(&s.cursor)
		if e == nil {
			continue
		}
		if n := e.Header(); n.snapshotGen != s.store.snapshotGen {
			n.snapshotGen = s.store.snapshotGen
			dst = s.store.appendRecord(dst, e)
		}
	}
	if !more {
		s.Close()
		dst = codec.AppendEnd(dst)
	}
	return dst, more, nil
}

// ReadAll returns the rest of the snapshot in one piece. It must not run concurrently with Apply, so
// a serving node uses Next instead.
func (s *Snapshot) ReadAll() (data []byte, err error) {
	for more := true; more; {
		if data, more, err = s.Next(data); err != nil {
			return nil, err
		}
	}
	return data, nil
}

// Close stops copy-on-write for the snapshot. It is idempotent.
func (s *Snapshot) Close() {
	if s.store.snapshot == s {
		s.store.snapshot = nil
	}
}

// copyOnWrite saves an entity's record for the open snapshot, if there is one.
func (st *EntityStore) copyOnWrite(n *EntityHeader) {
	if st.snapshot != nil {
		if n.DirtySeq != 0 { // include the old value in the snapshot's hash
			st.Dirty.remove(n.DirtySeq)
			st.rehash(n.Ref())
		}
		st.snapshot.preimages = st.appendRecord(st.snapshot.preimages, st.At(n.Ref()))
	}
	n.snapshotGen = st.snapshotGen
}

func (st *EntityStore) appendRecord(to []byte, e Entity) []byte {
	return codec.AppendRecord(to, func(to []byte) []byte { return st.Encode(e, to) })
}
