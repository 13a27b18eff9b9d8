package loadgen

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// HoldReport holds the results of the Hold scenario.
type HoldReport struct {
	FillSeconds float64 `json:"fill_seconds"`
	PerSecond   float64 `json:"acquires_per_second"` // during the fill phase
	HeldSeconds float64 `json:"held_seconds"`        // measured from the end of the fill phase
	AtEnd       string  `json:"at_end"`
	EndSeconds  float64 `json:"end_seconds"` // time taken to release all locks
	Lost        int64   `json:"lost"`
}

// runHold acquires many locks, holds them for c.Duration, and then releases or abandons them.
func runHold(ctx context.Context, c Config) (*Report, error) {
	clients, err := openClients(ctx, c)
	if err != nil {
		return nil, err
	}
	keys := newKeyspace(c, &violationLog{})
	locks := newLockSet(c, clients, keys)
	startCPU := cpuTime()
	elapsed, err := locks.fill(ctx)
	if err != nil && ctx.Err() == nil {
		clients.close()
		return nil, err
	}
	h := &HoldReport{FillSeconds: round3(elapsed.Seconds()), AtEnd: c.AtEnd,
		PerSecond: perSecond(locks.count.Load(), elapsed.Seconds())}
	filled := time.Now()
	holdTime := cmp.Or(c.Duration, 365*24*time.Hour)
	completed := sleepUntil(ctx, filled.Add(holdTime))
	h.HeldSeconds = round3(time.Since(filled).Seconds())
	h.Lost = locks.lost()

	r := newReport(c)
	r.Depth, r.Hold = c.Depth, h
	if c.AtEnd == EndRelease {
		releaseStart := time.Now()
		locks.release()
		h.EndSeconds = round3(time.Since(releaseStart).Seconds())
	}
	locks.window.truncate(time.Now())
	r.Generator.measure(cpuTime() - startCPU)
	r.setTotals(locks.rec.totals(), locks.window)
	r.PerSecond, r.Interrupted = h.PerSecond, !completed && c.Duration > 0
	r.Checks.Lost = h.Lost
	if c.AtEnd == EndRelease {
		keys.checkLeaks(r, clients.observer)
		clients.close()
	}
	r.setViolations(keys.violations)
	return r, nil
}

// lockSet is the large set of locks that the Hold scenario holds.
type lockSet struct {
	config  Config
	clients *clientSet
	keys    *keyspace
	window  *window
	rec     *recorder
	handles [][]*holdfast.Handle // by client
	count   atomic.Int64
}

func newLockSet(c Config, clients *clientSet, keys *keyspace) *lockSet {
	w := &window{from: time.Now()}
	w.until = w.from.Add(24 * time.Hour)
	return &lockSet{config: c, clients: clients, keys: keys, window: w,
		rec: newRecorder(w, c.Clients), handles: make([][]*holdfast.Handle, c.Clients)}
}

// locksFor returns the number of locks assigned to a client.
func (locks *lockSet) locksFor(client int) int {
	return (locks.config.Locks + locks.config.Clients - 1 - client) / locks.config.Clients
}

// fill acquires all locks and then calls Config.Ready.
func (locks *lockSet) fill(ctx context.Context) (elapsed time.Duration, err error) {
	err = forEach(ctx, locks.config.Clients, fillConcurrency, func(ctx context.Context, client int) error {
		handles := make([]*holdfast.Handle, locks.locksFor(client))
		locks.handles[client] = handles
		return forEach(ctx, len(handles), locks.config.Outstanding, func(_ context.Context, i int) error {
			checker := locks.keys.newChecker(locks.keys.workerLock(client, i))
			start := time.Now()
			h, err := locks.clients.all[client].Lock(checker.name).Acquire(ctx)
			if err != nil {
				if ctx.Err() == nil { // cancellation is not a failure
					locks.rec.shardFor(client).recordError(err)
				}
				return err
			}
			locks.rec.shardFor(client).recordSuccess(opAcquire, client, start, time.Now())
			checker.granted(h)
			handles[i] = h
			locks.count.Add(1)
			return nil
		})
	})
	elapsed = time.Since(locks.window.from)
	if err == nil {
		locks.config.notifyReady(Ready{Event: "held", Sessions: locks.config.Clients,
			OpenSeconds: round3(locks.clients.openTime.Seconds()),
			Locks:       int(locks.count.Load()), FillSeconds: round3(elapsed.Seconds())})
	}
	return elapsed, err
}

// lost counts the locks that were acquired and later lost.
func (locks *lockSet) lost() (n int64) {
	for _, handles := range locks.handles {
		for _, h := range handles {
			if h != nil && h.Check() != nil {
				n++
			}
		}
	}
	return n
}

// release releases all locks. Failures are recorded, and those locks end with their sessions.
func (locks *lockSet) release() {
	_ = forEach(context.Background(), locks.config.Clients, fillConcurrency, func(ctx context.Context, client int) error {
		handles := locks.handles[client]
		return forEach(ctx, len(handles), locks.config.Outstanding, func(_ context.Context, i int) error {
			if handles[i] == nil {
				return nil
			}
			start := time.Now()
			if err := handles[i].Release(ctx); err != nil {
				locks.rec.shardFor(client).recordError(err)
				return nil
			}
			locks.rec.shardFor(client).recordSuccess(opRelease, client, start, time.Now())
			return nil
		})
	})
}
