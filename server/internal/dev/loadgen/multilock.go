package loadgen

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// multiLockRun is the state shared by the Deadlock and Transactions scenarios, whose owners wait
// for one lock while holding another.
type multiLockRun struct {
	clients *clientSet
	keys    *keyspace
	window  *window
	rec     *recorder
	opCtx   context.Context

	acquired atomic.Int64 // number of successful acquires
}

// runMultiLock sets up and measures a multi-lock scenario. start launches the workers and returns a
// function that waits for them and adds their results to the report. If newChecker is not nil, its
// checker receives the events of all the run's locks.
func runMultiLock(
	ctx context.Context, c Config, newChecker func(*keyspace) eventChecker, start func(*multiLockRun) (wait func(*Report)),
) (*Report, error) {
	clients, err := openClients(ctx, c)
	if err != nil {
		return nil, err
	}
	defer clients.close()
	keys, checkers := newKeyspace(c, &violationLog{}), map[string]eventChecker{}
	if newChecker != nil {
		checkers[keys.root] = newChecker(keys)
	}
	watcher, err := startWatcher(ctx, clients.observer, checkers)
	if err != nil {
		return nil, err
	}
	defer watcher.stop()
	c.notifyReady(Ready{Event: "open", Sessions: c.Clients, OpenSeconds: round3(clients.openTime.Seconds())})
	w := &window{from: time.Now().Add(leadTime + c.WarmUp)}
	w.until = w.from.Add(c.Duration)
	opCtx, abort := context.WithTimeout(context.WithoutCancel(ctx), leadTime+c.WarmUp+c.Duration+drainTimeout)
	defer abort()
	s := &multiLockRun{clients: clients, keys: keys, window: w, rec: newRecorder(w, c.Clients), opCtx: opCtx}
	wait := start(s)
	r := newReport(c)
	cpu := (&runner{config: c, window: w, rec: s.rec}).sampleWindow(ctx, r)
	wait(r)
	r.Generator.measure(cpu)
	r.setTotals(s.rec.totals(), w)
	if newChecker != nil {
		watcher.verifyGrantCount(r, s.acquired.Load(), keys.violations)
	}
	s.keys.checkLeaks(r, clients.observer)
	r.setViolations(s.keys.violations)
	return r, nil
}

func (s *multiLockRun) active() bool { return time.Now().Before(s.window.end()) }

// perSecond converts a count to a rate. Call it after the window has ended.
func (s *multiLockRun) perSecond(n int64) float64 {
	return perSecond(n, s.window.end().Sub(s.window.from).Seconds())
}

// acquire acquires a lock and records the result. ErrDeadlockVictim is not counted as a failure.
func (s *multiLockRun) acquire(ctx context.Context, client int, name string, mode holdfast.Mode,
	opts ...holdfast.AcquireOption) (*holdfast.Handle, error) {
	start := time.Now()
	h, err := s.clients.all[client].Lock(name).Mode(mode).Acquire(ctx, opts...)
	switch {
	case err == nil:
		s.acquired.Add(1)
		s.rec.shardFor(client).recordSuccess(opAcquire, client, start, time.Now())
	case !errors.Is(err, holdfast.ErrDeadlockVictim):
		s.rec.shardFor(client).recordError(err)
	}
	return h, err
}

func (s *multiLockRun) release(client int, h *holdfast.Handle) error {
	start := time.Now()
	if err := h.Release(s.opCtx); err != nil {
		s.rec.shardFor(client).recordError(err)
		return err
	}
	s.rec.shardFor(client).recordSuccess(opRelease, client, start, time.Now())
	return nil
}
