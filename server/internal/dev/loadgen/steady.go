package loadgen

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// keyspace generates lock names under a random root. No other process uses these names, so the
// checkers see every grant.
type keyspace struct {
	root        string
	depth       int
	violations  *violationLog
	leakTimeout time.Duration // how long checkLeaks waits for pending releases
}

func newKeyspace(c Config, violations *violationLog) *keyspace {
	return &keyspace{root: c.Prefix + "-" + strings.ToLower(rand.Text()[:8]), depth: c.Depth, violations: violations,
		leakTimeout: catchUpTimeout}
}

func (k *keyspace) newChecker(name string) *lockChecker {
	return &lockChecker{name: name, violations: k.violations}
}

// workerLock returns a worker's private lock name at the configured depth. At depth 3 and above,
// each client's names have their own parent.
func (k *keyspace) workerLock(client, number int) string {
	switch k.depth {
	case 1:
		return fmt.Sprintf("%s-%d-%d", k.root, client, number)
	case 2:
		return fmt.Sprintf("%s/%d-%d", k.root, client, number)
	}
	return fmt.Sprintf("%s/%d%s/%d", k.root, client, strings.Repeat("/in", k.depth-3), number)
}

// hotLock returns the name of the i-th contended lock.
func (k *keyspace) hotLock(i int) string { return fmt.Sprintf("%s/hot-%d", k.root, i) }

// sdkAcquire adapts lock.Acquire to the signature of worker.acquire.
func sdkAcquire(lock *holdfast.Lock) func(context.Context) (handle, error) {
	return func(ctx context.Context) (handle, error) {
		h, err := lock.Acquire(ctx)
		if err != nil {
			return nil, err
		}
		return h, nil
	}
}

// newRunner returns a runner for SDK clients. Thousands of workers would contend on the Done
// channel of a shared context, so operations use context.Background and are aborted by closing the
// clients.
func (clients *clientSet) newRunner(ctx context.Context, c Config, violations *violationLog,
	newWorker func(client, number int) *worker,
) *runner {
	rn := newRunner(ctx, c, violations, newWorker)
	rn.opCtx, rn.abort = context.Background(), clients.abort
	return rn
}

// runSteady runs the scenarios in which each worker acquires and releases one lock through the SDK.
func runSteady(ctx context.Context, c Config) (*Report, error) {
	clients, err := openClients(ctx, c)
	if err != nil {
		return nil, err
	}
	defer clients.close()
	keys := newKeyspace(c, &violationLog{})
	if c.Scenario == Hot || c.Scenario == ManyHot {
		return runHot(ctx, c, clients, keys)
	}
	return runUncontended(ctx, c, clients, keys), nil
}

// runUncontended runs a workload in which each worker has its own lock.
func runUncontended(ctx context.Context, c Config, clients *clientSet, keys *keyspace) *Report {
	clients.notifyOpen(c)
	rn := clients.newRunner(ctx, c, keys.violations, func(client, number int) *worker {
		checker := keys.newChecker(keys.workerLock(client, number))
		return &worker{client: client, checker: checker, acquire: sdkAcquire(clients.all[client].Lock(checker.name))}
	})
	if c.Scenario == Failover {
		rn.rec.timeline = newTimeline(rn.window.from, c.Duration, c.Clients)
	}
	r := rn.run(ctx)
	r.Depth = c.Depth
	keys.checkLeaks(r, clients.observer)
	r.setViolations(keys.violations)
	if c.Scenario == Sessions {
		r.Sessions = clients.report(ctx, false)
	}
	return r
}

// runHot runs a workload in which the workers contend for c.Locks locks.
func runHot(ctx context.Context, c Config, clients *clientSet, keys *keyspace) (*Report, error) {
	shared := make([]*lockChecker, c.Locks)
	for i := range shared {
		shared[i] = keys.newChecker(keys.hotLock(i))
	}
	watched := shared[:min(c.Watch, c.Locks)]
	checkers := map[string]*fifoChecker{}
	for _, checker := range watched {
		checkers[checker.name] = &fifoChecker{name: checker.name, violations: keys.violations, complete: true}
	}
	w, err := startWatcher(ctx, clients.observer, checkers)
	if err != nil {
		return nil, err
	}
	defer w.stop()
	clients.notifyOpen(c)
	rn := clients.newRunner(ctx, c, keys.violations, func(client, number int) *worker {
		checker := shared[(client*c.Outstanding+number)%c.Locks]
		return &worker{client: client, checker: checker, acquire: sdkAcquire(clients.all[client].Lock(checker.name))}
	})
	r := rn.run(ctx)
	r.Hot = &HotReport{Handoffs: rn.rec.totals().completed[opAcquire]}
	r.Hot.PerSecond = perSecond(r.Hot.Handoffs, r.Seconds)
	var acquired int64
	for _, checker := range watched {
		acquired += checker.grants
	}
	r.Checks.FIFONames, r.Checks.FIFOGrants = len(watched), w.verifyGrantCount(r, acquired, keys.violations)
	keys.checkLeaks(r, clients.observer)
	r.setViolations(keys.violations)
	return r, nil
}

// checkLeaks verifies that no holders or waiters remain after the run. Leftovers are a violation
// only if the run had no errors, because a failed release leaves its lock until the session ends.
// If the locks cannot be listed, the error is recorded in r.
func (k *keyspace) checkLeaks(r *Report, observer *holdfast.Client) {
	if k.depth == 1 {
		return // single-segment names have no common parent to list
	}
	for deadline := time.Now().Add(k.leakTimeout); ; time.Sleep(20 * time.Millisecond) {
		left, err := k.countHeld(observer)
		if err != nil {
			r.recordError(fmt.Errorf("check for leaked locks: %w", err))
			return
		}
		r.Checks.LeftHeld = left
		if left == 0 || time.Now().After(deadline) {
			break
		}
	}
	if r.Checks.LeftHeld > 0 && r.errorFree() {
		k.violations.add("%d locks under %s still have holders or waiters after the run", r.Checks.LeftHeld, k.root)
	}
}

// countHeld counts the run's locks that have holders or waiters.
func (k *keyspace) countHeld(observer *holdfast.Client) (held int64, err error) {
	for lock, err := range observer.ListLocks(context.Background(), k.root, holdfast.PageSize(1000)) {
		if err != nil {
			return 0, err
		}
		held += min(1, int64(lock.HoldersTotal+lock.WaitersTotal))
	}
	return held, nil
}

// notifyOpen announces that the setup is complete, so an interrupt from now on yields a partial report.
func (clients *clientSet) notifyOpen(c Config) {
	c.notifyReady(Ready{Event: "open", Sessions: c.Clients, OpenSeconds: round3(clients.openTime.Seconds())})
}

func (c Config) notifyReady(r Ready) {
	if c.Ready != nil {
		c.Ready(r)
	}
}

func perSecond(n int64, seconds float64) float64 {
	if seconds <= 0 {
		return 0
	}
	return round1(float64(n) / seconds)
}
