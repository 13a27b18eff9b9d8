package locktable

import (
	"hash/maphash"
	"math/bits"
)

// index finds values in slabs by a hash of their keys; the keys themselves are only in the values.
// It is made of many small tables, each of which grows by itself, so that no command waits until a
// million entries have moved.
type index struct{ tables [indexTables]indexTable }

const indexTables = 256

// indexTable is one of these tables. Where there are never very many values it is an index by itself.
type indexTable struct {
	slots []indexSlot // a power of two; a value is at the place its hash says or in the next free one
	used  int
}

type indexSlot struct {
	hash uint32
	ref  uint32 // 0: free
}

// table gives the small table for a hash: by its upper bits, as the lower ones say where in it.
func (x *index) table(hash uint32) *indexTable { return &x.tables[hash>>24] }

func (x *index) find(hash uint32, is func(ref uint32) bool) uint32 {
	return x.table(hash).find(hash, is)
}
func (x *index) read(hash uint32) uint32       { return x.table(hash).read(hash) }
func (x *index) add(hash, ref uint32)          { x.table(hash).add(hash, ref) }
func (x *index) replace(hash, old, ref uint32) { x.table(hash).replace(hash, old, ref) }
func (x *index) remove(hash, ref uint32)       { x.table(hash).remove(hash, ref) }

// find gives the value with this hash that is the one, 0 if there is none.
func (t *indexTable) find(hash uint32, is func(ref uint32) bool) uint32 {
	mask := len(t.slots) - 1
	if mask < 0 {
		return 0
	}
	for at := int(hash) & mask; ; at = (at + 1) & mask {
		s := t.slots[at]
		if s.ref == 0 {
			return 0
		}
		if s.hash == hash && is(s.ref) {
			return s.ref
		}
	}
}

// read reads where a value with this hash would be, and as far behind as a search mostly goes: see ahead.
func (t *indexTable) read(hash uint32) uint32 {
	slots := t.slots
	if len(slots) == 0 {
		return 0
	}
	mask := uint32(len(slots) - 1)
	return slots[hash&mask].ref + slots[(hash+3)&mask].ref
}

// add puts in a value that is not there.
func (t *indexTable) add(hash uint32, ref uint32) {
	if 4*(t.used+1) > 3*len(t.slots) {
		t.resize(max(2*len(t.slots), 8))
	}
	t.put(indexSlot{hash, ref})
	t.used++
}

// reserve makes room for so many values, which need not move then while they come.
func (x *index) reserve(values int) {
	size := 8
	for 3*size*indexTables < 4*values {
		size *= 2
	}
	for i := range x.tables {
		x.tables[i].resize(size)
	}
}

func (t *indexTable) put(s indexSlot) {
	mask := len(t.slots) - 1
	at := int(s.hash) & mask
	for t.slots[at].ref != 0 {
		at = (at + 1) & mask
	}
	t.slots[at] = s
}

// replace puts one value in the place of another with the same key.
func (t *indexTable) replace(hash, old, ref uint32) {
	mask := len(t.slots) - 1
	at := int(hash) & mask
	for t.slots[at].ref != old {
		at = (at + 1) & mask
	}
	t.slots[at].ref = ref
}

// remove takes out a value that is there. Those behind it move up, so that none has a gap before it.
func (t *indexTable) remove(hash, ref uint32) {
	mask := len(t.slots) - 1
	at := int(hash) & mask
	for t.slots[at].ref != ref {
		at = (at + 1) & mask
	}
	for next := (at + 1) & mask; t.slots[next].ref != 0; next = (next + 1) & mask {
		home := int(t.slots[next].hash) & mask
		if (next-home)&mask >= (next-at)&mask {
			t.slots[at], at = t.slots[next], next
		}
	}
	t.slots[at] = indexSlot{}
	t.used--
	if len(t.slots) > 8 && 8*t.used < len(t.slots) {
		t.resize(len(t.slots) / 2)
	}
}

func (t *indexTable) resize(size int) {
	old := t.slots
	t.slots = make([]indexSlot, size)
	for _, s := range old {
		if s.ref != 0 {
			t.put(s)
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
