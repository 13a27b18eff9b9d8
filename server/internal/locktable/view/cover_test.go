package view_test

import (
	"strconv"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
)

// HF-9.1: a subtree lock behind more intention holds than a read examines still covers the name.
func TestCoveredByBeyondTheScanLimit(t *testing.T) {
	table, limits := locktable.NewWithTuning(lockcmd.Tuning{BatchWork: 1024, DedupEntries: 1}), lockcmd.DefaultLimits
	limits.GrantsPerSession = 2 * view.MaxCoverScan
	commands := []lockcmd.Command{&lockcmd.Bootstrap{ClusterID: "c"}, &lockcmd.SetLimits{Limits: limits}, &lockcmd.OpenSession{Namespace: lockcmd.DefaultNamespace, TTL: 60_000}}
	for i := range view.MaxCoverScan {
		commands = append(commands, &lockcmd.Acquire{Caller: lockcmd.Caller{Session: 1}, Claims: []lockcmd.Claim{{Name: "a/" + strconv.Itoa(i), Mode: lockcmd.S}}})
	}
	commands = append(commands, &lockcmd.Acquire{Caller: lockcmd.Caller{Session: 1}, Owner: "reader", Claims: []lockcmd.Claim{{Name: "a", Mode: lockcmd.S}}})
	table.Apply(lockcmd.Batch{Index: 1, Commands: commands})
	if got := view.CoveredBy(table, lockcmd.DefaultNamespace, "a/free"); len(got) != 1 || got[0].Blocker != (lockcmd.Blocker{Kind: lockcmd.Holder, Name: "a", Mode: lockcmd.S}) {
		t.Errorf("got %+v, want a shared holder of a without details", got)
	}
}
