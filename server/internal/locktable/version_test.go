package locktable

import (
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// HF-10.7: a command has an effect only if both the table and its entry have the version it needs.
func TestApplyChecksMinVersion(t *testing.T) {
	for _, test := range []struct {
		table, entry uint32
		want         lockcmd.Rejection
	}{{2, 2, lockcmd.InvalidVersion}, {2, 3, lockcmd.InvalidVersion}, {3, 2, lockcmd.InvalidVersion}, {3, 3, lockcmd.NoRejection}} {
		f := newFixture(1)
		acquire := f.acquireX(1, "", "a")
		acquire.Lease = 5000
		g := f.grant(f.mustApply(t, acquire, lockcmd.Granted).Grant.ID)
		f.globals.version = lockcmd.Version3
		f.Apply(lockcmd.Batch{Index: 9, Version: lockcmd.Version3, Commands: []lockcmd.Command{&lockcmd.Renew{Caller: f.caller(1, 0), Grant: g.id, Lease: 100}}})

		f.globals.version = test.table
		deadline, leaseEnd := f.sessions[1].deadline, g.leaseEnd
		commands := []lockcmd.Command{&lockcmd.Renew{Caller: f.caller(1, 0), Grant: g.id, ShortenAfter: 9}} // needs version 3
		got := f.Apply(lockcmd.Batch{Index: 10, Stamp: 1000, Version: test.entry, Commands: commands}).Results[0]
		shortened, renewed := g.leaseEnd < leaseEnd, f.sessions[1].deadline > deadline
		if accepted := test.want == lockcmd.NoRejection; got.Rejection != test.want || shortened != accepted || renewed != accepted {
			t.Errorf("%+v: rejection %v, lease shortened %v, session renewed %v", test, got.Rejection, shortened, renewed)
		}
	}
}
