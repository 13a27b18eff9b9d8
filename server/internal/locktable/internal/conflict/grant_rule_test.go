package conflict_test

import (
	"fmt"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/conflict"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// An acquire is not enqueued just because a compatible waiter shares one of its ancestors.
func TestUnrelatedWaiterDoesNotDisableFastPath(t *testing.T) {
	f := tabletest.NewFixture(2)
	f.MustApply(t, f.AcquireX(1, "", "rows/busy"), lockcmd.Granted)
	pair := func() {
		grant := f.MustApply(t, f.AcquireX(2, "", "rows/free"), lockcmd.Granted).Grant.ID
		f.MustApply(t, &lockcmd.Release{Caller: f.Caller(2, 1), Grant: grant}, lockcmd.Done)
	}
	alone := testing.AllocsPerRun(1000, pair)
	f.MustApply(t, f.AcquireX(1, "other", "rows/busy"), lockcmd.Queued)
	if withWaiter := testing.AllocsPerRun(1000, pair); withWaiter > alone {
		t.Errorf("acquire and release made %v allocations with an unrelated waiter, %v without", withWaiter, alone)
	}
}

// HF-4.3: when many wakeups are replaced by a sweep, all waiters are still granted in order.
func TestSweepGrantsInOrder(t *testing.T) {
	const locks = 2000
	f := tabletest.NewFixture(3)
	for i := range locks {
		f.MustApply(t, f.AcquireIn(lockcmd.S, 1, "", fmt.Sprint(i)), lockcmd.Granted)
		f.MustApply(t, f.AcquireX(2, fmt.Sprint(i), fmt.Sprint(i)), lockcmd.Queued)
	}
	for i := range locks {
		f.MustApply(t, f.AcquireIn(lockcmd.S, 3, fmt.Sprint(i), fmt.Sprint(locks-1-i)), lockcmd.Queued)
	}
	granted := 0
	for commands := []lockcmd.Command{&lockcmd.CloseSession{Session: 2}}; commands != nil || f.State().HasBacklog(); commands = nil {
		for _, e := range f.Send(commands).Events {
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
		f := tabletest.NewFixture(1)
		grant := f.MustApply(t, f.AcquireIn(writer, 1, "", "a"), lockcmd.Granted).Grant.ID
		for i, mode := range []lockcmd.Mode{lockcmd.S, lockcmd.S, lockcmd.S, writer, lockcmd.S, lockcmd.S} {
			f.MustApply(t, f.AcquireIn(mode, 1, fmt.Sprint(i), "a"), lockcmd.Queued)
		}
		trap := f.State().Namespaces[lockcmd.DefaultNamespace].Find("a").Last
		for i := range conflict.MaxBlockingScan { // Event.Blocking is computed from the back of the queue
			f.MustApply(t, f.AcquireIn(lockcmd.S, 1, fmt.Sprint("back", i), "a"), lockcmd.Queued)
		}
		trap.Request = nil // examining this entry would panic
		f.MustApply(t, &lockcmd.Release{Caller: f.Caller(1, 1000), Grant: grant}, lockcmd.Done)
		if got := f.Status().Grants; got != 3 {
			t.Errorf("got %d holders after releasing %v, want 3", got, writer)
		}
	}
}
