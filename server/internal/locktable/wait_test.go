package locktable

import (
	"testing"
	"time"
)

// An owner may wait a thousand times for one thing, as threads do that share a session and give no owner. Each wait is
// looked through for cycles, which must not take longer with the square of those before: that would be minutes here.
func TestManyWaitsOfOneOwner(t *testing.T) {
	const waits, each = 8000, 1000
	w := opened(2)
	w.apply([]Command{&Acquire{Caller: w.caller(1, 0), Claims: []Claim{{"a", X}}}})
	before := cpu()
	for range waits / each {
		var commands []Command
		for range each {
			commands = append(commands, &Acquire{Caller: w.caller(2, 0), Claims: []Claim{{"a", X}}, WaitLimit: day})
		}
		for _, r := range w.apply(commands).Results {
			if r.Outcome != Queued {
				t.Fatalf("got %v", r)
			}
		}
		if used := cpu() - before; used > 30*time.Second {
			t.Fatalf("it takes %v of the processor already", used)
		}
	}
}

// HF-2.3a: a wait whose end stands in the backlog may be asked for before its turn comes. Those behind it are not
// forgotten then.
func TestWhoWaitsBehindADecidedWait(t *testing.T) {
	tuning := DefaultTuning
	tuning.BatchWork = 1
	table := NewWithTuning(tuning)
	index := uint64(0)
	apply := func(at Millis, commands ...Command) Effects {
		index++
		return table.Apply(Batch{Index: index, Stamp: at, Version: 1, Commands: commands})
	}
	apply(1, &Bootstrap{ClusterID: "c"}, &OpenSession{Namespace: "full", TTL: 1000},
		&OpenSession{Namespace: "b", TTL: day}, &OpenSession{Namespace: "b", TTL: day}, &OpenSession{Namespace: "b", TTL: day})
	ask := func(s SessionID, mode Mode, wait Millis) *Acquire {
		return &Acquire{Caller: Caller{Session: s, Request: 1}, Claims: []Claim{{"n", mode}}, WaitLimit: wait}
	}
	apply(1, ask(1, X, 0), ask(2, S, 0), ask(3, X, 1001), ask(4, S, day))
	effects := apply(2000, &Cancel{Caller: Caller{Session: 3, Request: 1}})
	if got := effects.Results[0].Outcome; got != WaitLimitReached {
		t.Fatalf("the wait ended with %v", got)
	}
	for range 5 {
		effects = apply(2000)
	}
	if got := apply(2000, ask(4, S, day)).Results[0].Outcome; got != Granted {
		t.Errorf("who waited behind it: %v, backlog %v", got, effects.Backlog)
	}
}
