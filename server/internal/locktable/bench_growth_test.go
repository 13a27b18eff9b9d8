package locktable

import (
	"fmt"
	"slices"
	"testing"
)

// BenchmarkGrowth is how much more the acquire or release of a free lock costs with a million locks held than with a
// thousand, beside ten thousand waiters than beside one, and with a name of eight segments than with one of one. With
// held the million stand still; with turnover it is they that are released, and others take their place; with renewals they have leases.
func BenchmarkGrowth(b *testing.B) {
	b.Run("held", func(b *testing.B) {
		inTurns(b, 1000, 1_000_000, func(held int) worker { return holding(10_000, held).worker(b, besideHeld) })
	})
	b.Run("turnover", func(b *testing.B) {
		inTurns(b, 1000, 1_000_000, func(held int) worker { return newTurnover(100, held, 0).replace })
	})
	b.Run("renewals", func(b *testing.B) {
		inTurns(b, 1000, 1_000_000, func(held int) worker { return newTurnover(100, held, day/2).renew })
	})
	b.Run("waiters", func(b *testing.B) {
		inTurns(b, 1, 10_000, func(waiters int) worker {
			w := holding(11_001, 1000)
			w.queue(waiters, func(i int) string { return fmt.Sprintf("tenants/%d/queue", i%100) })
			return w.worker(b, func(i int) []Claim { return []Claim{{fmt.Sprintf("tenants/%d/free-%d", i%1000, i), X}} })
		})
	})
	b.Run("depth", func(b *testing.B) {
		inTurns(b, 1, 8, func(depth int) worker {
			above := ""
			for level := 1; level < depth; level++ {
				above += fmt.Sprintf("level-%d/", level)
			}
			return holding(100, 1000).worker(b, func(i int) []Claim { return []Claim{{fmt.Sprintf("%sfree-%d", above, i), X}} })
		})
	})
}

// inTurns compares two sizes; an operation is a turn of each. The speed of a shared machine changes within seconds, so
// turns are short, but long enough to fill the caches anew many times. It tells the medians of the turns, for one
// command: its processor time in each size, their ratio, and the bytes that it allocates in each.
func inTurns(b *testing.B, less, more int, of func(size int) worker) {
	const turn = 50_000 // commands
	small, large := of(less), of(more)
	all := map[string][]float64{}
	for b.Loop() {
		before, below := allocated(), small(turn)
		between, above := allocated(), large(turn)
		for unit, value := range map[string]float64{"less-ns": below, "more-ns": above, "more/less": above / below,
			"less-B": float64(between-before) / turn, "more-B": float64(allocated()-between) / turn} {
			all[unit] = append(all[unit], value)
		}
	}
	for unit, values := range all {
		slices.Sort(values)
		b.ReportMetric(values[len(values)/2], unit)
	}
}

// BenchmarkGrowthOfWaits is how much more a wait and its end cost beside ten thousand other waits, or holders, than beside one.
func BenchmarkGrowthOfWaits(b *testing.B) {
	for name, of := range map[string]func(*testing.B, int) worker{
		"priority": priorityBeside, "holder": holderBehind, "one-owner": oneOfAnOwners, "table": behindATable, "readers": behindAWriter,
		"try-table": tryAboveRows, "re-entry": reentryAmongRows, "waited-for": waitedForBehind,
		"readers-and-writers": inPhases(S, X), "tables-and-rows": inPhases(S, IX), "priority-among-rows": priorityAmongRows,
	} {
		b.Run(name, func(b *testing.B) { inTurns(b, 1, 10_000, func(others int) worker { return of(b, others) }) })
	}
}

// repeated measures a step of so many commands. It does a tenth of those that it is asked for: they come one by one.
func repeated(each int, step func()) worker {
	return func(commands int) float64 {
		used, n := cpu(), 0
		for ; n < commands/10; n += each {
			step()
		}
		return float64((cpu() - used).Nanoseconds()) / float64(n)
	}
}

// waitAndCancel has a request queued and cancelled.
func (w *world) waitAndCancel(b *testing.B, request func() *Acquire) worker {
	return repeated(2, func() {
		wait := request()
		w.do(b, wait, Queued)
		w.do(b, &Cancel{Caller: wait.Caller}, Cancelled)
	})
}

// priorityBeside is a wait with a priority, while others wait for another name.
func priorityBeside(b *testing.B, others int) worker {
	w := opened(2)
	w.do(b, w.wants(1, "", "a"), Granted)
	w.do(b, w.wants(1, "", "b"), Granted)
	for i := range others {
		w.do(b, w.wants(1, fmt.Sprint(i), "b"), Queued)
	}
	return w.waitAndCancel(b, func() *Acquire {
		wait := w.wants(2, "", "a")
		wait.Priority = 1
		return wait
	})
}

// priorityAmongRows is a wait with a priority for a row of a table, amid those of two priorities who wait for another.
func priorityAmongRows(b *testing.B, others int) worker {
	w := opened(2)
	w.do(b, w.wants(1, "", "table/a"), Granted)
	w.do(b, w.wants(1, "", "table/b"), Granted)
	for i := range others {
		wait := w.wants(1, fmt.Sprint(i), "table/b")
		if i < others/2 {
			wait.Priority = 1
		}
		w.do(b, wait, Queued)
	}
	return w.waitAndCancel(b, func() *Acquire {
		wait := w.wants(2, "", "table/a")
		wait.Priority = 1
		return wait
	})
}

// holderBehind is a wait behind others, of an owner that holds something, in a session that holds much.
func holderBehind(b *testing.B, others int) worker {
	w := opened(2)
	w.do(b, w.wants(1, "", "a"), Granted)
	for i := range 1000 {
		w.do(b, w.wants(2, fmt.Sprint(i), fmt.Sprint(i)), Granted)
	}
	for i := range others {
		w.do(b, w.wants(1, fmt.Sprint(i), "a"), Queued)
	}
	return w.waitAndCancel(b, func() *Acquire { return w.wants(2, "500", "a") })
}

