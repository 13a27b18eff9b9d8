package locktable

import (
	"fmt"
	"testing"
)

// HF-8.6 What an owner holds is looked for among the newest grants of its session. If it is not found there, it may be waited for.
func TestADeadlockByAnOldGrantIsFound(t *testing.T) {
	w := opened(2)
	w.do(t, w.wants(1, "old", "a"), Granted)
	w.do(t, w.wants(1, "old", "beside"), Granted)
	for i := range 1000 {
		w.do(t, w.wants(1, fmt.Sprint(i), fmt.Sprint(i)), Granted)
	}
	w.do(t, w.wants(2, "", "b"), Granted)
	w.do(t, w.wants(2, "", "a"), Queued)
	w.do(t, w.wants(1, "old", "b"), DeadlockVictim)
}

// HF-8.6 Each waiter of a queue had an edge to each one ahead: behind 20,000 a deadlock of two took all memory of every node.
func TestADeadlockBehindALongQueueTakesLittleMemory(t *testing.T) {
	const waiters = 3000
	for _, modes := range [][]Mode{{X}, {S, IX}} {
		w := opened(3)
		w.do(t, w.wants(1, "", "a"), Granted)
		w.do(t, w.wants(2, "", "b"), Granted)
		for i := range waiters {
			w.do(t, w.wantsIn(modes[i%len(modes)], 3, fmt.Sprint(i), "a"), Queued)
		}
		w.do(t, w.wants(2, "", "a"), Queued)
		before := allocated()
		cycle := w.do(t, w.wants(1, "", "b"), DeadlockVictim).Cycle
		if bytes := allocated() - before; len(cycle) != 2 || bytes > 1000*waiters {
			t.Errorf("%v: a cycle of %d took %d bytes", modes, len(cycle), bytes)
		}
	}
}
