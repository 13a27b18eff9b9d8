package locktable

import (
	"fmt"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// HF-29.1, HF-29.2
func TestRanksOrderRequests(t *testing.T) {
	rank := func(prefix string, rank uint32, ordering string) policy.LockPolicy {
		return policy.LockPolicy{Namespace: "*", Prefix: prefix, LockSettings: policy.LockSettings{Rank: rank, Ordering: ordering}}
	}
	ranks := &lockcmd.SetPolicy{Policy: policy.Document{Locks: []policy.LockPolicy{
		rank("low", 1, "enforce"), rank("mid", 2, "enforce"), rank("high", 3, "enforce"), rank("warn", 1, ""), rank("off", 1, "off"),
	}}}
	for _, c := range []struct {
		name     string
		mode     lockcmd.Mode
		wait     lockcmd.Millis
		want     lockcmd.Outcome
		violates bool
	}{
		{"high", lockcmd.X, day, lockcmd.Granted, false},
		{"mid/6", lockcmd.X, day, lockcmd.Granted, false},
		{"mid/5", lockcmd.S, day, lockcmd.Granted, false},
		{"unranked", lockcmd.X, day, lockcmd.Granted, false},
		{"off", lockcmd.X, day, lockcmd.Granted, false},
		{"low", lockcmd.X, 0, lockcmd.Granted, false},
		{"warn", lockcmd.X, day, lockcmd.Granted, true},
		{"low", lockcmd.X, day, lockcmd.Rejected, true},
		{"mid/4", lockcmd.X, day, lockcmd.Rejected, true},
		{"mid/5", lockcmd.X, day, lockcmd.Rejected, true},
	} {
		for _, owner := range []string{"outer", "nested", "enclosed"} {
			t.Run(fmt.Sprint(c, owner), func(t *testing.T) {
				f := newFixture(1)
				f.mustApply(t, ranks, lockcmd.Done)
				held := f.mustApply(t, f.acquireIn(lockcmd.S, 1, "outer", "mid/5"), lockcmd.Granted).Grant.ID
				f.mustApply(t, f.acquireX(1, "outer", "other"), lockcmd.Granted)
				a := f.acquireIn(c.mode, 1, owner, c.name)
				a.WaitLimit, a.Parents = c.wait, []lockcmd.GrantRef{{Grant: held}}
				violates := c.violates
				if owner == "enclosed" { // HF-5.5: a self-deadlock is reported instead of a violation
					a.Parents, a.Enclosing, violates = nil, a.Parents, violates && c.name != "mid/5"
				}
				f.mustApply(t, a, c.want)
				if got := len(f.orders) > 0 && f.orders[0].HeldRank == 2; got != violates {
					t.Errorf("got orders %+v, want a violation: %v", f.orders, violates)
				}
			})
		}
	}
}
