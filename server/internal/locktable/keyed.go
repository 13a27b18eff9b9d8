package locktable

import (
	"iter"
	"math/bits"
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

// sortByKey is a radix sort in place (an American flag sort), by the first eight bits in which keys differ and then by the rest.
// The sort of Go took up to a fifth of a restore, half of that for keys that were nearly in order.
func sortByKey[V any](all []keyed[V]) {
	if len(all) <= insertedMost {
		sortByInsertion(all)
		return
	}
	var differ uint64
	for _, k := range all {
		differ |= k.key ^ all[0].key
	}
	if differ == 0 {
		return
	}
	start := 0
	for _, end := range distribute(all, uint(max(bits.Len64(differ)-8, 0))) {
		if end-start > 1 {
			sortByKey(all[start:end])
		}
		start = end
	}
}

// insertedMost values are sorted sooner by insertion than 256 piles are counted.
const insertedMost = 48

func sortByInsertion[V any](all []keyed[V]) {
	for i, k := range all {
		for ; i > 0 && all[i-1].key > k.key; i-- {
			all[i] = all[i-1]
		}
		all[i] = k
	}
}

// distribute puts values in piles by eight bits of their keys, and tells where each pile ends.
func distribute[V any](all []keyed[V], shift uint) (ends [256]int) {
	for _, k := range all {
		ends[byte(k.key>>shift)]++
	}
	var next [256]int // in each pile the first place that may still have a value of another
	for pile := 1; pile < len(ends); pile++ {
		next[pile] = ends[pile-1]
		ends[pile] += next[pile]
	}
	for pile := range ends {
		for next[pile] < ends[pile] {
			here := next[pile]
			its := &next[byte(all[here].key>>shift)]
			all[here], all[*its] = all[*its], all[here]
			*its++
		}
	}
	return ends
}
