package locktable

import (
	"fmt"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

func TestEmptyNamespacesAreRemoved(t *testing.T) {
	table := New()
	index, now := uint64(0), lockcmd.Millis(0)
	apply := func(c lockcmd.Command) lockcmd.Result {
		index++
		return table.Apply(lockcmd.Batch{Index: index, Stamp: now, Version: 1, Commands: []lockcmd.Command{c}}).Results[0]
	}
	for i := range 100 {
		apply(&lockcmd.Acquire{
			Namespace: fmt.Sprintf("tenant-%d", i), TTL: 1000,
			Claims:       []lockcmd.Claim{{Name: "a/b", Mode: lockcmd.X}},
			GrantOptions: lockcmd.GrantOptions{LockDelay: 60_000},
		})
	}
	now += 100_000 // the sessions expire and leave tombstones
	apply(&lockcmd.Bootstrap{})
	if got := len(table.namespaces); got != 100 {
		t.Fatalf("got %d namespaces, want 100 while their sessions are retained", got)
	}
	now += endedSessionRetention + 100_000
	apply(&lockcmd.Bootstrap{})
	if got := len(table.namespaces); got != 0 {
		t.Errorf("%d empty namespaces remain", got)
	}
	if err := table.CheckInvariants(); err != nil {
		t.Error(err)
	}
}
