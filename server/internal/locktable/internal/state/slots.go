package state

import (
	"slices"
	"sort"

	"github.com/tidwall/btree"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// SlotSet has the slots that the holders and tombstones of a semaphore have taken (HF-27.10). It counts their
// users, because the tombstones of a repeated import overlap with those that the backlog has yet to drop.
type SlotSet struct{ users btree.Map[uint32, int32] }

// count takes the slots if n is +1, and returns them if n is -1.
func (s *SlotSet) count(slots lockcmd.Slots, n int32) {
	for _, slot := range slots.List() {
		if users, _ := s.users.Get(slot); users+n > 0 {
			s.users.Set(slot, users+n)
		} else {
			s.users.Delete(slot)
		}
	}
}

// Users returns the number of holders and tombstones that have a slot.
func (s *SlotSet) Users(slot uint32) int {
	users, _ := s.users.Get(slot)
	return int(users)
}

// Len returns the number of taken slots.
func (s *SlotSet) Len() int { return s.users.Len() }

// nthFree returns the free slot that has n free slots below it. The taken slot of rank i has slot - i free slots
// below it, so a binary search finds how many taken slots precede the result. For example, with 0, 1 and 4 taken:
//
//	taken slot         0   1   4
//	free slots below   0   0   2
//	nthFree(1) = 1 + 2, nthFree(2) = 2 + 3
func (s *SlotSet) nthFree(n int) uint32 {
	return uint32(n + sort.Search(s.users.Len(), func(i int) bool {
		slot, _, _ := s.users.GetAt(i)
		return int(slot)-i > n
	}))
}

// Choose returns the slots for a numbered claim, in ascending order: its free preferences, and then the lowest free
// slots. ok is false if too few are free below limit.
func (s *SlotSet) Choose(c lockcmd.Claim, limit uint32) (_ lockcmd.Slots, ok bool) {
	chosen := make([]uint32, 0, c.Take)
	add := func(slot uint32) {
		if len(chosen) < int(c.Take) && !slices.Contains(chosen, slot) {
			chosen = append(chosen, slot)
		}
	}
	for _, slot := range c.Slots.List() {
		if slot < limit && s.Users(slot) == 0 {
			add(slot)
		}
	}
	for n := 0; len(chosen) < int(c.Take); n++ {
		slot := s.nthFree(n)
		if slot >= limit {
			return "", false
		}
		add(slot)
	}
	slices.Sort(chosen)
	return lockcmd.NewSlots(chosen...), true
}
