package state

import (
	"github.com/cespare/xxhash/v2"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/slab"
)

// Entity is a unit of replicated state that is hashed and written to snapshots as one record.
// Indexes, counts and timers are derived from entities.
//
// The state hash (HF-10.5) and snapshots depend on three rules. Call EntityStore.Add or register
// after creating an entity, touch before modifying it, and drop when deleting it.
type Entity interface {
	Header() *EntityHeader
	Encode(to []byte) []byte // must produce equal bytes for equal state
}

// EntityHeader is embedded in every entity.
type EntityHeader struct {
	RecordHash  uint64 // the entity's contribution to EntityStore.Hash
	Slot        uint32 // reference within its slab
	snapshotGen uint32 // equals EntityStore.snapshotGen if the snapshot has copied or must skip the entity
	DirtySeq    uint32 // sequence number in the dirty queue; 0 if hash is up to date
	slab        slabKind
	Hashed      bool // hash is included in EntityStore.Hash
	Dropped     bool // the entity was deleted
	Registered  bool // the entity is part of the state
}

func (n *EntityHeader) Header() *EntityHeader { return n }

// slabKind identifies the slab that stores an entity.
type slabKind uint8

const (
	otherSlab slabKind = iota
	grantSlab
	dedupSlab
)

// EntityStore owns all entities and maintains the state hash. Grants and deduplication entries,
// which are numerous, are stored by value. Other entities are stored as pointers.
type EntityStore struct {
	Grants      slab.Slab[GrantRef, Grant]
	Dedup       slab.Slab[DedupRef, DedupEntry]
	others      slab.Slab[otherRef, Entity]
	Hash        uint64 // sum of EntityHeader.RecordHash over all hashed entities
	Dirty       DirtyQueue
	snapshotGen uint32
	snapshot    *Snapshot
	scratch     []byte
	V0          bool // the encoding is that of semantics version 0
}

// At resolves an entity reference.
func (st *EntityStore) At(r EntityRef) Entity {
	kind, slot := r.split()
	//exhaustive:enforce
	switch kind {
	case grantSlab:
		return st.Grants.At(GrantRef(slot))
	case dedupSlab:
		return st.Dedup.At(DedupRef(slot))
	case otherSlab:
		return *st.others.At(otherRef(slot))
	}
	panic("locktable: unknown slab kind")
}

// NewGrant allocates a grant. The caller must initialize and register it.
func (st *EntityStore) NewGrant() *Grant {
	n, g := st.Grants.Alloc()
	g.Slot, g.slab = uint32(n), grantSlab
	return g
}

// NewDedupEntry allocates an entry. The caller must initialize and register it.
func (st *EntityStore) NewDedupEntry() *DedupEntry {
	n, entry := st.Dedup.Alloc()
	entry.Slot, entry.slab = uint32(n), dedupSlab
	return entry
}

// EntityCursor is a position in an iteration over all slabs.
type EntityCursor struct {
	kind slabKind
	slot uint32
}

// Next returns the entity at the cursor, or nil for a free slot, and advances the cursor. more is
// false at the end.
func (st *EntityStore) Next(cursor *EntityCursor) (e Entity, more bool) {
	for ; cursor.kind <= dedupSlab; cursor.kind, cursor.slot = cursor.kind+1, 0 {
		//exhaustive:enforce
		switch cursor.kind {
		case grantSlab:
			g, after, more := st.Grants.Next(GrantRef(cursor.slot))
			cursor.slot = uint32(after)
			if g != nil && g.Registered {
				e = g
			}
			if more {
				return e, true
			}
		case dedupSlab:
			entry, after, more := st.Dedup.Next(DedupRef(cursor.slot))
			cursor.slot = uint32(after)
			if entry != nil && entry.Registered {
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

// Add stores and registers an entity other than a grant or deduplication entry.
func (st *EntityStore) Add(e Entity) {
	n := e.Header()
	slot, other := st.others.Alloc()
	n.Slot, *other = uint32(slot), e
	st.Register(n)
}

// Register makes an allocated entity part of the state. An open snapshot does not include it.
func (st *EntityStore) Register(n *EntityHeader) {
	n.snapshotGen, n.Registered = st.snapshotGen, true
	st.markDirty(n)
}

// Restore registers a decoded entity. It hashes the record directly, which saves encoding it again.
func (st *EntityStore) Restore(n *EntityHeader, encoded string) {
	n.snapshotGen, n.Registered = st.snapshotGen, true
	n.RecordHash, n.Hashed = xxhash.Sum64String(encoded), true
	st.Hash += n.RecordHash
}

// Touch must be called before an entity is modified. It preserves the old value for an open
// snapshot and marks the hash as stale.
func (st *EntityStore) Touch(n *EntityHeader) {
	if !n.Registered {
		return // under construction or already dropped
	}
	if n.snapshotGen != st.snapshotGen {
		st.copyOnWrite(n)
	}
	st.markDirty(n)
}

// Drop undoes add. The entity remains readable.
func (st *EntityStore) Drop(e Entity) {
	n := e.Header()
	st.unregister(n)
	n.Hashed, n.Dropped, n.Registered, n.DirtySeq = false, true, false, 0
	st.others.Free(otherRef(n.Slot))
}

// dropGrant deletes a grant. Its memory is reused, so g becomes invalid.
func (st *EntityStore) dropGrant(g *Grant) {
	st.unregister(&g.EntityHeader)
	st.Grants.Free(GrantRef(g.Slot))
}

// dropDedupEntry deletes an entry. Its memory is reused, so entry becomes invalid.
func (st *EntityStore) dropDedupEntry(entry *DedupEntry) {
	st.unregister(&entry.EntityHeader)
	st.Dedup.Free(DedupRef(entry.Slot))
}

// unregister preserves an entity for an open snapshot and subtracts it from the hash.
func (st *EntityStore) unregister(n *EntityHeader) {
	if n.snapshotGen != st.snapshotGen {
		st.copyOnWrite(n)
	}
	if n.Hashed {
		st.Hash -= n.RecordHash
	}
	if n.DirtySeq != 0 {
		st.Dirty.remove(n.DirtySeq)
	}
}

// EntityRef packs an entity's slab kind and slot into 32 bits.
type EntityRef uint32

const slotBits = 30

func (n *EntityHeader) Ref() EntityRef { return EntityRef(uint32(n.slab)<<slotBits | n.Slot) }

func (r EntityRef) split() (kind slabKind, slot uint32) {
	return slabKind(r >> slotBits), uint32(r) & (1<<slotBits - 1)
}

// All yields every entity, in an order that differs between replicas.
func (st *EntityStore) All(yield func(Entity) bool) {
	var cursor EntityCursor
	for {
		e, more := st.Next(&cursor)
		if !more || e != nil && !yield(e) {
			return
		}
	}
}