// waitedForBehind is a wait behind readers and writers, of an owner for whom somebody waits: it may close a cycle.
func waitedForBehind(b *testing.B, others int) worker {
	w := queueAndWaitedFor(b, others)
	return w.waitAndCancel(b, func() *Acquire { return w.wants(2, "", "rows/a") })
}

// queueAndWaitedFor is a world in which so many wait for rows/a, which session 1 holds, and one waits for rows/b of session 2.
func queueAndWaitedFor(b testing.TB, waiters int) *world {
	w := opened(3)
	w.do(b, w.wants(1, "", "rows/a"), Granted)
	w.do(b, w.wants(2, "", "rows/b"), Granted)
	w.do(b, w.wants(3, "", "rows/b"), Queued)
	for i := range waiters {
		w.do(b, w.wantsIn([]Mode{X, S}[i%2], 3, fmt.Sprint(i), "rows/a"), Queued)
	}
	return w
}

// oneOfAnOwners is a hand-off to an owner that waits for other names too.
func oneOfAnOwners(b *testing.B, others int) worker {
	w := opened(2)
	for i := range 100 {
		w.do(b, w.wants(2, "", fmt.Sprint("held-", i)), Granted)
	}
	for i := range others {
		w.do(b, w.wants(1, "", fmt.Sprint(i)), Granted)
		w.do(b, w.wants(2, "", fmt.Sprint(i)), Queued)
	}
	return repeated(4, func() {
		first := w.do(b, w.wants(1, "", "a"), Granted).Grant.ID
		w.do(b, w.wants(2, "", "a"), Queued)
		w.do(b, &Release{Caller: w.caller(1, 1000), Grant: first}, Done)
		w.do(b, &Release{Caller: w.caller(2, 1000), Grant: first + 1}, Done)
	})
}

// behindATable is a wait for a row of a table, between those for another row and behind one for the table.
func behindATable(b *testing.B, others int) worker {
	w := opened(2)
	w.do(b, w.wants(1, "", "table/other"), Granted)
	for i := range 2 * others {
		if i == others {
			w.do(b, w.wantsIn(S, 1, "reader", "table"), Queued)
		}
		w.do(b, w.wants(1, fmt.Sprint(i), "table/other"), Queued)
	}
	return w.waitAndCancel(b, func() *Acquire { return w.wants(2, "", "table/row") })
}

// behindAWriter is a reader who comes and goes behind a writer and other readers.
func behindAWriter(b *testing.B, others int) worker {
	w := opened(2)
	reader := func(s SessionID, owner string) *Acquire { return w.wantsIn(S, s, owner, "a") }
	w.do(b, reader(1, ""), Granted)
	w.do(b, w.wants(1, "writer", "a"), Queued)
	for i := range others {
		w.do(b, reader(1, fmt.Sprint(i)), Queued)
	}
	return w.waitAndCancel(b, func() *Acquire { return reader(2, "") })
}

// inPhases has a lock handed on among so many others, who want it in two modes: four in the first, then one in the second.
func inPhases(most, few Mode) func(*testing.B, int) worker {
	return func(b *testing.B, others int) worker {
		w := opened(1)
		var holders []GrantID
		asked := 0
		ask := func() Command {
			asked++
			return w.wantsIn([]Mode{few, most, most, most, most}[asked%5], 1, fmt.Sprint(asked), "a")
		}
		apply := func(commands ...Command) {
			for _, e := range w.apply(commands).Events {
				if e.Kind == EventGranted || e.Outcome == Granted {
					holders = append(holders, e.Grant.ID)
				}
			}
		}
		for range 10 + others {
			apply(ask())
		}
		return repeated(2, func() {
			first := holders[0]
			holders = holders[1:]
			apply(&Release{Caller: w.caller(1, 1000), Grant: first}, ask())
		})
	}
}

// rows is a world in which so many rows of a table are read, and then one is written by an owner who reads it too.
func rows(b *testing.B, read int) *world {
	w := opened(2)
	for i := range read {
		w.do(b, w.wantsIn(S, 1, fmt.Sprint(i), fmt.Sprint("table/", i)), Granted)
	}
	w.do(b, w.wantsIn(S, 2, "", "table/row"), Granted)
	w.do(b, w.wants(2, "", "table/row"), Granted)
	return w
}

// tryAboveRows is a try to read all of that table.
func tryAboveRows(b *testing.B, others int) worker {
	w := rows(b, others)
	return repeated(1, func() {
		try := w.wantsIn(S, 2, "reader", "table")
		try.WaitLimit = 0
		w.do(b, try, Held)
	})
}

// reentryAmongRows has the writer of that row acquire it again.
func reentryAmongRows(b *testing.B, others int) worker {
	w := rows(b, others)
	return repeated(1, func() { w.do(b, w.wants(2, "", "table/row"), Granted) })
}

// BenchmarkViewOfAQueue is for how long a look at a lock keeps Apply waiting.
func BenchmarkViewOfAQueue(b *testing.B) {
	for _, waiters := range []int{10, shownMax} {
		b.Run(fmt.Sprintf("waiters=%d", waiters), func(b *testing.B) {
			w := opened(1)
			w.do(b, w.wants(1, "", "hot"), Granted)
			for i := range waiters {
				w.do(b, w.wants(1, fmt.Sprint(i), "hot"), Queued)
			}
			b.ReportAllocs()
			for b.Loop() {
				w.Lock(DefaultNamespace, "hot")
			}
		})
	}
}
