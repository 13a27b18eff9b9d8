package locktable_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// BenchmarkApplyTransactions runs transactions that lock three random rows one at a time, or
// sometimes the whole table. A deadlock victim releases its locks and starts a new transaction. One
// operation is 15,000 single-command batches. The reported hash shows whether an optimization
// changed any outcome.
func BenchmarkApplyTransactions(b *testing.B) {
	for _, shape := range []transactionShape{
		{name: "1000/rows", owners: 1000, rows: 300},
		{name: "1000/table", owners: 1000, rows: 3000, tableShare: 0.01},
		{name: "1000/combined", owners: 1000, rows: 100, combined: 0.5},
		{name: "10000/priorities", owners: 10_000, rows: 1000, priorities: 3},
		{name: "10000/table-rare", owners: 10_000, rows: 30_000, tableShare: 0.001},
		{name: "10000/table-often", owners: 10_000, rows: 30_000, tableShare: 0.05},
		{name: "10000/table-small", owners: 10_000, rows: 1000, tableShare: 0.01},
		{name: "10000/table-read", owners: 10_000, rows: 30_000, tableShare: 0.02, readOnly: true},
	} {
		b.Run(shape.name, func(b *testing.B) {
			var times samples
			for b.Loop() {
				load := newTransactions(shape)
				for range 15_000 {
					times = append(times, load.step())
				}
				b.ReportMetric(float64(load.deadlocks), "deadlocks")
				b.ReportMetric(float64(load.Hash()%1_000_000), "hash")
			}
			times.report(b)
		})
	}
}

type transactionShape struct {
	name         string
	owners, rows int
	tableShare   float64 // fraction of transactions that lock the whole table
	readOnly     bool    // table locks are always shared
	combined     float64 // probability of requesting all rows in one acquire
	priorities   int32   // highest priority
}

// transactions is the running workload. Each transaction's index is its owner key.
type transactions struct {
	*tabletest.Fixture
	transactionShape
	rng       *rand.Rand
	all       []transaction
	running   state.Fifo[int] // transactions that are not blocked
	deadlocks int
}

type transaction struct {
	wanted []lockcmd.Claim // still to be acquired
	held   []lockcmd.GrantID
}

const transactionSessions = 100

func newTransactions(shape transactionShape) *transactions {
	ts := &transactions{Fixture: tabletest.NewFixture(transactionSessions), transactionShape: shape,
		rng: rand.New(rand.NewPCG(1, 2)), all: make([]transaction, shape.owners)}
	for i := range ts.all {
		ts.running.Push(i)
	}
	return ts
}

// plan returns the claims of a new transaction.
func (ts *transactions) plan() (claims []lockcmd.Claim) {
	mode := func() lockcmd.Mode { return []lockcmd.Mode{lockcmd.S, lockcmd.X}[ts.rng.IntN(2)] }
	if ts.rng.Float64() < ts.tableShare {
		if ts.readOnly {
			return []lockcmd.Claim{{Name: "table", Mode: lockcmd.S}}
		}
		return []lockcmd.Claim{{Name: "table", Mode: mode()}}
	}
	for range 3 {
		claims = append(claims, lockcmd.Claim{Name: fmt.Sprint("table/", ts.rng.IntN(ts.rows)), Mode: mode()})
	}
	return claims
}

// next returns a transaction's next command.
func (ts *transactions) next(number int) lockcmd.Command {
	t, session := &ts.all[number], lockcmd.SessionID(number%transactionSessions+1)
	if len(t.wanted) == 0 && len(t.held) > 0 {
		release := &lockcmd.Release{Caller: ts.Caller(session, 1000), Grant: t.held[0]}
		t.held = t.held[1:]
		ts.running.Push(number)
		return release
	}
	if len(t.wanted) == 0 {
		t.wanted = ts.plan()
	}
	acquire := ts.AcquireIn(t.wanted[0].Mode, session, strconv.Itoa(number), t.wanted[0].Name)
	acquire.Priority = ts.rng.Int32N(ts.priorities + 1)
	t.wanted = t.wanted[1:]
	if len(t.held) == 0 && ts.combined > 0 && ts.rng.Float64() < ts.combined {
		all := lockcmd.SortClaims(append(acquire.Claims, t.wanted...))
		acquire.Claims, t.wanted = slices.CompactFunc(all, func(c, d lockcmd.Claim) bool { return c.Name == d.Name }), nil
	}
	return acquire
}

// step runs one command of the next runnable transaction and returns the latency of Apply.
func (ts *transactions) step() time.Duration {
	commands := []lockcmd.Command{ts.next(ts.running.Pop())}
	start := time.Now()
	effects := ts.Send(commands)
	took := time.Since(start)
	for {
		for i := range effects.Events {
			ts.handleEvent(&effects.Events[i])
		}
		if !effects.Backlog {
			return took
		}
		effects = ts.Send(nil)
	}
}

func (ts *transactions) handleEvent(e *lockcmd.Event) {
	if e.Kind == lockcmd.EventDeadlock {
		ts.deadlocks++
	}
	if e.Kind != lockcmd.EventGranted && e.Kind != lockcmd.EventOutcome {
		return
	}
	number, _ := strconv.Atoi(e.Owner)
	if t := &ts.all[number]; e.Grant.ID != 0 {
		t.held = append(t.held, e.Grant.ID)
	} else {
		t.wanted = nil
	}
	ts.running.Push(number)
}
