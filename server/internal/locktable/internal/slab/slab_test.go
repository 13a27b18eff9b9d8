package slab

import (
	"math/rand/v2"
	"testing"
)

// References are unique, values are preserved, and empty pages are released.
func TestSlab(t *testing.T) {
	seed := rand.Uint64()
	rng := rand.New(rand.NewPCG(seed, 0))
	var s Slab[uint32, int]
	held := map[uint32]int{}
	for round := range 6 {
		for i := range 20 * pageSize {
			if len(held) == 0 || rng.IntN(10) < 6 {
				n, v := s.Alloc()
				if _, duplicate := held[n]; duplicate || n == 0 || *v != 0 {
					t.Fatalf("seed %d: Alloc returned invalid reference %d with value %d", seed, n, *v)
				}
				*v, held[n] = i+1, i+1
				continue
			}
			for n := range held {
				s.Free(n)
				delete(held, n)
				break
			}
		}
		found := 0
		for n, more := uint32(0), true; more; {
			var v *int
			v, n, more = s.Next(n)
			if v != nil && *v != 0 {
				if held[n-1] != *v {
					t.Fatalf("seed %d: %d has the value %d, want %d", seed, n-1, *v, held[n-1])
				}
				found++
			}
		}
		if found != len(held) || s.Len() != found {
			t.Fatalf("seed %d: allocated %d values, iterated over %d, Len is %d", seed, len(held), found, s.Len())
		}
		if round%2 == 0 {
			continue
		}
		for n := range held {
			s.Free(n)
		}
		clear(held)
		pages := 0
		for _, p := range s.pages {
			if p != nil {
				pages++
			}
		}
		if pages > 2 { // the page with reference 0, and one spare
			t.Errorf("seed %d: empty slab retains %d pages", seed, pages)
		}
	}
}
