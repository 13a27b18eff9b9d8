package loadgen

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// randomLockParents is the number of parent names that random locks are spread across.
const randomLockParents = 100

// randomLock returns a name with no locality, like that of a row with a random ID.
func (k *keyspace) randomLock() string {
	id := rand.Uint64()
	return fmt.Sprintf("%s/%d/%x", k.root, id%randomLockParents, id)
}

// runTurnover acquires c.Locks locks and then continuously replaces random ones.
func runTurnover(ctx context.Context, c Config) (*Report, error) {
	clients, err := openClients(ctx, c)
	if err != nil {
		return nil, err
	}
	defer clients.close()
	keys := newKeyspace(c, &violationLog{})
	locks := newLockSet(c, clients, keys, func(int, int) string { return keys.randomLock() })
	r, startCPU := newReport(c), cpuTime()
	switch _, err := locks.fill(ctx); {
	case err == nil:
		r = replaceLocks(ctx, locks)
	case ctx.Err() != nil:
		locks.window.truncate(time.Now())
		r.Generator.measure(cpuTime() - startCPU)
		r.setTotals(locks.rec.totals(), locks.window)
	default:
		return nil, err
	}
	r.Checks.Lost += locks.lost()
	locks.release()
	if err := locks.rec.totals().firstErr; err != nil {
		r.recordError(err)
	}
	keys.checkLeaks(r, clients.observer)
	r.setViolations(keys.violations)
	return r, nil
}

// replaceLocks runs the measured phase, after all initial locks are held.
func replaceLocks(ctx context.Context, locks *lockSet) *Report {
	held := make([]heldLocks, locks.config.Clients)
	for client := range held {
		held[client].handles = locks.handles[client]
	}
	return locks.clients.newRunner(ctx, locks.config, locks.keys.violations, func(client, number int) *worker {
		// Each name is used once, so check tokens per worker. They increase across all names.
		checker := locks.keys.newChecker(fmt.Sprintf("a lock of worker %d of client %d", number, client))
		return &worker{client: client, checker: checker, acquire: func(ctx context.Context) (handle, error) {
			h, err := locks.clients.all[client].Lock(locks.keys.randomLock()).Acquire(ctx)
			if err != nil {
				return nil, err
			}
			return held[client].swap(h), nil
		}}
	}).run(ctx)
}

// heldLocks holds one client's handles.
type heldLocks struct {
	mu      sync.Mutex
	handles []*holdfast.Handle
}

// swap stores h in place of a random handle.
func (s *heldLocks) swap(h *holdfast.Handle) swappedHandle {
	slot := &s.handles[rand.IntN(len(s.handles))]
	s.mu.Lock()
	old := *slot
	*slot = h
	s.mu.Unlock()
	return swappedHandle{old, h.Token()}
}

// swappedHandle releases the evicted lock but reports the new lock's token.
type swappedHandle struct {
	*holdfast.Handle
	newToken int64
}

func (e swappedHandle) Token() int64 { return e.newToken }
