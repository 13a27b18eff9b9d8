package session

import (
	"slices"
	"testing"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
)

// HF-11.5: re-entry does not scan the owner's other holds.
func TestIndexNarrowsTheCandidatesForReentry(t *testing.T) {
	withSession(t, func(t *testing.T, _ *fakecluster.Cluster, s *Session) {
		own := mustAcquire(t, s.NewOwner(), "first", Options{}).Owner()
		row := func(i int) []Claim {
			return append([]Claim{{Name: "schema", Mode: v1.Mode_MODE_SHARED}}, exclusive(itemName(i))...)
		}
		rows := make([]Reference, 100)
		for i := range rows {
			check(t, own.Acquire(t.Context(), &rows[i], row(i), &noOptions, nil))
		}
		for i := range rows {
			if got := own.holds.candidates(nil, row(i)); len(got) > maxUnindexedHolds+1 || !slices.Contains(got, rows[i].hold) {
				t.Fatalf("row %d has %d candidates, want its hold among at most %d", i, len(got), maxUnindexedHolds+1)
			}
		}
		check(t, rows[99].Convert(t.Context(), Conversion{Name: itemName(99), Drop: true}, &noOptions, nil))
		for i := range rows {
			check(t, rows[i].Release(t.Context(), nil, func() {}))
		}
		if len(own.holds.unindexed) != 1 || len(own.holds.byName) != 0 {
			t.Errorf("%d holds and %d names are left, want 1 and 0", len(own.holds.unindexed), len(own.holds.byName))
		}
	})
}
