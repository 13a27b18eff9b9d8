package scenario

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

const (
	table              = root + "/table"
	rowsPerTransaction = 3
	tableHoldTime      = 5 * time.Millisecond // long enough to observe a conflicting row grant
)

// Transactions has each caller lock three random rows of a table, one at a time and in random modes, and
// then release them. A fraction of the transactions locks the whole table instead. The random order
// causes deadlocks, whose victims start a new transaction. Conflicting locks must never overlap.
func Transactions(ctx context.Context, clients []*holdfast.Client, callers, rows int, tableRatio float64) (Scenario, error) {
	events, err := watchTable(ctx, clients[0])
	if err != nil {
		return Scenario{}, err
	}
	t := &transactions{rows: rows, tableRatio: tableRatio}
	var s Scenario
	for i := range len(clients) * callers {
		s.Callers = append(s.Callers, func(ctx context.Context, _ string) (load.Release, error) {
			return t.begin(ctx, clients[i%len(clients)])
		})
	}
	s.Finish = func(ctx context.Context, values results.Values) error {
		countIterations(values, results.Transactions)
		values[results.Victims] = float64(t.victims.Load()) / float64(max(1, t.started.Load()))
		values[results.Checked] = float64(t.grants.Load())
		return errors.Join(t.checker.result(), events.finish(ctx, t.grants.Load()))
	}
	return s, nil
}

type transactions struct {
	rows       int
	tableRatio float64
	checker    tableChecker

	started, victims, grants atomic.Int64
}

// begin starts transactions until one holds all of its locks.
func (t *transactions) begin(ctx context.Context, client *holdfast.Client) (load.Release, error) {
	for {
		t.started.Add(1)
		end, err := t.lockAll(ctx, client, t.randomClaims())
		if err == nil {
			return end, nil
		}
		endErr := end(ctx)
		if endErr != nil || !errors.Is(err, holdfast.ErrDeadlockVictim) {
			return nil, errors.Join(err, endErr)
		}
		t.victims.Add(1)
	}
}

// randomClaims returns the locks for one transaction.
func (t *transactions) randomClaims() (claims []holdfast.Claim) {
	mode := func() holdfast.Mode { return []holdfast.Mode{holdfast.Shared, holdfast.Exclusive}[rand.IntN(2)] }
	if rand.Float64() < t.tableRatio {
		return []holdfast.Claim{{Name: table, Mode: mode()}}
	}
	for len(claims) < min(rowsPerTransaction, t.rows) {
		row := fmt.Sprintf("%s/%d", table, rand.IntN(t.rows))
		if !slices.ContainsFunc(claims, func(c holdfast.Claim) bool { return c.Name == row }) {
			claims = append(claims, holdfast.Claim{Name: row, Mode: mode()})
		}
	}
	return claims
}

// lockAll acquires claims in order as one owner. Even after an error, end releases them in reverse.
func (t *transactions) lockAll(ctx context.Context, client *holdfast.Client, claims []holdfast.Claim) (end load.Release, err error) {
	var held []*holdfast.Handle
	end = func(ctx context.Context) (err error) {
		for i, h := range slices.Backward(held) {
			t.checker.releasing(holder{h, claims[i]})
			err = errors.Join(err, release(ctx, h))
		}
		return err
	}
	var sameOwner []holdfast.AcquireOption
	for _, claim := range claims {
		h, err := client.Lock(claim.Name).Mode(claim.Mode).Acquire(ctx, sameOwner...)
		if err != nil {
			return end, err
		}
		t.grants.Add(1)
		t.checker.granted(holder{h, claim})
		held, sameOwner = append(held, h), []holdfast.AcquireOption{holdfast.WithOwner(h.Owner())}
		if claim.Name == table {
			time.Sleep(tableHoldTime)
		}
	}
	return end, nil
}
