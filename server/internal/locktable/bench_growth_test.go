package locktable_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
)

// BenchmarkGrowth compares the cost of an uncontended command in a small and a large configuration:
//
//   - held: 1,000 or 1,000,000 idle locks
//   - turnover: the same counts, with random locks being replaced
//   - renewals: the same counts, with random leases being renewed
//   - waiters: 1 or 10,000 unrelated waiters
//   - depth: names with 1 or 8 segments
func BenchmarkGrowth(b *testing.B) {
	b.Run("held", func(b *testing.B) {
		compareSizes(b, 1000, 1_000_000, func(held int) worker { return workerOf(tabletest.NewFixtureWithLocks(10_000, held), b, freeClaims) })
	})
	b.Run("turnover", func(b *testing.B) {
		compareSizes(b, 1000, 1_000_000, func(held int) worker { return newTurnover(100, held, 0).replace })
	})
	b.Run("renewals", func(b *testing.B) {
		compareSizes(b, 1000, 1_000_000, func(held int) worker { return newTurnover(100, held, tabletest.Day/2).renew })
	})
	b.Run("waiters", func(b *testing.B) {
		compareSizes(b, 1, 10_000, func(waiters int) worker {
			f := tabletest.NewFixtureWithLocks(11_001, 1000)
			queue(f, waiters, func(i int) string { return fmt.Sprintf("tenants/%d/queue", i%100) })
			return workerOf(f, b, func(i int) []lockcmd.Claim {
				return []lockcmd.Claim{{Name: fmt.Sprintf("tenants/%d/free-%d", i%1000, i), Mode: lockcmd.X}}
			})
		})
	})
	b.Run("depth", func(b *testing.B) {
		compareSizes(b, 1, 8, func(depth int) worker {
			above := ""
			for level := 1; level < depth; level++ {
				above += fmt.Sprintf("level-%d/", level)
			}
			return workerOf(tabletest.NewFixtureWithLocks(100, 1000), b, func(i int) []lockcmd.Claim {
				return []lockcmd.Claim{{Name: fmt.Sprintf("%sfree-%d", above, i), Mode: lockcmd.X}}
			})
		})
	})
}

// compareSizes alternates short rounds between two sizes, so that changes in machine speed affect
// both equally. It reports the median CPU time and allocated bytes per command for the smaller
// ("less") and the larger ("more") size, and the ratio of the times.
func compareSizes(b *testing.B, smallSize, largeSize int, newWorker func(size int) worker) {
	const round = 50_000 // commands
	small, large := newWorker(smallSize), newWorker(largeSize)
	all := map[string][]float64{}
	for b.Loop() {
		before, smallNs := tabletest.Allocated(), small(round)
		between, largeNs := tabletest.Allocated(), large(round)
		for unit, value := range map[string]float64{"less-ns": smallNs, "more-ns": largeNs, "more/less": largeNs / smallNs,
			"less-B": float64(between-before) / round, "more-B": float64(tabletest.Allocated()-between) / round} {
			all[unit] = append(all[unit], value)
		}
	}
	for unit, values := range all {
		slices.Sort(values)
		b.ReportMetric(values[len(values)/2], unit)
	}
}

// BenchmarkWaitScaling compares the cost of queue operations with 1 and with 10,000 other waiters
// or holders.
func BenchmarkWaitScaling(b *testing.B) {
	for name, newWorker := range map[string]func(*testing.B, int) worker{
		"priority": priorityWait, "holder": waitByHolder, "one-owner": handOffToBusyOwner,
		"table": rowWaitBehindTable, "readers": readerBehindWriter,
		"try-table": tryTableLock, "re-entry": rowReentry, "waited-for": waitByBlocker,
		"readers-and-writers": mixedModeHandOff(lockcmd.S, lockcmd.X), "tables-and-rows": mixedModeHandOff(lockcmd.S, lockcmd.IX), "priority-among-rows": priorityRowWait,
	} {
		b.Run(name, func(b *testing.B) {
			compareSizes(b, 1, 10_000, func(others int) worker { return newWorker(b, others) })
		})
	}
}

// repeated returns a worker that repeats a step consisting of each commands. The commands are not
// batched, so it runs only a tenth of the requested number.
func repeated(each int, step func()) worker {
	return func(commands int) float64 {
		used, n := tabletest.CpuTime(), 0
		for ; n < commands/10; n += each {
			step()
		}
		return float64((tabletest.CpuTime() - used).Nanoseconds()) / float64(n)
	}
}

