package locktable

import (
	"hash/maphash"
	"math/rand/v2"
	"slices"
	"testing"
)

// A table grows, stays full while values come and go, and shrinks; and has at all times what a map has. So it does
// if all values have one way, or a few.
func TestIndexTableHasWhatWasAdded(t *testing.T) {
	for name, hashOf := range map[string]hasher{
		"good hashes": func(ref uint32) uint32 { return hashNumbers(uint64(ref), 0) },
		"one hash":    func(uint32) uint32 { return 0 },
		"five hashes": func(ref uint32) uint32 { return hashNumbers(uint64(ref%5), 0) },
	} {
		t.Run(name, func(t *testing.T) {
			var table indexTable
			var in []uint32
			random, last := rand.New(rand.NewPCG(1, 2)), uint32(0)
			has := func(ref uint32) bool {
				return table.find(hashOf(ref), func(n uint32) bool { return n == ref }) == ref
			}
			for _, want := range []int{1, 2 * bucketLoad, 64 * bucketLoad, 20, 0} {
				for range 5000 {
					if len(in) < want {
						last++
						table.add(hashOf(last), last, hashOf)
						in = append(in, last)
					} else if len(in) > 0 {
						at := random.IntN(len(in))
						table.remove(hashOf(in[at]), in[at], hashOf)
						if has(in[at]) {
							t.Fatalf("%d is found after it was removed", in[at])
						}
						in = slices.Delete(in, at, at+1)
					}
				}
				if missing := slices.IndexFunc(in, func(ref uint32) bool { return !has(ref) }); missing >= 0 || table.used != len(in) {
					t.Fatalf("%d values, %d counted; the first that is not found: %d", len(in), table.used, missing)
				}
			}
			if len(table.buckets) != 1 || table.buckets[0].passed != 0 {
				t.Errorf("of an empty table is left %v", table.buckets)
			}
		})
	}
}

// While a million values go, the tables of an index shrink one after the other: no batch moves many more than it removes.
func TestTablesShrinkAtDifferentTimes(t *testing.T) {
	const values, batch = 1 << 20, 1024
	hashOf, moved := func(ref uint32) uint32 { return hashNumbers(uint64(ref), 0) }, 0
	x := &index{hashOf: func(ref uint32) uint32 { moved++; return hashOf(ref) }}
	for ref := uint32(1); ref <= values; ref++ {
		x.add(hashOf(ref), ref)
	}
	const batches, most = 16, 3 // taken together, so that chance has no part in it
	for first := uint32(1); first <= values; first += batches * batch {
		moved = 0
		for ref := first; ref < first+batches*batch; ref++ {
			x.remove(hashOf(ref), ref)
		}
		if moved > most*batches*batch {
			t.Errorf("with %d values left, %d batches of %d have moved %d", values-first, batches, batch, moved)
		}
	}
}

// Values are not moved back when a bucket has room again. Searches stay short all the same, in a table that is as
// full as it gets and in which all values were replaced ten times. Grants that share buckets cost some more, and
// whoever keeps only every fourth, or every thousandth, must not make them hard to find.
func TestSearchesStayShort(t *testing.T) {
	const values = 1024 * bucketLoad
	for every, most := range map[uint64]float64{1: 6, sequentialRun: 2.5, 1000: 2.5, 1 << 14: 2.5} {
		hashOf := func(ref uint32) uint32 { return hashSequential(uint64(ref)*every, 0) }
		var table indexTable
		for ref := uint32(1); ref <= 11*values; ref++ {
			if ref > values {
				table.remove(hashOf(ref-values), ref-values, hashOf)
			}
			table.add(hashOf(ref), ref, hashOf)
		}
		read := 0
		for ref := range uint32(values) { // none of them is there
			steps := 0
			for steps < len(table.buckets) && table.on(hashOf(ref), steps).passed > 0 {
				steps++
			}
			read += steps + 1
		}
		if mean := float64(read) / values; mean > most {
			t.Errorf("every %d: a search in vain reads %.2f buckets, want %v at most", every, mean, most)
		}
	}
}

func TestTagsAreFoundInEachSlot(t *testing.T) {
	for tag := range 256 {
		for other := range 256 {
			for slot := range bucketSlots {
				b, want := bucket{}, slots(1)<<slot
				for i := range b.tags {
					b.tags[i] = byte(other)
				}
				if b.tags[slot] = byte(tag); tag == other {
					want = 1<<bucketSlots - 1
				}
				if got := b.tagged(byte(tag)); got != want {
					t.Fatalf("tag %d of %v is in %012b, want %012b", tag, b.tags, got, want)
				}
			}
		}
	}
}

// Ten thousand sessions whose owners had no name stood in one place of the indexes, in every second process: the
// number that hashes are mixed with was the hash of the empty text.
func TestHashesOfOneTextDiffer(t *testing.T) {
	if maphash.String(seed, "")|1 == seedNumber {
		t.Error("the empty text cancels the seed")
	}
	const sessions = 10_000
	for _, text := range []string{"", "a", "main"} {
		hashes := map[uint32]bool{}
		for id := range uint64(sessions) {
			hashes[hashText(text, id)] = true
		}
		if len(hashes) < sessions-10 {
			t.Errorf("%q has %d hashes in %d sessions", text, len(hashes), sessions)
		}
	}
}
