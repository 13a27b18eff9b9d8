package loadgen

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// TransactionsReport is of owners that take some rows of a table, or all of it.
type TransactionsReport struct {
	Done      int64   `json:"done"`
	Victims   int64   `json:"victims"` // of deadlocks; these are not done
	PerSecond float64 `json:"done_per_second"`
}

const (
	rowsTaken = 3                    // by a transaction
	tableKept = 5 * time.Millisecond // else a row that is granted meanwhile would hardly meet its holder here
)

// transactions is a storm that nobody has arranged.
type transactions struct {
	*storm
	c             Config
	table         *table
	done, victims atomic.Int64
}

// runTransactions has each worker take rows in turn, in no order and to read or to write, and then give them back; now and
// then it takes the whole table instead. A victim gives back what it has.
func runTransactions(ctx context.Context, c Config) (*Report, error) {
	events := func(ns *names) eventCheck { return &toldTable{table: newTable(ns)} }
	return runStorm(ctx, c, events, func(s *storm) func(*Report) {
		ts := &transactions{storm: s, c: c, table: newTable(s.ns)}
		var running sync.WaitGroup
		for i := range c.Clients * c.Outstanding {
			running.Go(func() { ts.work(i % c.Clients) })
		}
		return func(r *Report) {
			running.Wait()
			r.Transactions = &TransactionsReport{Done: ts.done.Load(), Victims: ts.victims.Load(), PerSecond: s.perSecond(ts.done.Load())}
		}
	})
}

func (ts *transactions) work(client int) {
	for ts.goesOn() {
		err := ts.take(ts.ops, client, ts.plan())
		switch victim := errors.Is(err, holdfast.ErrDeadlockVictim); {
		case err != nil && !victim: // it was counted where it happened
			time.Sleep(rest)
		case !ts.window.has(time.Now()):
		case victim:
			ts.victims.Add(1)
		default:
			ts.done.Add(1)
		}
	}
}

//nolint:gosec // no secret
func (ts *transactions) plan() (claims []holdfast.Claim) {
	mode := func() holdfast.Mode { return []holdfast.Mode{holdfast.Shared, holdfast.Exclusive}[rand.IntN(2)] }
	if rand.Float64() < ts.c.Whole {
		return []holdfast.Claim{{Name: ts.table.name, Mode: mode()}}
	}
	for len(claims) < rowsTaken {
		row := fmt.Sprintf("%s/%d", ts.table.name, rand.IntN(ts.c.Locks))
		if !slices.ContainsFunc(claims, func(c holdfast.Claim) bool { return c.Name == row }) {
			claims = append(claims, holdfast.Claim{Name: row, Mode: mode()})
		}
	}
	return claims
}

// take acquires the first of some claims, and while it holds that the others, unless the time is up.
func (ts *transactions) take(ctx context.Context, client int, claims []holdfast.Claim, opts ...holdfast.AcquireOption) error {
	if len(claims) == 0 || !ts.goesOn() {
		return nil
	}
	h, err := ts.acquire(ctx, client, claims[0].Name, claims[0].Mode, opts...)
	if err != nil {
		return err
	}
	it := holder{h, claims[0]}
	ts.table.granted(it)
	if it.Name == ts.table.name {
		time.Sleep(tableKept)
	}
	ctx, cancel := h.Bind(ctx)
	defer cancel()
	err = ts.take(ctx, client, claims[1:], holdfast.WithOwner(h.Owner()))
	ts.table.releasing(it)
	return errors.Join(err, ts.release(client, h))
}

// table is who of us holds a table or its rows, as a name is for one exclusive lock. No owner has two claims that overlap.
type table struct {
	name string
	bad  *violations

	mu   sync.Mutex
	rows map[string][]holder // by name; those of the table too
}

func newTable(ns *names) *table {
	return &table{name: ns.root + "/table", bad: ns.bad, rows: map[string][]holder{}}
}

type holder struct {
	grant interface{ Check() error }
	holdfast.Claim
}

// granted notes a new holder.
func (t *table) granted(h holder) {
	t.mu.Lock()
	defer t.mu.Unlock()
	beside := func(others []holder) {
		for _, other := range others {
			if (h.Mode == holdfast.Exclusive || other.Mode == holdfast.Exclusive) && other.grant.Check() == nil {
				t.bad.add("%s was granted (%s) while %s is still held (%s)", h.Name, h.Mode, other.Name, other.Mode)
			}
		}
	}
	if h.Name == t.name {
		for _, others := range t.rows {
			beside(others)
		}
	} else {
		beside(t.rows[h.Name])
		beside(t.rows[t.name])
	}
	t.rows[h.Name] = append(t.rows[h.Name], h)
}

// releasing notes that a holder is about to give back.
func (t *table) releasing(h holder) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.rows[h.Name] = slices.DeleteFunc(t.rows[h.Name], func(other holder) bool { return other == h }); len(t.rows[h.Name]) == 0 {
		delete(t.rows, h.Name)
	}
}

// toldTable is the same by the events of the service. Our own holders meet only if both have had their answers before either
// gives back; the events show an overlap however short it was.
type toldTable struct {
	*table
	grants int64
}

// toldGrant is the id of a grant, which is held until an event tells of its end.
type toldGrant int64

func (toldGrant) Check() error { return nil }

func (t *toldTable) event(e holdfast.LockEvent) {
	for _, claim := range e.Claims {
		switch h := (holder{toldGrant(e.GrantID), claim}); e.Kind {
		case holdfast.EventGranted:
			t.grants++
			t.granted(h)
		case holdfast.EventReleased, holdfast.EventExpired, holdfast.EventRevoked:
			t.releasing(h)
		}
	}
}

func (t *toldTable) missed() { clear(t.rows) }

func (t *toldTable) told() int64 { return t.grants }