// waitAndCancel returns a worker that queues a request and cancels it.
func waitAndCancel(f *tabletest.Fixture, b *testing.B, request func() *lockcmd.Acquire) worker {
	return repeated(2, func() {
		wait := request()
		f.MustApply(b, wait, lockcmd.Queued)
		f.MustApply(b, &lockcmd.Cancel{Caller: wait.Caller}, lockcmd.Cancelled)
	})
}

// priorityWait queues a high-priority request while the others wait for a different lock.
func priorityWait(b *testing.B, others int) worker {
	f := tabletest.NewFixture(2)
	f.MustApply(b, f.AcquireX(1, "", "a"), lockcmd.Granted)
	f.MustApply(b, f.AcquireX(1, "", "b"), lockcmd.Granted)
	for i := range others {
		f.MustApply(b, f.AcquireX(1, fmt.Sprint(i), "b"), lockcmd.Queued)
	}
	return waitAndCancel(f, b, func() *lockcmd.Acquire {
		wait := f.AcquireX(2, "", "a")
		wait.Priority = 1
		return wait
	})
}

// priorityRowWait queues a row request in the middle of the table's queue, between two priorities.
func priorityRowWait(b *testing.B, others int) worker {
	f := tabletest.NewFixture(2)
	f.MustApply(b, f.AcquireX(1, "", "table/a"), lockcmd.Granted)
	f.MustApply(b, f.AcquireX(1, "", "table/b"), lockcmd.Granted)
	for i := range others {
		wait := f.AcquireX(1, fmt.Sprint(i), "table/b")
		if i < others/2 {
			wait.Priority = 1
		}
		f.MustApply(b, wait, lockcmd.Queued)
	}
	return waitAndCancel(f, b, func() *lockcmd.Acquire {
		wait := f.AcquireX(2, "", "table/a")
		wait.Priority = 1
		return wait
	})
}

// waitByHolder queues a request whose owner holds one of its session's 1,000 grants.
func waitByHolder(b *testing.B, others int) worker {
	f := tabletest.NewFixture(2)
	f.MustApply(b, f.AcquireX(1, "", "a"), lockcmd.Granted)
	for i := range 1000 {
		f.MustApply(b, f.AcquireX(2, fmt.Sprint(i), fmt.Sprint(i)), lockcmd.Granted)
	}
	for i := range others {
		f.MustApply(b, f.AcquireX(1, fmt.Sprint(i), "a"), lockcmd.Queued)
	}
	return waitAndCancel(f, b, func() *lockcmd.Acquire { return f.AcquireX(2, "500", "a") })
}

// waitByBlocker queues a request whose owner blocks another waiter, which forces a deadlock search.
func waitByBlocker(b *testing.B, others int) worker {
	f := tabletest.NewFixtureWithQueue(b, others)
	return waitAndCancel(f, b, func() *lockcmd.Acquire { return f.AcquireX(2, "", "rows/a") })
}

// handOffToBusyOwner hands a lock to an owner that has many other waits.
func handOffToBusyOwner(b *testing.B, others int) worker {
	f := tabletest.NewFixture(2)
	for i := range 100 {
		f.MustApply(b, f.AcquireX(2, "", fmt.Sprint("held-", i)), lockcmd.Granted)
	}
	for i := range others {
		f.MustApply(b, f.AcquireX(1, "", fmt.Sprint(i)), lockcmd.Granted)
		f.MustApply(b, f.AcquireX(2, "", fmt.Sprint(i)), lockcmd.Queued)
	}
	return repeated(4, func() {
		first := f.MustApply(b, f.AcquireX(1, "", "a"), lockcmd.Granted).Grant.ID
		f.MustApply(b, f.AcquireX(2, "", "a"), lockcmd.Queued)
		f.MustApply(b, &lockcmd.Release{Caller: f.Caller(1, 1000), Grant: first}, lockcmd.Done)
		f.MustApply(b, &lockcmd.Release{Caller: f.Caller(2, 1000), Grant: first + 1}, lockcmd.Done)
	})
}

