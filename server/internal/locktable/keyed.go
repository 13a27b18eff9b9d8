package locktable

import (
	"cmp"
	"iter"
	"slices"
)

// keyed is a value with the number by which it is sorted.
type keyed[V any] struct {
	key   uint64
	value V
}

// byKey sorts values, and goes through the runs of those with the same key.
func byKey[V any](all []keyed[V]) iter.Seq[[]keyed[V]] {
	sortByKey(all)
	return func(yield func([]keyed[V]) bool) {
		for rest := all; len(rest) > 0; {
			same := 1
			for same < len(rest) && rest[same].key == rest[0].key {
				same++
			}
			if !yield(rest[:same]) {
				return
			}
			rest = rest[same:]
		}
	}
}

func sortByKey[V any](all []keyed[V]) {
	slices.SortFunc(all, func(a, b keyed[V]) int { return cmp.Compare(a.key, b.key) })
}
