package locktable

import (
	"fmt"
	"slices"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// HF-28.11: each of a session's streams reads its release requests, so one read must not copy all of them.
func TestReleaseRequestsArePaged(t *testing.T) {
	const holdsPerGrant = 2
	f := newFixture(1)
	var want, got []lockcmd.GrantID
	for i := range 4 * maxReleaseRequestHolds {
		c := f.acquireIn(lockcmd.S, 1, fmt.Sprint(i), "a/b")
		c.NotifyContention = i%3 > 0
		if id := f.mustApply(t, c, lockcmd.Granted).Grant.ID; c.NotifyContention {
			want = append(want, id)
		}
	}
	f.mustApply(t, f.acquireX(1, "waiter", "a/b"), lockcmd.Queued)
	for n, page := 0, f.ReleaseRequests(1, 0); len(page) > 0; n++ {
		if len(page) > maxReleaseRequestHolds/holdsPerGrant {
			t.Fatalf("a page has %d grants", len(page))
		}
		for _, g := range page {
			got = append(got, g.ID)
		}
		last := got[len(got)-1]
		if n%2 == 0 {
			f.mustApply(t, &lockcmd.RevokeGrant{Session: 1, Grant: last}, lockcmd.Done)
		}
		page = f.ReleaseRequests(1, last)
	}
	if !slices.Equal(got, want) {
		t.Errorf("got grants %v, want %v", got, want)
	}
}
