package locktable

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"
)

// BenchmarkApplyTransactions is owners who each take three rows of a table in turn, to read or to write, and give them back; some take the
// whole table instead. The victim of a deadlock gives back what it has, and begins again. An operation is 15,000 Applies
// of one command each; the state hash after them is the same for every build that resolves deadlocks as promised.
func BenchmarkApplyTransactions(b *testing.B) {
	for _, shape := range []transactionShape{
		{name: "1000/rows", owners: 1000, rows: 300},
		{name: "1000/table", owners: 1000, rows: 3000, whole: 0.01},
		{name: "1000/at-once", owners: 1000, rows: 100, atOnce: 0.5},
		{name: "10000/priorities", owners: 10_000, rows: 1000, priorities: 3},
		{name: "10000/table-seldom", owners: 10_000, rows: 30_000, whole: 0.001},
		{name: "10000/table-often", owners: 10_000, rows: 30_000, whole: 0.05},
		{name: "10000/table-small", owners: 10_000, rows: 1000, whole: 0.01},
		{name: "10000/table-read", owners: 10_000, rows: 30_000, whole: 0.02, onlyRead: true},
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
	whole        float64 // share of the transactions that take the table
	onlyRead     bool    // none of them writes it
	atOnce       float64 // share of the others that ask for their rows in one request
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
		if ts.onlyRead {
			return []Claim{{"table", S}}
		}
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
	if t.wanted = t.wanted[1:]; len(t.held) == 0 && ts.atOnce > 0 && ts.random.Float64() < ts.atOnce {
		all := sortClaims(append(acquire.Claims, t.wanted...))
		acquire.Claims, t.wanted = slices.CompactFunc(all, func(c, d Claim) bool { return c.Name == d.Name }), nil
	}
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
