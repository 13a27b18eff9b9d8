package lockcmd

import (
	"slices"
	"testing"
)

// The sort that precedes the join is not stable, so a claim for permits can come before or after those that its
// descendants imply.
func TestExpandClaimsKeepsSlotsInEitherOrder(t *testing.T) {
	pool := Claim{Name: "a", Mode: IX, Permits: 3, Take: 1, Numbered: true, Slots: NewSlots(2)}
	child := Claim{Name: "a/b", Mode: S}
	want := []Claim{pool, child}
	for _, named := range [][]Claim{{pool, child}, {child, pool}} {
		if got := ExpandClaims(nil, named); !slices.Equal(got, want) {
			t.Errorf("ExpandClaims(%v) = %v, want %v", named, got, want)
		}
	}
}
