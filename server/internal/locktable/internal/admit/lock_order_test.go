package admit_test

import (
	"fmt"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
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
		{"high", lockcmd.X, tabletest.Day, lockcmd.Granted, false},
		{"mid/6", lockcmd.X, tabletest.Day, lockcmd.Granted, false},
		{"mid/5", lockcmd.S, tabletest.Day, lockcmd.Granted, false},
		{"unranked", lockcmd.X, tabletest.Day, lockcmd.Granted, false},
		{"off", lockcmd.X, tabletest.Day, lockcmd.Granted, false},
		{"low", lockcmd.X, 0, lockcmd.Granted, false},
		{"warn", lockcmd.X, tabletest.Day, lockcmd.Granted, true},
		{"low", lockcmd.X, tabletest.Day, lockcmd.Rejected, true},
		{"mid/4", lockcmd.X, tabletest.Day, lockcmd.Rejected, true},
		{"mid/5", lockcmd.X, tabletest.Day, lockcmd.Rejected, true},
	} {
		for _, owner := range []string{"outer", "nested", "enclosed"} {
			t.Run(fmt.Sprint(c, owner), func(t *testing.T) {
				f := tabletest.NewFixture(1)
				f.MustApply(t, ranks, lockcmd.Done)
				held := f.MustApply(t, f.AcquireIn(lockcmd.S, 1, "outer", "mid/5"), lockcmd.Granted).Grant.ID
				f.MustApply(t, f.AcquireX(1, "outer", "other"), lockcmd.Granted)
				a := f.AcquireIn(c.mode, 1, owner, c.name)
				a.WaitLimit, a.Parents = c.wait, []lockcmd.GrantRef{{Grant: held}}
				violates := c.violates
				if owner == "enclosed" { // HF-5.5: a self-deadlock is reported instead of a violation
					a.Parents, a.Enclosing, violates = nil, a.Parents, violates && c.name != "mid/5"
				}
				effects := f.Send([]lockcmd.Command{a})
				if r := effects.Results[0]; r.Outcome != c.want {
					t.Fatalf("got %+v, want the outcome %v", r, c.want)
				}
				if got := len(effects.Orders) > 0 && effects.Orders[0].HeldRank == 2; got != violates {
					t.Errorf("got orders %+v, want a violation: %v", effects.Orders, violates)
				}
			})
		}
	}
}
