package balance

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestQuotasAreEvenAndSumToThePartitions(t *testing.T) {
	for partitions := 1; partitions <= 40; partitions++ {
		var members []int64
		for id := range int64(45) {
			members = append(members, id)
			var quotas []int
			sum := 0
			for _, self := range members {
				quotas = append(quotas, Quota(partitions, members, self))
				sum += quotas[self]
			}
			if sum != partitions || slices.Max(quotas)-slices.Min(quotas) > 1 {
				t.Fatalf("quotas of %d partitions = %v", partitions, quotas)
			}
		}
	}
	if got := Quota(4, []int64{1, 2}, 3); got != 0 {
		t.Errorf("quota of an unlisted member = %d, want 0", got)
	}
}

func TestNextStopsTheNewestPartitions(t *testing.T) {
	s := NewShare(4, rand.New(rand.NewPCG(1, 1)))
	for _, p := range []int{2, 0, 3} {
		s.Started(p)
	}
	s.Quota = 1
	if stop, try := s.Next(); !slices.Equal(stop, []int{0, 3}) || len(try) != 0 {
		t.Fatalf("Next = %v, %v; want to stop [0 3]", stop, try)
	}
	s.Quota = 4
	s.SetAllFree(true)
	if stop, try := s.Next(); len(stop) != 0 || !slices.Equal(try, []int{1}) {
		t.Fatalf("Next = %v, %v; want to try only [1], because the others still have work running", stop, try)
	}
}

// simulation is a group whose attempts and stops complete in random order.
type simulation struct {
	rng        *rand.Rand
	partitions int
	shares     map[int64]*Share
	owners     map[int]int64
	moves      int // number of grants
}

// settle gives all members the current view, and runs until none of them has anything to do.
func (g *simulation) settle() {
	members := slices.Sorted(maps.Keys(g.shares))
	for id, s := range g.shares {
		s.Quota = Quota(g.partitions, members, id)
	}
	for pending := []func(){}; ; {
		for _, id := range members {
			pending = append(pending, g.decide(id)...)
		}
		if len(pending) == 0 {
			return
		}
		i := g.rng.IntN(len(pending))
		pending[i]()
		pending = slices.Delete(pending, i, i+1)
	}
}

// decide returns the steps that complete the next decision of a member.
func (g *simulation) decide(id int64) (steps []func()) {
	s := g.shares[id]
	stop, try := s.Next()
	for _, p := range stop {
		steps = append(steps, func() {
			g.release(p)
			s.Ended(p)
		})
	}
	for _, p := range try {
		steps = append(steps, func() {
			if g.owners[p] != 0 {
				s.Ended(p)
				return
			}
			g.owners[p] = id
			g.moves++
			s.Started(p)
		})
	}
	return steps
}

// release tells the members of a free partition. They never learn of grants, which is the worst case for collisions.
func (g *simulation) release(p int) {
	delete(g.owners, p)
	for _, s := range g.shares {
		s.SetFree(p, true)
	}
}

func (g *simulation) owned(id int64) (partitions []int) {
	for p := range g.partitions {
		if g.owners[p] == id {
			partitions = append(partitions, p)
		}
	}
	return partitions
}

func TestSharesConvergeWithOnlyNecessaryMoves(t *testing.T) {
	for seed := range uint64(100) {
		rng := rand.New(rand.NewPCG(seed, 0))
		g := &simulation{rng: rng, partitions: 1 + rng.IntN(48), shares: map[int64]*Share{}, owners: map[int]int64{}}
		for id := int64(1); id <= 20; id++ {
			var necessary int
			g.moves = 0
			if members := slices.Sorted(maps.Keys(g.shares)); len(members) > 1 && rng.IntN(3) == 0 {
				leaver := members[rng.IntN(len(members))]
				delete(g.shares, leaver)
				for _, p := range g.owned(leaver) {
					g.release(p)
					necessary++
				}
			} else {
				g.shares[id] = NewShare(g.partitions, rng)
				g.shares[id].SetAllFree(true)
				necessary = g.partitions / len(g.shares)
			}
			g.settle()
			if g.moves != necessary {
				t.Fatalf("seed %d, step %d: %d moves, want %d", seed, id, g.moves, necessary)
			}
			for member, s := range g.shares {
				if got := len(g.owned(member)); got != s.Quota || s.Missing() != 0 {
					t.Fatalf("seed %d, step %d: member %d owns %d and misses %d, want %d and 0", seed, id, member, got, s.Missing(), s.Quota)
				}
			}
		}
	}
}
