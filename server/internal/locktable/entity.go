package locktable

import (
	"encoding/binary"
	"errors"

	"github.com/cespare/xxhash/v2"
)

// entity is one piece of the state. Everything that replicas must agree on is in some entity;
// everything else (indexes, counts, heaps) is derived from entities and can be rebuilt.
//
// The rule that the hash (HF-10.5) and the snapshots rest on: touch comes before the first change of
// an entity in a batch, add after it is made, drop before it goes.
type entity interface {
	node() *entityNode
	encode(to []byte) []byte // canonical: equal states give equal bytes
}

// entityNode is embedded in every entity.
type entityNode struct {
	hash    uint64 // as counted in the hash of the state
	place   uint32 // its number in the slab of its kind
	era     uint32 // of the snapshot that holds it, or after whose start it was made
	dirty   uint32 // its number in the queue of dirty ones; 0: its hash is up to date
	slab    slabKind
	counted bool // hash is counted
	gone    bool // dropped
	member  bool // added and not dropped
}

func (n *entityNode) node() *entityNode { return n }

// slabKind says in which slab an entity is.
type slabKind uint8

const (
	otherSlab slabKind = iota
	grantSlab
	answerSlab
	entityKinds
)

// entities is all entities, with the hash over them. Grants and answers, of which there are many,
// are in slabs; of the others the slab has pointers.
type entities struct {
	grants  slab[grantRef, grant]
	answers slab[answerRef, answer]
	others  slab[placeRef, entity]
	hash    uint64 // sum over all entities; dirty ones with their old hash
	dirty   dirtyQueue
	era     uint32
	open    *Snapshot
	scratch []byte

	readAhead func(next []entityRef) // of those that are about to be encoded
}

// at gives the entity that a reference stands for.
func (es *entities) at(r entityRef) entity {
	kind, place := r.split()
	switch kind {
	case grantSlab:
		return es.grants.at(grantRef(place))
	case answerSlab:
		return es.answers.at(answerRef(place))
	default:
		return *es.others.at(placeRef(place))
	}
}

// newGrant makes room for a grant, which is to be added.
func (es *entities) newGrant() *grant {
	n, g := es.grants.take()
	g.place, g.slab = uint32(n), grantSlab
	return g
}

// newAnswer makes room for an answer, which is to be added.
func (es *entities) newAnswer() *answer {
	n, a := es.answers.take()
	a.place, a.slab = uint32(n), answerSlab
	return a
}

// entityPlace goes through all entities: by kind, then by number.
type entityPlace struct {
	kind slabKind
	at   uint32
}

// next gives the entity at a place, nil if there is none, and moves on. It tells whether the place
// was before the end.
func (es *entities) next(p *entityPlace) (e entity, more bool) {
	for ; p.kind < entityKinds; p.kind, p.at = p.kind+1, 0 {
		switch p.kind {
		case grantSlab:
			g, after, more := es.grants.next(grantRef(p.at))
			if p.at = uint32(after); g != nil && g.member {
				e = g
			}
			if more {
				return e, true
			}
		case answerSlab:
			a, after, more := es.answers.next(answerRef(p.at))
			if p.at = uint32(after); a != nil && a.member {
				e = a
			}
			if more {
				return e, true
			}
		default:
			o, after, more := es.others.next(placeRef(p.at))
			if p.at = uint32(after); o != nil {
				e = *o
			}
			if more {
				return e, true
			}
		}
	}
	return nil, false
}

// add takes in an entity of which the slab has a pointer.
func (es *entities) add(e entity) {
	n := e.node()
	place, other := es.others.take()
	n.place, *other = uint32(place), e
	es.join(n)
}

// join takes in an entity that has its room.
func (es *entities) join(n *entityNode) {
	n.era, n.member = es.era, true
	es.mark(n)
}

// restore takes in an entity that was made from its encoding.
func (es *entities) restore(n *entityNode, encoded string) {
	n.era, n.member = es.era, true
	n.hash, n.counted = xxhash.Sum64String(encoded), true
	es.hash += n.hash
}

func (es *entities) touch(n *entityNode) {
	if !n.member {
		return // it is being made, or gone
	}
	if n.era != es.era {
		es.save(n)
	}
	es.mark(n)
}

// drop takes out an entity of which the slab has a pointer.
func (es *entities) drop(e entity) {
	n := e.node()
	es.part(n)
	n.counted, n.gone, n.member, n.dirty = false, true, false, 0
	es.others.give(placeRef(n.place))
}

// dropGrant takes out a grant. Nothing is left of it: its room is used again.
func (es *entities) dropGrant(g *grant) {
	es.part(&g.entityNode)
	es.grants.give(grantRef(g.place))
}

// dropAnswer takes out an answer, likewise.
func (es *entities) dropAnswer(a *answer) {
	es.part(&a.entityNode)
	es.answers.give(answerRef(a.place))
}

// part takes an entity that goes out of the hash.
func (es *entities) part(n *entityNode) {
	if n.era != es.era {
		es.save(n)
	}
	if n.counted {
		es.hash -= n.hash
	}
	if n.dirty != 0 {
		es.dirty.remove(n.dirty)
	}
}

func (es *entities) mark(n *entityNode) {
	if n.dirty == 0 {
		n.dirty = es.dirty.push(n.ref())
	}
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

// settle brings the hash up to date with what was touched, the first touched first, until no more
// than so many entities are left.
func (es *entities) settle(left int) {
	for es.dirty.len() > left || es.dirty.long() {
		if es.dirty.taken()%aheadCommands == 0 {
			es.readAhead(es.dirty.next(aheadCommands))
		}
		if r := es.dirty.pop(); r != 0 {
			es.count(r)
		}
	}
}

// count counts the present hash of an entity instead of that it had; also in the open snapshot, if the
// entity is still as it was when that began.
func (es *entities) count(r entityRef) {
	e := es.at(r)
	n := e.node()
	es.scratch = e.encode(es.scratch[:0])
	is, was := xxhash.Sum64(es.scratch), uint64(0)
	if n.counted {
		was = n.hash
	}
	n.hash, n.counted, n.dirty = is, true, 0
	es.hash += is - was
	if es.open != nil && n.era != es.era {
		es.open.hash += is - was
	}
}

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
