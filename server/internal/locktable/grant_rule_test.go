package locktable

import (
	"fmt"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// An acquire is not enqueued just because a compatible waiter shares one of its ancestors.
func TestUnrelatedWaiterDoesNotDisableFastPath(t *testing.T) {
	f := newFixture(2)
	f.mustApply(t, f.acquireX(1, "", "rows/busy"), lockcmd.Granted)
	pair := func() {
		grant := f.mustApply(t, f.acquireX(2, "", "rows/free"), lockcmd.Granted).Grant.ID
		f.mustApply(t, &lockcmd.Release{Caller: f.caller(2, 1), Grant: grant}, lockcmd.Done)
	}
	alone := testing.AllocsPerRun(1000, pair)
	f.mustApply(t, f.acquireX(1, "other", "rows/busy"), lockcmd.Queued)
	if withWaiter := testing.AllocsPerRun(1000, pair); withWaiter > alone {
		t.Errorf("acquire and release made %v allocations with an unrelated waiter, %v without", withWaiter, alone)
	}
}

// HF-4.3: when many wakeups are replaced by a sweep, all waiters are still granted in order.
func TestSweepGrantsInOrder(t *testing.T) {
	const locks = 2000
	f := newFixture(3)
	for i := range locks {
		f.mustApply(t, f.acquireIn(lockcmd.S, 1, "", fmt.Sprint(i)), lockcmd.Granted)
		f.mustApply(t, f.acquireX(2, fmt.Sprint(i), fmt.Sprint(i)), lockcmd.Queued)
	}
	for i := range locks {
		f.mustApply(t, f.acquireIn(lockcmd.S, 3, fmt.Sprint(i), fmt.Sprint(locks-1-i)), lockcmd.Queued)
	}
	granted := 0
	for commands := []lockcmd.Command{&lockcmd.CloseSession{Session: 2}}; commands != nil || f.hasBacklog(); commands = nil {
		for _, e := range f.apply(commands).Events {
			if e.Outcome != lockcmd.Granted {
				continue
			}
			if e.Owner != fmt.Sprint(granted) {
				t.Fatalf("expected a grant to owner %d, got owner %s", granted, e.Owner)
			}
			granted++
		}
	}
	if granted != locks {
		t.Errorf("only %d waiters were granted", granted)
	}
}

// HF-4.3: after a writer releases, readers behind the next writer are not examined.
func TestGrantScanStopsAtBlockingWaiter(t *testing.T) {
	for _, writer := range []lockcmd.Mode{lockcmd.X, lockcmd.IX} {
		f := newFixture(1)
		grant := f.mustApply(t, f.acquireIn(writer, 1, "", "a"), lockcmd.Granted).Grant.ID
		for i, mode := range []lockcmd.Mode{lockcmd.S, lockcmd.S, lockcmd.S, writer, lockcmd.S, lockcmd.S} {
			f.mustApply(t, f.acquireIn(mode, 1, fmt.Sprint(i), "a"), lockcmd.Queued)
		}
		trap := f.namespaces[lockcmd.DefaultNamespace].find("a").last
		for i := range maxBlockingScan { // Event.Blocking is computed from the back of the queue
			f.mustApply(t, f.acquireIn(lockcmd.S, 1, fmt.Sprint("back", i), "a"), lockcmd.Queued)
		}
		trap.request = nil // examining this entry would panic
		f.mustApply(t, &lockcmd.Release{Caller: f.caller(1, 1000), Grant: grant}, lockcmd.Done)
		if got := f.Status().Grants; got != 3 {
			t.Errorf("got %d holders after releasing %v, want 3", got, writer)
		}
	}
}
