package deadlock_test

import (
	"fmt"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// HF-8.6: mayBeWaitedFor scans only a session's newest grants, and must return true when it gives
// up.
func TestDeadlockThroughOldGrantIsDetected(t *testing.T) {
	f := tabletest.NewFixture(2)
	f.MustApply(t, f.AcquireX(1, "old", "a"), lockcmd.Granted)
	f.MustApply(t, f.AcquireX(1, "old", "beside"), lockcmd.Granted)
	for i := range 1000 {
		f.MustApply(t, f.AcquireX(1, fmt.Sprint(i), fmt.Sprint(i)), lockcmd.Granted)
	}
	f.MustApply(t, f.AcquireX(2, "", "b"), lockcmd.Granted)
	f.MustApply(t, f.AcquireX(2, "", "a"), lockcmd.Queued)
	f.MustApply(t, f.AcquireX(1, "old", "b"), lockcmd.DeadlockVictim)
}

// HF-8.6: a queue has quadratically many soft edges, so the search must not materialize them.
func TestDeadlockBehindLongQueueUsesLinearMemory(t *testing.T) {
	const waiters = 3000
	for _, modes := range [][]lockcmd.Mode{{lockcmd.X}, {lockcmd.S, lockcmd.IX}} {
		f := tabletest.NewFixture(3)
		f.MustApply(t, f.AcquireX(1, "", "a"), lockcmd.Granted)
		f.MustApply(t, f.AcquireX(2, "", "b"), lockcmd.Granted)
		for i := range waiters {
			f.MustApply(t, f.AcquireIn(modes[i%len(modes)], 3, fmt.Sprint(i), "a"), lockcmd.Queued)
		}
		f.MustApply(t, f.AcquireX(2, "", "a"), lockcmd.Queued)
		before := tabletest.Allocated()
		cycle := f.MustApply(t, f.AcquireX(1, "", "b"), lockcmd.DeadlockVictim).Cycle
		if bytes := tabletest.Allocated() - before; len(cycle) != 2 || bytes > 1000*waiters {
			t.Errorf("%v: resolving a cycle of length %d allocated %d bytes", modes, len(cycle), bytes)
		}
	}
}
