package locktable

import "testing"

// modeCounts.conflicting duplicates the compatibility matrix for speed.
func TestConflictCountsMatchCompatibilityMatrix(t *testing.T) {
	for other := None; other < modeCount; other++ {
		var counts modeCounts
		counts[other] = 1
		for m := None; m < modeCount; m++ {
			if got := counts.conflicting(m) == 0; got != compatible[m][other] {
				t.Errorf("compatibility of %v and %v: matrix has %v, counts imply %v", m, other, compatible[m][other], got)
			}
		}
	}
}