// rowWaitBehindTable queues a row request behind a table request that is surrounded by waiters for
// another row.
func rowWaitBehindTable(b *testing.B, others int) worker {
	f := tabletest.NewFixture(2)
	f.MustApply(b, f.AcquireX(1, "", "table/other"), lockcmd.Granted)
	for i := range 2 * others {
		if i == others {
			f.MustApply(b, f.AcquireIn(lockcmd.S, 1, "reader", "table"), lockcmd.Queued)
		}
		f.MustApply(b, f.AcquireX(1, fmt.Sprint(i), "table/other"), lockcmd.Queued)
	}
	return waitAndCancel(f, b, func() *lockcmd.Acquire { return f.AcquireX(2, "", "table/row") })
}

// readerBehindWriter queues a reader behind a writer and the other readers.
func readerBehindWriter(b *testing.B, others int) worker {
	f := tabletest.NewFixture(2)
	reader := func(s lockcmd.SessionID, owner string) *lockcmd.Acquire { return f.AcquireIn(lockcmd.S, s, owner, "a") }
	f.MustApply(b, reader(1, ""), lockcmd.Granted)
	f.MustApply(b, f.AcquireX(1, "writer", "a"), lockcmd.Queued)
	for i := range others {
		f.MustApply(b, reader(1, fmt.Sprint(i)), lockcmd.Queued)
	}
	return waitAndCancel(f, b, func() *lockcmd.Acquire { return reader(2, "") })
}

// mixedModeHandOff passes a lock along a queue that repeats four common requests and one rare
// request.
func mixedModeHandOff(common, rare lockcmd.Mode) func(*testing.B, int) worker {
	return func(b *testing.B, others int) worker {
		f := tabletest.NewFixture(1)
		var holders []lockcmd.GrantID
		requests := 0
		acquire := func() lockcmd.Command {
			requests++
			return f.AcquireIn([]lockcmd.Mode{rare, common, common, common, common}[requests%5], 1, fmt.Sprint(requests), "a")
		}
		apply := func(commands ...lockcmd.Command) {
			for _, e := range f.Send(commands).Events {
				if e.Kind == lockcmd.EventGranted || e.Outcome == lockcmd.Granted {
					holders = append(holders, e.Grant.ID)
				}
			}
		}
		for range 10 + others {
			apply(acquire())
		}
		return repeated(2, func() {
			first := holders[0]
			holders = holders[1:]
			apply(&lockcmd.Release{Caller: f.Caller(1, 1000), Grant: first}, acquire())
		})
	}
}

// newFixtureWithRows returns a fixture with the given number of rows held in S, and one more row
// that session 2 holds in both S and X.
func newFixtureWithRows(b *testing.B, read int) *tabletest.Fixture {
	f := tabletest.NewFixture(2)
	for i := range read {
		f.MustApply(b, f.AcquireIn(lockcmd.S, 1, fmt.Sprint(i), fmt.Sprint("table/", i)), lockcmd.Granted)
	}
	f.MustApply(b, f.AcquireIn(lockcmd.S, 2, "", "table/row"), lockcmd.Granted)
	f.MustApply(b, f.AcquireX(2, "", "table/row"), lockcmd.Granted)
	return f
}

// tryTableLock attempts a shared lock on the table, which the row writer blocks.
func tryTableLock(b *testing.B, others int) worker {
	f := newFixtureWithRows(b, others)
	return repeated(1, func() {
		try := f.AcquireIn(lockcmd.S, 2, "reader", "table")
		try.WaitLimit = 0
		f.MustApply(b, try, lockcmd.Held)
	})
}

// rowReentry re-enters the row writer's grant.
func rowReentry(b *testing.B, others int) worker {
	f := newFixtureWithRows(b, others)
	return repeated(1, func() { f.MustApply(b, f.AcquireX(2, "", "table/row"), lockcmd.Granted) })
}

// BenchmarkLockView measures how long viewing a lock blocks Apply.
func BenchmarkLockView(b *testing.B) {
	for _, waiters := range []int{10, view.MaxViewEntries} {
		b.Run(fmt.Sprintf("waiters=%d", waiters), func(b *testing.B) {
			f := tabletest.NewFixture(1)
			f.MustApply(b, f.AcquireX(1, "", "hot"), lockcmd.Granted)
			for i := range waiters {
				f.MustApply(b, f.AcquireX(1, fmt.Sprint(i), "hot"), lockcmd.Queued)
			}
			b.ReportAllocs()
			for b.Loop() {
				view.Lock(f.Table, lockcmd.DefaultNamespace, "hot")
			}
		})
	}
}
