package locktable

import (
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
	//exhaustive:enforce
	switch kind {
	case grantSlab:
		return es.grants.at(grantRef(place))
	case answerSlab:
		return es.answers.at(answerRef(place))
	case otherSlab:
		return *es.others.at(placeRef(place))
	}
	panic("locktable: unknown slab kind")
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
	for ; p.kind <= answerSlab; p.kind, p.at = p.kind+1, 0 {
		//exhaustive:enforce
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
		case otherSlab:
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

// entityRef names an entity: the slab it is in, and its number there.
type entityRef uint32

const placeBits = 30

func (n *entityNode) ref() entityRef { return entityRef(uint32(n.slab)<<placeBits | n.place) }

func (r entityRef) split() (kind slabKind, place uint32) {
	return slabKind(r >> placeBits), uint32(r) & (1<<placeBits - 1)
}
