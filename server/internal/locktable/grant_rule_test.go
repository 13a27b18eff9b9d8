package locktable

import (
	"fmt"
	"testing"
)

// One waiter anywhere below a name gave each acquire below it a place in the order for a moment, which doubled its cost.
func TestAWaiterForAnotherRowCostsAnAcquireNothing(t *testing.T) {
	w := opened(2)
	w.do(t, w.wants(1, "", "rows/busy"), Granted)
	pair := func() {
		grant := w.do(t, w.wants(2, "", "rows/free"), Granted).Grant.ID
		w.do(t, &Release{Caller: w.caller(2, 1), Grant: grant}, Done)
	}
	alone := testing.AllocsPerRun(1000, pair)
	w.do(t, w.wants(1, "other", "rows/busy"), Queued)
	if beside := testing.AllocsPerRun(1000, pair); beside > alone {
		t.Errorf("an acquire and its release allocate %v times beside a waiter, %v times alone", beside, alone)
	}
}

// HF-4.3 Where more has changed than is followed one by one, all get their grants all the same, and in order.
func TestGrantsAfterManyChanges(t *testing.T) {
	const locks = 2000
	w := opened(3)
	for i := range locks {
		w.do(t, w.wantsIn(S, 1, "", fmt.Sprint(i)), Granted)
		w.do(t, w.wants(2, fmt.Sprint(i), fmt.Sprint(i)), Queued)
	}
	for i := range locks {
		w.do(t, w.wantsIn(S, 3, fmt.Sprint(i), fmt.Sprint(locks-1-i)), Queued)
	}
	granted := 0
	for commands := []Command{&CloseSession{Session: 2}}; commands != nil || w.hasBacklog(); commands = nil {
		for _, e := range w.apply(commands).Events {
			if e.Outcome != Granted {
				continue
			}
			if e.Owner != fmt.Sprint(granted) {
				t.Fatalf("grant %d goes to %s", granted, e.Owner)
			}
			granted++
		}
	}
	if granted != locks {
		t.Errorf("%d were granted", granted)
	}
}

// HF-4.3 When a writer had gone, all readers of the queue were asked whether they may get in, behind the next writer too.
func TestAHandOffEndsAtWhoKeepsTheRestOut(t *testing.T) {
	for _, writer := range []Mode{X, IX} {
		w := opened(1)
		grant := w.do(t, w.wantsIn(writer, 1, "", "a"), Granted).Grant.ID
		for i, mode := range []Mode{S, S, S, writer, S, S} {
			w.do(t, w.wantsIn(mode, 1, fmt.Sprint(i), "a"), Queued)
		}
		w.spaces[DefaultNamespace].find("a").last.request = nil // who looks at the last one panics
		w.do(t, &Release{Caller: w.caller(1, 1000), Grant: grant}, Done)
		if got := w.Status().Grants; got != 3 {
			t.Errorf("%d readers hold it after %v", got, writer)
		}
	}
}
