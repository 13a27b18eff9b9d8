package hashindex

import (
	"hash/maphash"
	"math/rand/v2"
	"slices"
	"testing"
)

// A table keeps the right contents through growth, churn and shrinking, even if most hashes
// collide.
func TestTableAddAndRemove(t *testing.T) {
	for name, hashOf := range map[string]HashFunc{
		"good hashes": func(ref uint32) uint32 { return HashPair(uint64(ref), 0) },
		"one hash":    func(uint32) uint32 { return 0 },
		"five hashes": func(ref uint32) uint32 { return HashPair(uint64(ref%5), 0) },
	} {
		t.Run(name, func(t *testing.T) {
			var table Table
			var in []uint32
			rng, last := rand.New(rand.NewPCG(1, 2)), uint32(0)
			has := func(ref uint32) bool {
				return table.Find(hashOf(ref), func(n uint32) bool { return n == ref }) == ref
			}
			for _, want := range []int{1, 2 * maxLoad, 64 * maxLoad, 20, 0} {
				for range 5000 {
					if len(in) < want {
						last++
						table.Add(hashOf(last), last, hashOf)
						in = append(in, last)
					} else if len(in) > 0 {
						at := rng.IntN(len(in))
						table.Remove(hashOf(in[at]), in[at], hashOf)
						if has(in[at]) {
							t.Fatalf("found %d after removing it", in[at])
						}
						in = slices.Delete(in, at, at+1)
					}
				}
				if missing := slices.IndexFunc(in, func(ref uint32) bool { return !has(ref) }); missing >= 0 || table.Len() != len(in) {
					t.Fatalf("added %d values, Len is %d, first missing index is %d", len(in), table.Len(), missing)
				}
			}
			if len(table.buckets) != 1 || table.buckets[0].overflow != 0 {
				t.Errorf("empty table has buckets %v", table.buckets)
			}
		})
	}
}

// While a million values are removed, the rehashing work is spread evenly.
func TestShardsShrinkAtDifferentTimes(t *testing.T) {
	const values, batch = 1 << 20, 1024
	hashOf, moved := func(ref uint32) uint32 { return HashPair(uint64(ref), 0) }, 0
	x := &Index{HashOf: func(ref uint32) uint32 { moved++; return hashOf(ref) }}
	for ref := uint32(1); ref <= values; ref++ {
		x.Add(hashOf(ref), ref)
	}
	const batches, limit = 16, 3 // averaged over 16 batches to remove noise
	for first := uint32(1); first <= values; first += batches * batch {
		moved = 0
		for ref := first; ref < first+batches*batch; ref++ {
			x.Remove(hashOf(ref), ref)
		}
		if moved > limit*batches*batch {
			t.Errorf("with %d values left, %d batches of %d removals rehashed %d", values-first, batches, batch, moved)
		}
	}
}

// Overflowed entries never move back, so churn could lengthen probes. This test replaces the
// contents of a full table ten times, using sequential IDs with several strides.
func TestProbeSequencesStayShort(t *testing.T) {
	const values = 1024 * maxLoad
	for every, limit := range map[uint64]float64{1: 6, sequentialRun: 2.5, 1000: 2.5, 1 << 14: 2.5} {
		hashOf := func(ref uint32) uint32 { return HashSequential(uint64(ref)*every, 0) }
		var table Table
		for ref := uint32(1); ref <= 11*values; ref++ {
			if ref > values {
				table.Remove(hashOf(ref-values), ref-values, hashOf)
			}
			table.Add(hashOf(ref), ref, hashOf)
		}
		read := 0
		for ref := range uint32(values) { // all of these were removed
			steps := 0
			for steps < len(table.buckets) && table.probe(hashOf(ref), steps).overflow > 0 {
				steps++
			}
			read += steps + 1
		}
		if mean := float64(read) / values; mean > limit {
			t.Errorf("stride %d: a failed lookup reads %.2f buckets, want at most %v", every, mean, limit)
		}
	}
}

func TestBucketMatch(t *testing.T) {
	for tag := range 256 {
		for other := range 256 {
			for slot := range bucketSlots {
				b, want := bucket{}, slotMask(1)<<slot
				for i := range b.tags {
					b.tags[i] = byte(other)
				}
				b.tags[slot] = byte(tag)
				if tag == other {
					want = 1<<bucketSlots - 1
				}
				if got := b.match(byte(tag)); got != want {
					t.Fatalf("match(%d) on %v = %012b, want %012b", tag, b.tags, got, want)
				}
			}
		}
	}
}

// If a string's hash cancelled mixSeed, the salt would have no effect, and all sessions that use
// the same owner key would collide.
func TestHashStringDependsOnSalt(t *testing.T) {
	if maphash.String(seed, "")|1 == mixSeed {
		t.Error("the hash of the empty string cancels the mix seed")
	}
	const sessions = 10_000
	for _, text := range []string{"", "a", "main"} {
		hashes := map[uint32]bool{}
		for id := range uint64(sessions) {
			hashes[HashString(text, id)] = true
		}
		if len(hashes) < sessions-10 {
			t.Errorf("%q has only %d distinct hashes for %d salts", text, len(hashes), sessions)
		}
	}
}
