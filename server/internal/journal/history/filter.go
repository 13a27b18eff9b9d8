package history

import (
	"encoding/binary"
	"math/bits"

	"github.com/cespare/xxhash/v2"
)

// filter is a Bloom filter of the names in a block. All four bits of a key are in one 64-bit word, and
// the size is a power of two. It can therefore be filled before the number of names is known, shrunk
// afterwards, and probed in its stored form.
type filter []byte

const maxFilterBytes = 16 << 10

// Salts distinguish the facts that a filter holds about a name.
const (
	saltBelow = 0x9e3779b97f4a7c15 // a descendant of the name is claimed
	saltOld   = 0xc2b2ae3d27d4eb4f // the record is old; see header.isOld
)

func nameKey(namespace uint64, name string) uint64 { return 3*namespace + xxhash.Sum64String(name) }

func (f filter) locate(key uint64) (word []byte, mask uint64) {
	return f[key>>24<<3&uint64(len(f)-1):], 1<<(key&63) | 1<<(key>>6&63) | 1<<(key>>12&63) | 1<<(key>>18&63)
}

func (f filter) add(key uint64, old bool) {
	word, mask := f.locate(key)
	binary.LittleEndian.PutUint64(word, binary.LittleEndian.Uint64(word)|mask)
	if old {
		f.add(key^saltOld, false)
	}
}

func (f filter) addRecord(r *record, old bool) {
	namespace := xxhash.Sum64String(r.namespace)
	for _, c := range r.Claims {
		f.add(nameKey(namespace, c.Name), old)
		for i := range len(c.Name) {
			if c.Name[i] == '/' {
				f.add(nameKey(namespace, c.Name[:i])^saltBelow, old)
			}
		}
	}
}

// filterKeys returns the keys of which a block must have one to match the query.
func (q *Query) filterKeys() []uint64 {
	namespace := xxhash.Sum64String(q.Namespace)
	keys := []uint64{nameKey(namespace, q.Name)}
	if q.Subtree {
		keys = append(keys, keys[0]^saltBelow)
	}
	for i := range len(q.Name) {
		if q.Name[i] == '/' {
			keys = append(keys, nameKey(namespace, q.Name[:i]))
		}
	}
	return keys
}

func (f filter) hasAny(keys []uint64, old bool) bool {
	for _, key := range keys {
		if old {
			key ^= saltOld
		}
		if word, mask := f.locate(key); binary.LittleEndian.Uint64(word)&mask == mask {
			return true
		}
	}
	return false
}

// shrink folds f in place for as long as at most a third of the bits are set, which keeps false
// positives at about 1% per key.
func (f filter) shrink() filter {
	set := 0
	for i := 0; i < len(f); i += 8 {
		set += bits.OnesCount64(binary.LittleEndian.Uint64(f[i:]))
	}
	for half := len(f) / 2; half >= 8 && 3*set <= 8*half; half /= 2 {
		for i, b := range f[half:] {
			f[i] |= b
		}
		f = f[:half]
	}
	return f
}
