package serve

import (
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/telemetry/metrics"
)

// HF-8.8: the leader counts the suspected deadlocks of all namespaces, and a follower counts none.
func TestOnlyTheLeaderCountsSuspectedDeadlocks(t *testing.T) {
	open := func(namespace string) lockcmd.Command {
		return &lockcmd.OpenSession{Namespace: namespace, TTL: 60_000}
	}
	acquire := func(session lockcmd.SessionID, owner, name string) lockcmd.Command {
		return &lockcmd.Acquire{
			Caller: lockcmd.Caller{Session: session}, Owner: owner, WaitLimit: 60_000,
			Claims: []lockcmd.Claim{{Name: name, Mode: lockcmd.X}},
		}
	}
	table := locktable.New()
	table.Apply(lockcmd.Batch{Index: 1, Version: 1, Commands: []lockcmd.Command{
		open("bank"), open("bank"), open("bank"), open("shop"),
		acquire(1, "first", "a"), acquire(2, "first", "b"), acquire(1, "second", "b"), acquire(2, "second", "a"),
		acquire(3, "first", "c"), acquire(3, "second", "c"),
		acquire(4, "first", "a"), acquire(4, "second", "a"),
	}})
	table.Apply(lockcmd.Batch{Index: 2, Version: 1, Stamp: 10_000})
	for leader, want := range map[bool][2]int{true: {2, 1}, false: {0, 0}} {
		state := metrics.State{Leader: leader}
		sampleSuspectedDeadlocks(func(read func(locktable.Table)) { read(table) }, &state)
		if got := [2]int{state.SuspectedInOneSession, state.SuspectedBetweenSessions}; got != want {
			t.Errorf("leader %t: got %v in one and in several sessions, want %v", leader, got, want)
		}
	}
}
