package locktable_test

import (
	"fmt"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// newFreezeTable returns a table in which teams a, b and c may freeze their prefix in any namespace, owner all of
// the default namespace, and sre everything.
func newFreezeTable(t *testing.T, version uint32) locktable.Table {
	role := func(name, namespace, prefix string) policy.Role {
		return policy.Role{Name: name, Subjects: []string{"token:" + name, "token:" + name + "2"},
			Rules: []policy.Rule{{Actions: []string{"revoke"}, Namespace: namespace, Prefix: prefix}}}
	}
	table := tabletest.NewFixture(0).Table
	for _, c := range []lockcmd.Command{&lockcmd.SetSemantics{Version: version}, &lockcmd.SetPolicy{Policy: policy.Document{Roles: []policy.Role{
		role("a", "*", "a"), role("b", "*", "b"), role("c", "*", "c"), role("owner", lockcmd.DefaultNamespace, ""), role("sre", "*", ""),
	}}}} {
		if r := applyLatest(table, c); r.Outcome == lockcmd.Rejected {
			t.Fatalf("%T: %+v", c, r)
		}
	}
	return table
}

func applyLatest(t locktable.Table, c lockcmd.Command) lockcmd.Result {
	return t.Apply(lockcmd.Batch{Index: t.Index() + 1, Version: lockcmd.MaxSemanticsVersion, Commands: []lockcmd.Command{c}}).Results[0]
}

// freezeUntilRefused returns the number of freezes that a principal can add to a namespace.
func freezeUntilRefused(t *testing.T, table locktable.Table, principal, namespace, root string) (n int) {
	for ; ; n++ {
		r := applyLatest(table, &lockcmd.Freeze{Principal: "token:" + principal, Namespace: namespace, Prefix: fmt.Sprint(root, "/", principal, "-", n)})
		if r.Outcome == lockcmd.Rejected {
			if r.Rejection != lockcmd.QuotaExceeded {
				t.Fatalf("%s: %+v", principal, r)
			}
			return n
		}
	}
}

// HF-28.7
func TestTeamsLeaveFreezesForOthers(t *testing.T) {
	senders := [][2]string{{"a", "a"}, {"a2", "a"}, {"b", "b"}, {"c", "c"}, {"owner", "x"}, {"sre", "x"}}
	for version, want := range map[uint32][]int{lockcmd.Version2: {100, 0, 0, 0, 0, 0}, lockcmd.Version3: {100, 0, 34, 11, 30, 25}} {
		table := newFreezeTable(t, version)
		for i, s := range senders {
			if got := freezeUntilRefused(t, table, s[0], lockcmd.DefaultNamespace, s[1]); got != want[i] {
				t.Errorf("version %d: %s made %d freezes, want %d", version, s[0], got, want[i])
			}
		}
		if err := newFreezeTable(t, version).CheckImport(lockcmd.DefaultNamespace, table.ExportSettings(lockcmd.DefaultNamespace)); err != nil {
			t.Errorf("version %d: the namespace cannot move: %v", version, err)
		}
	}
}

// HF-28.7
func TestTeamLeavesFreezesInOtherNamespaces(t *testing.T) {
	table, total := newFreezeTable(t, lockcmd.Version3), 0
	for i := range lockcmd.MaxFreezes/lockcmd.MaxFreezesPerNamespace + 1 {
		total += freezeUntilRefused(t, table, "a", fmt.Sprint("n", i), "a")
	}
	if total != lockcmd.MaxFreezes {
		t.Errorf("one team made %d freezes, want %d", total, lockcmd.MaxFreezes)
	}
	for _, principal := range []string{"b", "owner", "sre"} {
		if r := applyLatest(table, &lockcmd.Freeze{Principal: "token:" + principal, Namespace: lockcmd.DefaultNamespace, Prefix: "b/" + principal}); r.Outcome == lockcmd.Rejected {
			t.Errorf("%s: %+v", principal, r)
		}
	}
}

// HF-8.5
func TestDeadlocksDisplaceTheReportsOfTheirOwnNamespace(t *testing.T) {
	for name, cycle := range map[string][]lockcmd.CycleStep{"count": make([]lockcmd.CycleStep, 2), "size": make([]lockcmd.CycleStep, lockcmd.MaxCycleSteps)} {
		for version, want := range map[uint32]int{lockcmd.Version2: 0, lockcmd.Version3: 1} {
			table := newFreezeTable(t, version)
			locktable.ReportDeadlock(locktable.EngineOf(table), &state.Namespace{Name: "quiet"}, cycle, lockcmd.Index{})
			for range locktable.MaxDeadlockReports {
				locktable.ReportDeadlock(locktable.EngineOf(table), &state.Namespace{Name: "noisy"}, cycle, lockcmd.Index{})
			}
			if got := len(view.Deadlocks(table, "quiet", 10)); got != want || locktable.StateOf(table).Reports.Len() > locktable.MaxDeadlockReports || locktable.StateOf(table).ReportBytes > locktable.MaxReportBytes {
				t.Errorf("%s, version %d: kept %d of %d reports, want %d", name, version, got, locktable.StateOf(table).Reports.Len(), want)
			}
		}
	}
}
