package locktable

import (
	"strconv"
	"testing"
)

// HF-9.1: a subtree lock behind more intention holds than a read examines still covers the name.
func TestCoveredByBeyondTheScanLimit(t *testing.T) {
	table, limits := NewWithTuning(Tuning{BatchWork: 1024, DedupEntries: 1}), DefaultLimits
	limits.GrantsPerSession = 2 * maxCoverScan
	commands := []Command{&Bootstrap{ClusterID: "c"}, &SetLimits{Limits: limits}, &OpenSession{Namespace: DefaultNamespace, TTL: 60_000}}
	for i := range maxCoverScan {
		commands = append(commands, &Acquire{Caller: Caller{Session: 1}, Claims: []Claim{{Name: "a/" + strconv.Itoa(i), Mode: S}}})
	}
	commands = append(commands, &Acquire{Caller: Caller{Session: 1}, Owner: "reader", Claims: []Claim{{Name: "a", Mode: S}}})
	table.Apply(Batch{Index: 1, Commands: commands})
	if got := table.CoveredBy(DefaultNamespace, "a/free"); len(got) != 1 || got[0].Blocker != (Blocker{Kind: Holder, Name: "a", Mode: S}) {
		t.Errorf("got %+v, want a shared holder of a without details", got)
	}
}
