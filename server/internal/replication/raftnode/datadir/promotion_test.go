package datadir

import "testing"

func TestOnlyStandbysOfThePromotedEpochFollow(t *testing.T) {
	ours := NewIncarnation("c-1", 1, 7)
	for theirs, want := range map[Incarnation]bool{
		NewIncarnation("c-1", 50, 7).AsPromotionOf(1):  true,
		NewIncarnation("c-1", 50, 7).AsPromotionOf(11): false,
		NewIncarnation("c-2", 50, 7).AsPromotionOf(1):  false,
		NewIncarnation("c-1", 50, 7):                   false,
	} {
		if got := ParseIncarnation(theirs.String()).IsPromotionOf(ours); got != want {
			t.Errorf("%s is a promotion of %s: got %t, want %t", theirs, ours, got, want)
		}
	}
}
