package locktable

import (
	"encoding/binary"
	"hash/maphash"
	"math/bits"
)

// index finds values in slabs by a hash of their keys; the keys themselves are only in the values.
// It is made of many small tables, each of which grows by itself, so that no command waits until a
// million entries have moved.
type index struct {
	hashOf hasher
	tables [indexTables]indexTable
}

const indexTables = 256

// hasher tells the hash by which a value was added. A table keeps only a byte of that, and asks when it moves.
type hasher func(ref uint32) uint32

// indexTable is one of these tables. Where there are never very many values it is an index by itself.
type indexTable struct {
	buckets []bucket // a power of two; a value is in the first on its way that had room
	used    int
}

// bucket is one line of memory, and mostly all that a search reads.
type bucket struct {
	tags   [bucketSlots]byte // of the hashes; 0: the slot is free
	passed uint32            // values that found it full, and are further on
	refs   [bucketSlots]uint32
}

const (
	bucketSlots = 12
	bucketLoad  = 9 // values for each bucket of a table, at most
)

// Of a hash the first byte says which table, the second is the tag, and the rest says which bucket.
func (x *index) table(hash uint32) *indexTable { return &x.tables[hash>>tableShift] }

const (
	tableShift = 24
	tagShift   = 16
)

func tagOf(hash uint32) byte { return max(byte(hash>>tagShift), 1) }

// on gives the bucket that is so many steps on the way of a hash. Steps are odd, so the way comes to all.
func (t *indexTable) on(hash uint32, steps int) *bucket {
	return &t.buckets[(int(hash)+steps*(2*int(tagOf(hash))+1))&(len(t.buckets)-1)]
}

// slots is some slots of a bucket, a bit for each.
type slots uint16

func (s slots) first() int  { return bits.TrailingZeros16(uint16(s)) }
func (s slots) rest() slots { return s & (s - 1) }

// tagged gives the slots with a tag.
func (b *bucket) tagged(tag byte) slots {
	all := uint64(tag) * 0x0101010101010101
	return zeroBytes(binary.LittleEndian.Uint64(b.tags[:])^all) | zeroBytes(binary.LittleEndian.Uint64(b.tags[4:])^all)<<4
}

// zeroBytes gives a bit for each byte that is 0.
func zeroBytes(w uint64) slots {
	const low = 0x7f7f7f7f7f7f7f7f
	tops := ^(w&low + low | w | low)
	return slots(tops * 0x0002040810204081 >> 56)
}

func (x *index) find(hash uint32, is func(ref uint32) bool) uint32 {
	return x.table(hash).find(hash, is)
}
func (x *index) add(hash, ref uint32)          { x.table(hash).add(hash, ref, x.hashOf) }
func (x *index) replace(hash, old, ref uint32) { x.table(hash).replace(hash, old, ref) }
func (x *index) remove(hash, ref uint32)       { x.table(hash).remove(hash, ref, x.hashOf) }

// find gives the value that is the one, 0 if there is none. It may ask about values with other hashes.
func (t *indexTable) find(hash uint32, is func(ref uint32) bool) uint32 {
	for steps := range t.buckets {
		b := t.on(hash, steps)
		for s := b.tagged(tagOf(hash)); s != 0; s = s.rest() {
			if ref := b.refs[s.first()]; is(ref) {
				return ref
			}
		}
		if b.passed == 0 {
			break
		}
	}
	return 0
}

// add puts in a value that is not there.
func (t *indexTable) add(hash, ref uint32, hashOf hasher) {
	if t.used == bucketLoad*len(t.buckets) {
		t.resize(max(2*len(t.buckets), 1), hashOf)
	}
	t.put(hash, ref)
	t.used++
}

// reserve makes room for so many values, which need not move then while they come.
func (x *index) reserve(values int) {
	size := 1
	for bucketLoad*size*indexTables < values {
		size *= 2
	}
	for i := range x.tables {
		x.tables[i].resize(size, x.hashOf)
	}
}

func (t *indexTable) put(hash, ref uint32) {
	for steps := 0; ; steps++ {
		b := t.on(hash, steps)
		if free := b.tagged(0); free != 0 {
			b.tags[free.first()], b.refs[free.first()] = tagOf(hash), ref
			return
		}
		b.passed++
	}
}

// place tells where a value is that is there.
func (t *indexTable) place(hash, ref uint32) (steps, slot int) {
	for steps := range t.buckets {
		b := t.on(hash, steps)
		for s := b.tagged(tagOf(hash)); s != 0; s = s.rest() {
			if b.refs[s.first()] == ref {
				return steps, s.first()
			}
		}
	}
	panic("a value is not in its index")
}

// replace puts one value in the place of another with the same key.
func (t *indexTable) replace(hash, old, ref uint32) {
	steps, slot := t.place(hash, old)
	t.on(hash, steps).refs[slot] = ref
}

// remove takes out a value that is there.
func (t *indexTable) remove(hash, ref uint32, hashOf hasher) {
	steps, slot := t.place(hash, ref)
	t.on(hash, steps).tags[slot] = 0
	for before := range steps {
		t.on(hash, before).passed--
	}
	t.used--
	if len(t.buckets) > 1 && t.isSparse(hash) {
		t.resize(len(t.buckets)/2, hashOf)
	}
}

// isSparse tells whether there is less than about a value for each bucket: from a half to one and a half, by the
// number of the table. All tables of an index are about equally full, and would else shrink within the same few batches.
func (t *indexTable) isSparse(hash uint32) bool {
	return t.used*indexTables < len(t.buckets)*(indexTables/2+int(hash>>tableShift))
}

func (t *indexTable) resize(size int, hashOf hasher) {
	old := t.buckets
	t.buckets = make([]bucket, size)
	for i := range old {
		b := &old[i]
		var hashes [bucketSlots]uint32 // asked for in a row, as their values are seldom in the cache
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

// len counts the values.
func (x *index) len() int {
	n := 0
	for i := range x.tables {
		n += x.tables[i].used
	}
	return n
}

// seed makes hashes differ from process to process, so that nobody can choose names that collide.
// It decides where a value is found and nothing that anybody sees.
var seed = maphash.MakeSeed()

// seedNumber is of a seed of its own: it is mixed with hashes of texts, and one of those must not cancel it.
var seedNumber = maphash.String(maphash.MakeSeed(), "") | 1

func hashText(s string, in uint64) uint32 { return hashNumbers(maphash.String(seed, s), in) }

func hashNumbers(a, b uint64) uint32 {
	high, low := bits.Mul64(a^seedNumber, bits.RotateLeft64(b, 32)^0x9e3779b97f4a7c15)
	high, low = bits.Mul64(high^low, seedNumber)
	return uint32((high ^ low) >> 32)
}

// sequentialRun is the number of consecutive IDs that share a bucket. Longer runs would overflow
// too many buckets.
const sequentialRun = 4

// hashSequential hashes an ID that comes from a counter. Consecutive IDs share a bucket and differ in
// their tags, so values that are created together can be found with fewer cache misses.
func hashSequential(id, salt uint64) uint32 {
	return hashNumbers(id/sequentialRun, salt) ^ uint32(id)%sequentialRun<<tagShift
}
