package locktable_test

import (
	"fmt"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/invariant"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

func TestEmptyNamespacesAreRemoved(t *testing.T) {
	table := locktable.New()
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
	if got := len(locktable.StateOf(table).Namespaces); got != 100 {
		t.Fatalf("got %d namespaces, want 100 while their sessions are retained", got)
	}
	now += locktable.EndedSessionRetention + 100_000
	apply(&lockcmd.Bootstrap{})
	if got := len(locktable.StateOf(table).Namespaces); got != 0 {
		t.Errorf("%d empty namespaces remain", got)
	}
	if err := invariant.Check(table); err != nil {
		t.Error(err)
	}
}
