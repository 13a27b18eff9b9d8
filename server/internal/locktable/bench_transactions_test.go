package locktable

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"
)

// BenchmarkApplyTransactions is owners who each take three rows of a table in turn, to read or to write, and give them back; some take the
// whole table instead. The victim of a deadlock gives back what it has, and begins again. An operation is 15,000 Applies
// of one command each; the state hash after them is the same for every build that resolves deadlocks as promised.
func BenchmarkApplyTransactions(b *testing.B) {
	for _, shape := range []transactionShape{
		{owners: 1000, rows: 300},
		{owners: 1000, rows: 3000, whole: 0.01},
		{owners: 1000, rows: 3000, whole: 0.05},
		{owners: 10_000, rows: 30_000, whole: 0.001},
		{owners: 10_000, rows: 30_000, whole: 0.05},
		{owners: 10_000, rows: 1000, whole: 0.01},
		{owners: 10_000, rows: 1000, priorities: 3},
	} {
		b.Run(fmt.Sprintf("owners=%d/rows=%d/whole=%g/priorities=%d", shape.owners, shape.rows, shape.whole, shape.priorities), func(b *testing.B) {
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
	owners, rows int
	whole        float64 // share of the transactions that take the table
	priorities   int32   // that there are above 0
}

// transactions are owners at work; each has its number for a key.
type transactions struct {
	*world
	transactionShape
	random    *rand.Rand
	all       []transaction
	running   fifo[int] // those that do not wait, in turn
	deadlocks int
}

type transaction struct {
	wanted []Claim // still to be acquired
	held   []GrantID
}

const transactionSessions = 100

func newTransactions(shape transactionShape) *transactions {
	ts := &transactions{world: opened(transactionSessions), transactionShape: shape,
		random: rand.New(rand.NewPCG(1, 2)), all: make([]transaction, shape.owners)}
	for i := range ts.all {
		ts.running.push(i)
	}
	return ts
}

// plan gives the claims of a new transaction.
func (ts *transactions) plan() (claims []Claim) {
	mode := func() Mode { return []Mode{S, X}[ts.random.IntN(2)] }
	if ts.random.Float64() < ts.whole {
		return []Claim{{"table", mode()}}
	}
	for range 3 {
		claims = append(claims, Claim{fmt.Sprint("table/", ts.random.IntN(ts.rows)), mode()})
	}
	return claims
}

// next gives the next command of an owner.
func (ts *transactions) next(number int) Command {
	t, session := &ts.all[number], SessionID(number%transactionSessions+1)
	if len(t.wanted) == 0 && len(t.held) > 0 {
		release := &Release{Caller: ts.caller(session, 1000), Grant: t.held[0]}
		t.held = t.held[1:]
		ts.running.push(number)
		return release
	}
	if len(t.wanted) == 0 {
		t.wanted = ts.plan()
	}
	acquire := ts.wantsIn(t.wanted[0].Mode, session, strconv.Itoa(number), t.wanted[0].Name)
	acquire.Priority = ts.random.Int32N(ts.priorities + 1)
	t.wanted = t.wanted[1:]
	return acquire
}

// step applies the command of the owner whose turn it is, and tells how long that took.
func (ts *transactions) step() time.Duration {
	commands := []Command{ts.next(ts.running.pop())}
	start := time.Now()
	effects := ts.apply(commands)
	took := time.Since(start)
	for {
		for i := range effects.Events {
			ts.note(&effects.Events[i])
		}
		if !effects.Backlog {
			return took
		}
		effects = ts.apply(nil)
	}
}

func (ts *transactions) note(e *Event) {
	if e.Kind == EventDeadlock {
		ts.deadlocks++
	}
	if e.Kind != EventGranted && e.Kind != EventOutcome {
		return
	}
	number, _ := strconv.Atoi(e.Owner)
	if t := &ts.all[number]; e.Grant.ID != 0 {
		t.held = append(t.held, e.Grant.ID)
	} else {
		t.wanted = nil
	}
	ts.running.push(number)
}
