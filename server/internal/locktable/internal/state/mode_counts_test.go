package state

import (
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// ModeCounts.Conflicting duplicates the compatibility matrix for speed.
func TestConflictCountsMatchCompatibilityMatrix(t *testing.T) {
	for other := lockcmd.None; other < lockcmd.ModeCount; other++ {
		var counts ModeCounts
		counts[other] = 1
		for m := lockcmd.None; m < lockcmd.ModeCount; m++ {
			if got := counts.Conflicting(m) == 0; got != m.Compatible(other) {
				t.Errorf("compatibility of %v and %v: matrix has %v, counts imply %v", m, other, m.Compatible(other), got)
			}
		}
	}
}
