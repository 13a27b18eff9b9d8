package locktable

import (
	"fmt"
	"testing"
)

// Namespaces come and go: one of which nothing is left takes no room.
func TestNamespacesAreForgotten(t *testing.T) {
	table := New()
	index, now := uint64(0), Millis(0)
	apply := func(c Command) Result {
		index++
		return table.Apply(Batch{Index: index, Stamp: now, Version: 1, Commands: []Command{c}}).Results[0]
	}
	for i := range 100 {
		apply(&Acquire{
			Caller: Caller{Principal: "p"}, Namespace: fmt.Sprintf("tenant-%d", i), TTL: 1000,
			Claims:       []Claim{{"a/b", X}},
			GrantOptions: GrantOptions{LockDelay: 60_000},
		})
	}
	now += 100_000 // the sessions have ended, and left tombstones
	apply(&Bootstrap{})
	if got := len(table.spaces); got != 100 {
		t.Fatalf("%d namespaces, want those of the sessions that are remembered", got)
	}
	now += memory + 100_000
	apply(&Bootstrap{})
	if got := len(table.spaces); got != 0 {
		t.Errorf("%d namespaces are left, and nothing in them", got)
	}
	if err := table.CheckInvariants(); err != nil {
		t.Error(err)
	}
}
