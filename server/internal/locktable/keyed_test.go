package locktable

import (
	"math"
	"math/rand/v2"
	"testing"
)

func TestKeysOfEveryShapeAreSorted(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, shape := range []struct {
		name string
		key  func(i uint64) uint64
	}{
		{"equal", func(uint64) uint64 { return 7 }},
		{"falling", func(i uint64) uint64 { return math.MaxUint64 - i }},
		{"nearly rising", func(i uint64) uint64 { return i + random.Uint64N(100) }},
		{"random", func(uint64) uint64 { return random.Uint64() }},
		{"of one bit", func(uint64) uint64 { return 1 << random.IntN(64) }},
		{"of three epochs", func(i uint64) uint64 { return i%3<<counterBits | i }},
	} {
		for _, size := range []uint64{0, 1, 2, insertedMost, insertedMost + 1, 257, 20_000} {
			var all []keyed[uint64]
			missing := map[keyed[uint64]]bool{}
			for i := range size {
				all = append(all, keyed[uint64]{shape.key(i), i})
				missing[all[i]] = true
			}
			sortByKey(all)
			for i, k := range all {
				if delete(missing, k); i > 0 && k.key < all[i-1].key {
					t.Fatalf("%d keys, %s: %d is behind %d", size, shape.name, k.key, all[i-1].key)
				}
			}
			if len(missing) > 0 {
				t.Errorf("%d keys, %s: %d are lost", size, shape.name, len(missing))
			}
		}
	}
}
