package model

import (
	"cmp"
	"slices"
)

// Slots lists the numbers of permits (HF-27.10). It has a rune for each slot, so that claims stay comparable.
type Slots string

// firstRune stands for slot 0. It follows the surrogates, which a string cannot have.
const firstRune = 0xe000

// NewSlots returns a list of the given slots, in their order.
func NewSlots(slots []uint32) (s Slots) {
	for _, slot := range slots {
		s += Slots(rune(firstRune + slot))
	}
	return s
}

// List undoes NewSlots.
func (s Slots) List() (slots []uint32) {
	for _, r := range s {
		slots = append(slots, uint32(r-firstRune))
	}
	return slots
}

// slotsFor returns the slots that a numbered claim of r would get now, or "" if too few are free (HF-27.10).
func (t *Table) slotsFor(r *Request, c Claim) Slots {
	var taken, chosen []uint32
	for _, g := range t.Grants {
		if g.Session.Namespace == r.Session.Namespace {
			taken = append(taken, claimOn(g.Claims, c.Name).Slots.List()...)
		}
	}
	for _, g := range t.Tombstones {
		if g.Namespace == r.Session.Namespace {
			taken = append(taken, claimOn(g.Claims, c.Name).Slots.List()...)
		}
	}
	candidates, limit := c.Slots.List(), min(c.Permits, cmp.Or(claimOn(r.Command.Claims, c.Name).Permits, c.Permits))
	for slot := range limit {
		candidates = append(candidates, slot)
	}
	for _, slot := range candidates {
		if slot < limit && !slices.Contains(taken, slot) && !slices.Contains(chosen, slot) {
			chosen = append(chosen, slot)
		}
	}
	if len(chosen) < int(c.Take) {
		return ""
	}
	return NewSlots(sorted(chosen[:c.Take], cmp.Compare))
}

// assignSlots replaces the preferences of a request that is being granted with its slots. It changes nothing and
// returns false if a claim lacks some.
func (t *Table) assignSlots(r *Request) bool {
	claims := slices.Clone(r.Claims)
	for i, c := range claims {
		if c.Numbered {
			claims[i].Slots = t.slotsFor(r, c)
			if claims[i].Slots == "" {
				return false
			}
		}
	}
	r.Claims = claims
	return true
}

// withUnknownSlots returns the claims of the tombstone that a recovery leaves for a waiter (HF-23.2).
func withUnknownSlots(claims []Claim) []Claim {
	claims = slices.Clone(claims)
	for i, c := range claims {
		if c.Numbered {
			claims[i].Take, claims[i].Slots = c.Permits, ""
		}
	}
	return claims
}
