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

// TransactionsReport holds the results of the Transactions scenario.
type TransactionsReport struct {
	Done      int64   `json:"done"`
	Victims   int64   `json:"victims"` // aborted by deadlock detection; not included in Done
	PerSecond float64 `json:"done_per_second"`
}

const (
	rowsPerTransaction = 3
	tableHoldTime      = 5 * time.Millisecond // long enough to observe a conflicting row grant
)

// transactionRun is the state of the Transactions scenario.
type transactionRun struct {
	*multiLockRun
	config        Config
	table         *tableChecker
	done, victims atomic.Int64
}

// runTransactions has each worker lock random rows in random modes, or occasionally the whole
// table, and then release them. The random order causes deadlocks, whose victims release their
// locks.
func runTransactions(ctx context.Context, c Config) (*Report, error) {
	newChecker := func(keys *keyspace) eventChecker { return &tableEventChecker{tableChecker: newTableChecker(keys)} }
	return runMultiLock(ctx, c, newChecker, func(s *multiLockRun) func(*Report) {
		ts := &transactionRun{multiLockRun: s, config: c, table: newTableChecker(s.keys)}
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

func (ts *transactionRun) work(client int) {
	for ts.active() {
		err := ts.lockAll(ts.opCtx, client, ts.randomClaims())
		switch victim := errors.Is(err, holdfast.ErrDeadlockVictim); {
		case err != nil && !victim: // already recorded
			time.Sleep(errorBackoff)
		case !ts.window.contains(time.Now()):
		case victim:
			ts.victims.Add(1)
		default:
			ts.done.Add(1)
		}
	}
}

// randomClaims returns the locks for one transaction.
func (ts *transactionRun) randomClaims() (claims []holdfast.Claim) {
	mode := func() holdfast.Mode { return []holdfast.Mode{holdfast.Shared, holdfast.Exclusive}[rand.IntN(2)] }
	if rand.Float64() < ts.config.TableRatio {
		return []holdfast.Claim{{Name: ts.table.name, Mode: mode()}}
	}
	for len(claims) < rowsPerTransaction {
		row := fmt.Sprintf("%s/%d", ts.table.name, rand.IntN(ts.config.Locks))
		if !slices.ContainsFunc(claims, func(c holdfast.Claim) bool { return c.Name == row }) {
			claims = append(claims, holdfast.Claim{Name: row, Mode: mode()})
		}
	}
	return claims
}

// lockAll acquires claims in order as one owner and releases them in reverse. It stops acquiring
// when the window ends.
func (ts *transactionRun) lockAll(ctx context.Context, client int, claims []holdfast.Claim, opts ...holdfast.AcquireOption) error {
	if len(claims) == 0 || !ts.active() {
		return nil
	}
	h, err := ts.acquire(ctx, client, claims[0].Name, claims[0].Mode, opts...)
	if err != nil {
		return err
	}
	entry := holder{h, claims[0]}
	ts.table.granted(entry)
	if entry.Name == ts.table.name {
		time.Sleep(tableHoldTime)
	}
	ctx, cancel := h.Bind(ctx)
	defer cancel()
	err = ts.lockAll(ctx, client, claims[1:], holdfast.WithOwner(h.Owner()))
	ts.table.releasing(entry)
	return errors.Join(err, ts.release(client, h))
}

// tableChecker is like lockChecker, for shared and exclusive locks on a table and its rows. It
// assumes that one owner's claims never overlap.
type tableChecker struct {
	name       string
	violations *violationLog

	mu   sync.Mutex
	rows map[string][]holder // keyed by lock name, including the table's
}

func newTableChecker(keys *keyspace) *tableChecker {
	return &tableChecker{name: keys.root + "/table", violations: keys.violations, rows: map[string][]holder{}}
}

type holder struct {
	grant interface{ Check() error }
	holdfast.Claim
}

// granted records a new holder and checks it for conflicts.
func (t *tableChecker) granted(h holder) {
	t.mu.Lock()
	defer t.mu.Unlock()
	checkConflicts := func(others []holder) {
		for _, other := range others {
			if (h.Mode == holdfast.Exclusive || other.Mode == holdfast.Exclusive) && other.grant.Check() == nil {
				t.violations.add("%s was granted (%s) while %s is still held (%s)", h.Name, h.Mode, other.Name, other.Mode)
			}
		}
	}
	if h.Name == t.name {
		for _, others := range t.rows {
			checkConflicts(others)
		}
	} else {
		checkConflicts(t.rows[h.Name])
		checkConflicts(t.rows[t.name])
	}
	t.rows[h.Name] = append(t.rows[h.Name], h)
}

// releasing must be called before h is released.
func (t *tableChecker) releasing(h holder) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.rows[h.Name] = slices.DeleteFunc(t.rows[h.Name], func(other holder) bool { return other == h }); len(t.rows[h.Name]) == 0 {
		delete(t.rows, h.Name)
	}
}

// tableEventChecker applies tableChecker to the server's events. Clients observe an overlap only if
// both receive their grants before either releases, whereas events reveal even the shortest one.
type tableEventChecker struct {
	*tableChecker
	grants int64
}

// eventGrant is a grant ID taken from an event. The grant is valid until another event ends it.
type eventGrant int64

func (eventGrant) Check() error { return nil }

func (t *tableEventChecker) observe(e holdfast.LockEvent) {
	for _, claim := range e.Claims {
		switch h := (holder{eventGrant(e.GrantID), claim}); e.Kind {
		case holdfast.EventGranted:
			t.grants++
			t.granted(h)
		case holdfast.EventReleased, holdfast.EventExpired, holdfast.EventRevoked:
			t.releasing(h)
		}
	}
}

func (t *tableEventChecker) handleGap() { clear(t.rows) }

func (t *tableEventChecker) grantCount() int64 { return t.grants }
