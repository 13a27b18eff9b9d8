package view_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
)

// HF-28.11: each of a session's streams reads its release requests, so one read must not copy all of them.
func TestReleaseRequestsArePaged(t *testing.T) {
	const holdsPerGrant = 2
	f := tabletest.NewFixture(1)
	var want, got []lockcmd.GrantID
	for i := range 4 * view.MaxReleaseRequestHolds {
		c := f.AcquireIn(lockcmd.S, 1, fmt.Sprint(i), "a/b")
		c.NotifyContention = i%3 > 0
		if id := f.MustApply(t, c, lockcmd.Granted).Grant.ID; c.NotifyContention {
			want = append(want, id)
		}
	}
	f.MustApply(t, f.AcquireX(1, "waiter", "a/b"), lockcmd.Queued)
	for n, page := 0, view.ReleaseRequests(f.Table, 1, 0); len(page) > 0; n++ {
		if len(page) > view.MaxReleaseRequestHolds/holdsPerGrant {
			t.Fatalf("a page has %d grants", len(page))
		}
		for _, g := range page {
			got = append(got, g.ID)
		}
		last := got[len(got)-1]
		if n%2 == 0 {
			f.MustApply(t, &lockcmd.RevokeGrant{Session: 1, Grant: last}, lockcmd.Done)
		}
		page = view.ReleaseRequests(f.Table, 1, last)
	}
	if !slices.Equal(got, want) {
		t.Errorf("got grants %v, want %v", got, want)
	}
}
