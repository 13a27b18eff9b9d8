// Package hashindex provides compact hash tables of nonzero 32-bit references, such as slab
// references. Keys are not stored: the caller supplies hashes and compares keys through the
// reference. An entry takes 7 to 14 bytes and contains no pointers.
//
// The design resembles F14 and Swiss tables: open addressing over cache-line buckets with one-byte
// tags. The types are not safe for concurrent modification.
package hashindex

import (
	"encoding/binary"
	"hash/maphash"
	"math/bits"
)

// Index is a Table that is split into 256 shards. Each shard resizes independently, so no single
// operation rehashes a million entries. HashOf must be set before use.
type Index struct {
	HashOf HashFunc
	shards [shardCount]Table
}

const shardCount = 256

// HashFunc returns the hash with which ref was added. A resize calls it for every entry, so it must
// stay valid until ref is removed.
type HashFunc func(ref uint32) uint32

// Table is an unsharded hash table for moderate sizes. The zero value is empty.
type Table struct {
	buckets []bucket // the length is 0 or a power of two
	used    int
}

// bucket occupies one 64-byte cache line. Most lookups read a single bucket.
type bucket struct {
	tags     [bucketSlots]byte // one byte of each hash; 0 marks a free slot
	overflow uint32            // entries that probed past this bucket; lookups stop at 0
	refs     [bucketSlots]uint32
}

const (
	bucketSlots = 12
	maxLoad     = 9 // average entries per bucket at which a table grows
)

// Shard returns the table that holds hash. The top byte of a hash selects the shard, the next byte
// is the tag, and the low bits select the bucket.
func (x *Index) Shard(hash uint32) *Table { return &x.shards[hash>>shardShift] }

const (
	shardShift = 24
	tagShift   = 16
)

func tagOf(hash uint32) byte { return max(byte(hash>>tagShift), 1) }

// probe returns a bucket in the probe sequence of hash. The stride is odd, so the sequence visits
// every bucket.
func (t *Table) probe(hash uint32, steps int) *bucket {
	return &t.buckets[(int(hash)+steps*(2*int(tagOf(hash))+1))&(len(t.buckets)-1)]
}

// slotMask is a set of slots in a bucket.
type slotMask uint16

func (s slotMask) first() int     { return bits.TrailingZeros16(uint16(s)) }
func (s slotMask) rest() slotMask { return s & (s - 1) }

// match returns the slots that have the given tag.
func (b *bucket) match(tag byte) slotMask {
	all := uint64(tag) * 0x0101010101010101
	return zeroBytes(binary.LittleEndian.Uint64(b.tags[:])^all) | zeroBytes(binary.LittleEndian.Uint64(b.tags[4:])^all)<<4
}

// zeroBytes sets bit i of the result if byte i of w is 0.
func zeroBytes(w uint64) slotMask {
	const low = 0x7f7f7f7f7f7f7f7f
	tops := ^(w&low + low | w | low)
	return slotMask(tops * 0x0002040810204081 >> 56)
}

func (x *Index) Find(hash uint32, match func(ref uint32) bool) uint32 {
	return x.Shard(hash).Find(hash, match)
}
func (x *Index) Add(hash, ref uint32)          { x.Shard(hash).Add(hash, ref, x.HashOf) }
func (x *Index) Replace(hash, old, ref uint32) { x.Shard(hash).Replace(hash, old, ref) }
func (x *Index) Remove(hash, ref uint32)       { x.Shard(hash).Remove(hash, ref, x.HashOf) }

// Find returns the first reference for which match returns true, or 0. match may be called for
// references with a different hash.
func (t *Table) Find(hash uint32, match func(ref uint32) bool) uint32 {
	for steps := range t.buckets {
		b := t.probe(hash, steps)
		for s := b.match(tagOf(hash)); s != 0; s = s.rest() {
			if ref := b.refs[s.first()]; match(ref) {
				return ref
			}
		}
		if b.overflow == 0 {
			break
		}
	}
	return 0
}

// Add inserts a reference that is not in the table.
func (t *Table) Add(hash, ref uint32, hashOf HashFunc) {
	if t.used == maxLoad*len(t.buckets) {
		t.resize(max(2*len(t.buckets), 1), hashOf)
	}
	t.put(hash, ref)
	t.used++
}

