package locktable

import (
	"github.com/cespare/xxhash/v2"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/slab"
)

// entity is a unit of replicated state that is hashed and written to snapshots as one record.
// Indexes, counts and timers are derived from entities.
//
// The state hash (HF-10.5) and snapshots depend on three rules. Call entityStore.add or register
// after creating an entity, touch before modifying it, and drop when deleting it.
type entity interface {
	header() *entityHeader
	encode(to []byte) []byte // must produce equal bytes for equal state
}

// entityHeader is embedded in every entity.
type entityHeader struct {
	hash        uint64 // the entity's contribution to entityStore.hash
	slot        uint32 // reference within its slab
	snapshotGen uint32 // equals entityStore.snapshotGen if the snapshot has copied or must skip the entity
	dirtySeq    uint32 // sequence number in the dirty queue; 0 if hash is up to date
	slab        slabKind
	hashed      bool // hash is included in entityStore.hash
	dropped     bool // the entity was deleted
	registered  bool // the entity is part of the state
}

func (n *entityHeader) header() *entityHeader { return n }

// slabKind identifies the slab that stores an entity.
type slabKind uint8

const (
	otherSlab slabKind = iota
	grantSlab
	dedupSlab
)

// entityStore owns all entities and maintains the state hash. Grants and deduplication entries,
// which are numerous, are stored by value. Other entities are stored as pointers.
type entityStore struct {
	grants      slab.Slab[grantRef, grant]
	dedup       slab.Slab[dedupRef, dedupEntry]
	others      slab.Slab[otherRef, entity]
	hash        uint64 // sum of entityHeader.hash over all hashed entities
	dirty       dirtyQueue
	snapshotGen uint32
	snapshot    *Snapshot
	scratch     []byte
	v0          bool // the encoding is that of semantics version 0
}

// at resolves an entity reference.
func (st *entityStore) at(r entityRef) entity {
	kind, slot := r.split()
	//exhaustive:enforce
	switch kind {
	case grantSlab:
		return st.grants.At(grantRef(slot))
	case dedupSlab:
		return st.dedup.At(dedupRef(slot))
	case otherSlab:
		return *st.others.At(otherRef(slot))
	}
	panic("locktable: unknown slab kind")
}

// newGrant allocates a grant. The caller must initialize and register it.
func (st *entityStore) newGrant() *grant {
	n, g := st.grants.Alloc()
	g.slot, g.slab = uint32(n), grantSlab
	return g
}

// newDedupEntry allocates an entry. The caller must initialize and register it.
func (st *entityStore) newDedupEntry() *dedupEntry {
	n, entry := st.dedup.Alloc()
	entry.slot, entry.slab = uint32(n), dedupSlab
	return entry
}

// entityCursor is a position in an iteration over all slabs.
type entityCursor struct {
	kind slabKind
	slot uint32
}

// next returns the entity at the cursor, or nil for a free slot, and advances the cursor. more is
// false at the end.
func (st *entityStore) next(cursor *entityCursor) (e entity, more bool) {
	for ; cursor.kind <= dedupSlab; cursor.kind, cursor.slot = cursor.kind+1, 0 {
		//exhaustive:enforce
		switch cursor.kind {
		case grantSlab:
			g, after, more := st.grants.Next(grantRef(cursor.slot))
			cursor.slot = uint32(after)
			if g != nil && g.registered {
				e = g
			}
			if more {
				return e, true
			}
		case dedupSlab:
			entry, after, more := st.dedup.Next(dedupRef(cursor.slot))
			cursor.slot = uint32(after)
			if entry != nil && entry.registered {
				e = entry
			}
			if more {
				return e, true
			}
		case otherSlab:
			o, after, more := st.others.Next(otherRef(cursor.slot))
			cursor.slot = uint32(after)
			if o != nil {
				e = *o
			}
			if more {
				return e, true
			}
		}
	}
	return nil, false
}

// add stores and registers an entity other than a grant or deduplication entry.
func (st *entityStore) add(e entity) {
	n := e.header()
	slot, other := st.others.Alloc()
	n.slot, *other = uint32(slot), e
	st.register(n)
}

// register makes an allocated entity part of the state. An open snapshot does not include it.
func (st *entityStore) register(n *entityHeader) {
	n.snapshotGen, n.registered = st.snapshotGen, true
	st.markDirty(n)
}

// restore registers a decoded entity. It hashes the record directly, which saves encoding it again.
func (st *entityStore) restore(n *entityHeader, encoded string) {
	n.snapshotGen, n.registered = st.snapshotGen, true
	n.hash, n.hashed = xxhash.Sum64String(encoded), true
	st.hash += n.hash
}

// touch must be called before an entity is modified. It preserves the old value for an open
// snapshot and marks the hash as stale.
func (st *entityStore) touch(n *entityHeader) {
	if !n.registered {
		return // under construction or already dropped
	}
	if n.snapshotGen != st.snapshotGen {
		st.copyOnWrite(n)
	}
	st.markDirty(n)
}

// drop undoes add. The entity remains readable.
func (st *entityStore) drop(e entity) {
	n := e.header()
	st.unregister(n)
	n.hashed, n.dropped, n.registered, n.dirtySeq = false, true, false, 0
	st.others.Free(otherRef(n.slot))
}

// dropGrant deletes a grant. Its memory is reused, so g becomes invalid.
func (st *entityStore) dropGrant(g *grant) {
	st.unregister(&g.entityHeader)
	st.grants.Free(grantRef(g.slot))
}

// dropDedupEntry deletes an entry. Its memory is reused, so entry becomes invalid.
func (st *entityStore) dropDedupEntry(entry *dedupEntry) {
	st.unregister(&entry.entityHeader)
	st.dedup.Free(dedupRef(entry.slot))
}

// unregister preserves an entity for an open snapshot and subtracts it from the hash.
func (st *entityStore) unregister(n *entityHeader) {
	if n.snapshotGen != st.snapshotGen {
		st.copyOnWrite(n)
	}
	if n.hashed {
		st.hash -= n.hash
	}
	if n.dirtySeq != 0 {
		st.dirty.remove(n.dirtySeq)
	}
}

// entityRef packs an entity's slab kind and slot into 32 bits.
type entityRef uint32

const slotBits = 30

func (n *entityHeader) ref() entityRef { return entityRef(uint32(n.slab)<<slotBits | n.slot) }

func (r entityRef) split() (kind slabKind, slot uint32) {
	return slabKind(r >> slotBits), uint32(r) & (1<<slotBits - 1)
}
