package locktable

import (
	"encoding/binary"
	"errors"
)

// ErrSnapshotClosed is returned when a snapshot is read after it was closed or superseded.
var ErrSnapshotClosed = errors.New("snapshot was closed or superseded by a newer one")

// Snapshot is the state as it was when it was taken, on its way out. Its Next may be called
// between later calls of Apply; what they change is set aside as it was (HF-10.1).
type Snapshot struct {
	es     *entities
	cursor entityPlace // all up to it are written
	part   []entityRef // room for those of one call
	before []byte      // records of entities that changed before they were written
	hash   uint64      // of the state as it was; dirty ones with their old hash
	dirty  uint32      // number of the first entity in the queue of dirty ones that was not when it began
}

// Entities in one call: a fraction of a millisecond.
const (
	snapshotChunk = 200 // of Next
	hashChunk     = 500 // of Hash
)

// Snapshot begins a snapshot; it costs nothing of the state's size. There is one at a time: a new
// one ends the one before.
func (t *Table) Snapshot() *Snapshot {
	t.es.era++
	s := &Snapshot{es: &t.es, hash: t.es.hash, dirty: t.es.dirty.end()}
	t.es.open = s
	return s
}

// Hash brings the next part of what was dirty into the hash of the state as it was, and tells whether
// more follows; if not, that is the hash. It comes before Next, and its caller holds the same lock.
func (s *Snapshot) Hash() (hash uint64, more bool, err error) {
	if s.es.open != s {
		return 0, false, ErrSnapshotClosed
	}
	q := &s.es.dirty
	for n := 0; int32(s.dirty-q.taken()) > 0; n++ {
		if n == hashChunk {
			return 0, true, nil
		}
		if r := q.pop(); r != 0 {
			s.es.count(r)
		}
	}
	return s.hash, false, nil
}

// Next appends the next part to dst and tells whether more follows. The caller holds a lock that
// keeps Apply out.
func (s *Snapshot) Next(dst []byte) (out []byte, more bool, err error) {
	if s.es.open != s {
		return dst, false, ErrSnapshotClosed
	}
	if len(dst) == 0 { // there may be megabytes, and Apply waits
		dst, s.before = s.before, dst
	} else {
		dst, s.before = append(dst, s.before...), s.before[:0]
	}
	s.part, more = s.part[:0], true
	for i := 0; i < snapshotChunk && more; i++ {
		var e entity
		if e, more = s.es.next(&s.cursor); e == nil {
			continue
		}
		if n := e.node(); n.era != s.es.era {
			n.era = s.es.era
			s.part = append(s.part, n.ref())
		}
	}
	s.es.readAhead(s.part)
	for _, r := range s.part {
		dst = appendRecord(dst, s.es.at(r))
	}
	if !more {
		s.Close()
		dst = append(dst, 0) // an empty record ends it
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

// Close ends the snapshot, finished or not.
func (s *Snapshot) Close() {
	if s.es.open == s {
		s.es.open = nil
	}
}

// appendRecord appends the encoding of an entity with its length before it.
func appendRecord(to []byte, e entity) []byte {
	start := len(to)
	to = append(to, 0, 0, 0, 0) // room for the length
	to = e.encode(to)
	size := len(to) - start - 4
	var length [binary.MaxVarintLen64]byte
	n := binary.PutUvarint(length[:], uint64(size))
	copy(to[start+n:], to[start+4:])
	copy(to[start:], length[:n])
	return to[:start+n+size]
}

// save keeps the entity as it was when the open snapshot began.
func (es *entities) save(n *entityNode) {
	if es.open != nil {
		if n.dirty != 0 { // the hash of the snapshot lacks it
			es.dirty.remove(n.dirty)
			es.count(n.ref())
		}
		es.open.before = appendRecord(es.open.before, es.at(n.ref()))
	}
	n.era = es.era
}