// Reserve sizes an empty index for the given number of entries.
func (x *Index) Reserve(values int) {
	size := 1
	for maxLoad*size*shardCount < values {
		size *= 2
	}
	for i := range x.shards {
		x.shards[i].resize(size, x.HashOf)
	}
}

func (t *Table) put(hash, ref uint32) {
	for steps := 0; ; steps++ {
		b := t.probe(hash, steps)
		if free := b.match(0); free != 0 {
			b.tags[free.first()], b.refs[free.first()] = tagOf(hash), ref
			return
		}
		b.overflow++
	}
}

// locate returns the position of ref. It panics if ref is not in the table.
func (t *Table) locate(hash, ref uint32) (steps, slot int) {
	for steps := range t.buckets {
		b := t.probe(hash, steps)
		for s := b.match(tagOf(hash)); s != 0; s = s.rest() {
			if b.refs[s.first()] == ref {
				return steps, s.first()
			}
		}
	}
	panic("hashindex: reference not found")
}

// Replace substitutes ref for old, which must be in the table and have the same hash.
func (t *Table) Replace(hash, old, ref uint32) {
	steps, slot := t.locate(hash, old)
	t.probe(hash, steps).refs[slot] = ref
}

// Remove deletes ref. It panics if ref is not in the table.
func (t *Table) Remove(hash, ref uint32, hashOf HashFunc) {
	steps, slot := t.locate(hash, ref)
	t.probe(hash, steps).tags[slot] = 0
	for before := range steps {
		t.probe(hash, before).overflow--
	}
	t.used--
	if len(t.buckets) > 1 && t.isSparse(hash) {
		t.resize(len(t.buckets)/2, hashOf)
	}
}

// isSparse reports whether the table should shrink. The threshold varies by shard between 0.5 and
// 1.5 entries per bucket. Shards are about equally full, so with a common threshold they would all
// shrink at the same time.
func (t *Table) isSparse(hash uint32) bool {
	return t.used*shardCount < len(t.buckets)*(shardCount/2+int(hash>>shardShift))
}

func (t *Table) resize(size int, hashOf HashFunc) {
	old := t.buckets
	t.buckets = make([]bucket, size)
	for i := range old {
		b := &old[i]
		var hashes [bucketSlots]uint32 // computed first, so that the cache misses overlap
		for slot, tag := range b.tags {
			if tag != 0 {
				hashes[slot] = hashOf(b.refs[slot])
			}
		}
		for slot, tag := range b.tags {
			if tag != 0 {
				t.put(hashes[slot], b.refs[slot])
			}
		}
	}
}

// Len returns the number of references in the index.
func (x *Index) Len() int {
	n := 0
	for i := range x.shards {
		n += x.shards[i].used
	}
	return n
}

// seed is random per process, so clients cannot choose colliding keys. The tables cannot be
// iterated, so it does not affect replicated state.
var seed = maphash.MakeSeed()

// mixSeed must be independent of seed. Otherwise the hash of some string would cancel it in
// HashPair.
var mixSeed = maphash.String(maphash.MakeSeed(), "") | 1

// HashString hashes a string within the scope that salt identifies.
func HashString(s string, salt uint64) uint32 { return HashPair(maphash.String(seed, s), salt) }

// HashPair hashes two integers.
func HashPair(a, b uint64) uint32 {
	high, low := bits.Mul64(a^mixSeed, bits.RotateLeft64(b, 32)^0x9e3779b97f4a7c15)
	high, low = bits.Mul64(high^low, mixSeed)
	return uint32((high ^ low) >> 32)
}

// sequentialRun is the number of consecutive IDs that share a bucket. Longer runs would overflow
// too many buckets.
const sequentialRun = 4

// HashSequential hashes an ID that comes from a counter. Consecutive IDs share a bucket and differ in
// their tags, so values that are created together can be found with fewer cache misses.
func HashSequential(id, salt uint64) uint32 {
	return HashPair(id/sequentialRun, salt) ^ uint32(id)%sequentialRun<<tagShift
}

// Len returns the number of references in the table.
func (t *Table) Len() int { return t.used }
