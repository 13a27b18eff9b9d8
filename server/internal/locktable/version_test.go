package locktable_test

import (
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// HF-10.7: a command has an effect only if both the table and its entry have the version it needs.
func TestApplyChecksMinVersion(t *testing.T) {
	for _, test := range []struct {
		table, entry uint32
		want         lockcmd.Rejection
	}{{2, 2, lockcmd.InvalidVersion}, {2, 3, lockcmd.InvalidVersion}, {3, 2, lockcmd.InvalidVersion}, {3, 3, lockcmd.NoRejection}} {
		f := tabletest.NewFixture(1)
		acquire := f.AcquireX(1, "", "a")
		acquire.Lease = 5000
		g := f.State().Grant(f.MustApply(t, acquire, lockcmd.Granted).Grant.ID)
		f.State().Globals.Version = lockcmd.Version3
		f.Apply(lockcmd.Batch{Index: 9, Version: lockcmd.Version3, Commands: []lockcmd.Command{&lockcmd.Renew{Caller: f.Caller(1, 0), Grant: g.ID, Lease: 100}}})

		f.State().Globals.Version = test.table
		deadline, leaseEnd := f.State().Sessions[1].Deadline, g.LeaseEnd
		commands := []lockcmd.Command{&lockcmd.Renew{Caller: f.Caller(1, 0), Grant: g.ID, ShortenAfter: 9}} // needs version 3
		got := f.Apply(lockcmd.Batch{Index: 10, Stamp: 1000, Version: test.entry, Commands: commands}).Results[0]
		shortened, renewed := g.LeaseEnd < leaseEnd, f.State().Sessions[1].Deadline > deadline
		if accepted := test.want == lockcmd.NoRejection; got.Rejection != test.want || shortened != accepted || renewed != accepted {
			t.Errorf("%+v: rejection %v, lease shortened %v, session renewed %v", test, got.Rejection, shortened, renewed)
		}
	}
}
