package locktable_test

import (
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Threads that share a session and an owner key can queue thousands of requests for one lock. A
// quadratic deadlock check for each would make this test take minutes.
func TestManyWaitsOfOneOwner(t *testing.T) {
	const waits, each = 8000, 1000
	f := tabletest.NewFixture(2)
	f.Send([]lockcmd.Command{&lockcmd.Acquire{Caller: f.Caller(1, 0), Claims: []lockcmd.Claim{{Name: "a", Mode: lockcmd.X}}}})
	before := tabletest.CpuTime()
	for range waits / each {
		var commands []lockcmd.Command
		for range each {
			commands = append(commands, &lockcmd.Acquire{Caller: f.Caller(2, 0), Claims: []lockcmd.Claim{{Name: "a", Mode: lockcmd.X}}, WaitLimit: tabletest.Day})
		}
		for _, r := range f.Send(commands).Results {
			if r.Outcome != lockcmd.Queued {
				t.Fatalf("got %v, want Queued", r)
			}
		}
		if used := tabletest.CpuTime() - before; used > 30*time.Second {
			t.Fatalf("CPU time limit exceeded: %v", used)
		}
	}
}

// HF-2.3a: if a Cancel delivers the outcome of a timed-out wait before the backlog does, the
// waiters behind it must still be granted.
func TestCancelOfAbortedWaitWakesQueue(t *testing.T) {
	tuning := lockcmd.DefaultTuning
	tuning.BatchWork = 1
	table := locktable.NewWithTuning(tuning)
	index := uint64(0)
	apply := func(at lockcmd.Millis, commands ...lockcmd.Command) lockcmd.Effects {
		index++
		return table.Apply(lockcmd.Batch{Index: index, Stamp: at, Version: 1, Commands: commands})
	}
	apply(1, &lockcmd.Bootstrap{ClusterID: "c"}, &lockcmd.OpenSession{Namespace: "full", TTL: 1000},
		&lockcmd.OpenSession{Namespace: "b", TTL: tabletest.Day}, &lockcmd.OpenSession{Namespace: "b", TTL: tabletest.Day}, &lockcmd.OpenSession{Namespace: "b", TTL: tabletest.Day})
	acquire := func(s lockcmd.SessionID, mode lockcmd.Mode, wait lockcmd.Millis) *lockcmd.Acquire {
		return &lockcmd.Acquire{Caller: lockcmd.Caller{Session: s, Request: 1}, Claims: []lockcmd.Claim{{Name: "n", Mode: mode}}, WaitLimit: wait}
	}
	apply(1, acquire(1, lockcmd.X, 0), acquire(2, lockcmd.S, 0), acquire(3, lockcmd.X, 1001), acquire(4, lockcmd.S, tabletest.Day))
	effects := apply(2000, &lockcmd.Cancel{Caller: lockcmd.Caller{Session: 3, Request: 1}})
	if got := effects.Results[0].Outcome; got != lockcmd.WaitLimitReached {
		t.Fatalf("got outcome %v, want WaitLimitReached", got)
	}
	for range 5 {
		effects = apply(2000)
	}
	if got := apply(2000, acquire(4, lockcmd.S, tabletest.Day)).Results[0].Outcome; got != lockcmd.Granted {
		t.Errorf("next waiter has outcome %v, want Granted (backlog: %v)", got, effects.Backlog)
	}
}
