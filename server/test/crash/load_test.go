package crash

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

const (
	sessionTTL         = 30 * time.Second // long enough for sessions to survive every failover
	waitLimit          = 10 * time.Second
	contendedLocks     = 4 // locks that the contending workers compete for
	grantsPerHolder    = 50
	numLongHolders     = 2
	uncontendedWorkers = 4
	rawWorkers         = 6
	sdkClients         = 2
	sdkWorkers         = 3 // goroutines per SDK client
	maxHold            = 5 * time.Millisecond
	verifyOneIn        = 20 // one in this many grants is read back while held
	longHoldOneIn      = 50 // one in this many contended grants is held for 1s, to span failovers
)

// load is the client workload that runs while nodes are killed.
type load struct {
	oracle      *oracle
	endpoints   []*endpoint
	urls        []string
	longHolders []*longHolder
	retries     atomic.Int64

	stop    chan struct{}
	workers sync.WaitGroup
}

func newLoad(urls []string) *load {
	return &load{oracle: newOracle(), urls: urls, endpoints: newEndpoints(urls), stop: make(chan struct{})}
}

// start acquires the long-lived grants and starts the workers.
func (l *load) start(ctx context.Context) error {
	for i := range numLongHolders {
		holder := &longHolder{client: l.client(i)}
		if err := holder.acquireAll(ctx, l.oracle, i); err != nil {
			return err
		}
		l.longHolders = append(l.longHolders, holder)
	}
	for i := range uncontendedWorkers {
		l.workers.Go(func() { l.runRaw(ctx, fmt.Sprintf("own-%d", i), i, l.uncontendedStep) })
	}
	for i := range rawWorkers {
		l.workers.Go(func() { l.runRaw(ctx, fmt.Sprintf("raw-%d", i), i, l.contendedStep) })
	}
	for i := range sdkClients {
		client, err := holdfast.New(holdfast.Endpoints(l.urls...), holdfast.WithTTL(sessionTTL))
		if err != nil {
			return err
		}
		var wg sync.WaitGroup
		for j := range sdkWorkers {
			wg.Go(func() { l.runSDK(ctx, client, fmt.Sprintf("sdk-%d-%d", i, j)) })
		}
		l.workers.Go(func() {
			wg.Wait()
			if err := client.Close(ctx, holdfast.ReleaseLocks()); err != nil {
				l.oracle.violationf("sdk-%d: close: %v", i, err)
			}
		})
	}
	return nil
}

// stopAndWait stops the workers after their current step.
func (l *load) stopAndWait() {
	close(l.stop)
	l.workers.Wait()
}

func (l *load) client(i int) *rawClient { return &rawClient{endpoints: l.endpoints, current: i} }

func (l *load) stopped() bool {
	select {
	case <-l.stop:
		return true
	default:
		return false
	}
}

// sleep waits for d or until the load is stopped.
func (l *load) sleep(d time.Duration) {
	select {
	case <-l.stop:
	case <-time.After(d):
	}
}

// runRaw repeats step with a rawClient until the load is stopped. The client retries transient
// errors, so any error from step is a violation.
func (l *load) runRaw(ctx context.Context, worker string, i int, step func(context.Context, *rawClient, string) error) {
	c := l.client(i)
	err := c.open(ctx, worker)
	for err == nil && !l.stopped() {
		err = step(ctx, c, worker)
	}
	if err == nil {
		err = c.close(ctx)
	}
	l.retries.Add(int64(c.retries))
	if err != nil && ctx.Err() == nil {
		l.oracle.violationf("%s (session %d): %v", worker, c.session, err)
	}
}

// uncontendedStep acquires and releases a lock that only this worker uses.
func (l *load) uncontendedStep(ctx context.Context, c *rawClient, worker string) error {
	names := []string{fmt.Sprintf("own/%s/%d", worker, rand.IntN(10))}
	floor := l.oracle.floor()
	res, err := c.acquire(ctx, names, v1.Mode_MODE_EXCLUSIVE, 0)
	if err != nil {
		return fmt.Errorf("acquire: %w", err)
	}
	if res.GetOutcome() != v1.Outcome_OUTCOME_GRANTED {
		return fmt.Errorf("uncontended acquire of %s: outcome %v, want GRANTED", names, res.GetOutcome())
	}
	return l.hold(ctx, c, worker, names, false, floor, res, rand.N(maxHold))
}

// contendedStep acquires and releases one or two contended locks in shared or exclusive mode.
func (l *load) contendedStep(ctx context.Context, c *rawClient, worker string) error {
	names, shared := pickContended()
	mode := v1.Mode_MODE_EXCLUSIVE
	if shared {
		mode = v1.Mode_MODE_SHARED
	}
	floor := l.oracle.floor()
	res, err := c.acquire(ctx, names, mode, waitLimit)
	if err != nil {
		return fmt.Errorf("acquire %v: %w", names, err)
	}
	switch res.GetOutcome() {
	case v1.Outcome_OUTCOME_WAIT_LIMIT_REACHED:
		return nil
	case v1.Outcome_OUTCOME_GRANTED:
		return l.hold(ctx, c, worker, names, shared, floor, res, holdDuration())
	default:
		return fmt.Errorf("acquire %v: outcome %v", names, res.GetOutcome())
	}
}

func pickContended() (names []string, shared bool) {
	first := rand.IntN(contendedLocks)
	names = []string{fmt.Sprintf("hot/%d", first)}
	if rand.IntN(4) == 0 {
		names = append(names, fmt.Sprintf("hot/%d", (first+1)%contendedLocks))
	}
	return names, rand.IntN(3) == 0
}

func holdDuration() time.Duration {
	if rand.IntN(longHoldOneIn) == 0 {
		return time.Second
	}
	return rand.N(maxHold)
}

// hold reports a grant to the oracle, holds it for d and releases it. It fails if the grant was
// lost.
func (l *load) hold(ctx context.Context, c *rawClient, worker string, names []string, shared bool, floor int64,
	res *v1.AcquireResponse, d time.Duration,
) error {
	g := res.GetGrant()
	if g.GetDepth() != 1 || res.GetEnded() != v1.EndReason_END_REASON_UNSPECIFIED {
		return fmt.Errorf("granted %v with depth %d, ended %v: the request was executed twice, or the grant was lost",
			names, g.GetDepth(), res.GetEnded())
	}
	l.oracle.entered(worker, names, shared, g.GetToken(), floor)
	l.sleep(d)
	if rand.IntN(verifyOneIn) == 0 || d >= time.Second {
		lock, err := c.get(ctx, names[0])
		if err == nil {
			err = checkHeld(lock, g.GetId(), g.GetToken())
		}
		if err != nil {
			return fmt.Errorf("read back held lock: %w", err)
		}
	}
	l.oracle.leave(worker, names)
	released, err := c.release(ctx, g.GetId())
	if err != nil {
		return fmt.Errorf("release %v (grant %d): %w", names, g.GetId(), err)
	}
	if released.GetDepth() != 0 {
		return fmt.Errorf("release %v: depth %d, want 0", names, released.GetDepth())
	}
	return nil
}

// runSDK runs the contended workload through the Go SDK.
func (l *load) runSDK(ctx context.Context, client *holdfast.Client, worker string) {
	for !l.stopped() {
		if err := l.sdkStep(ctx, client, worker); err != nil && ctx.Err() == nil {
			l.oracle.violationf("%s: %v", worker, err)
			return
		}
	}
}

func (l *load) sdkStep(ctx context.Context, client *holdfast.Client, worker string) error {
	names, shared := pickContended()
	locks := make([]holdfast.Lockable, len(names))
	for i, n := range names {
		locks[i] = client.Lock(n)
		if shared {
			locks[i] = client.Lock(n).Shared()
		}
	}
	floor := l.oracle.floor()
	h, err := client.All(locks...).Acquire(ctx, holdfast.WithWaitLimit(waitLimit))
	if errors.Is(err, holdfast.ErrWaitLimit) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("acquire %v: %w", names, err)
	}
	l.oracle.entered(worker, names, shared, h.Token(), floor)
	l.sleep(holdDuration())
	if err := h.Check(); err != nil {
		return fmt.Errorf("held %v: %w", names, err)
	}
	l.oracle.leave(worker, names)
	if err := h.Release(ctx); err != nil {
		return fmt.Errorf("release %v: %w", names, err)
	}
	return nil
}

// longHolder holds a set of grants for the whole test, to check their durability.
type longHolder struct {
	client *rawClient
	grants map[string]*v1.Grant
	prefix string
}

func (holder *longHolder) acquireAll(ctx context.Context, o *oracle, i int) error {
	holder.prefix = fmt.Sprintf("kept/%d", i)
	holder.grants = make(map[string]*v1.Grant)
	if err := holder.client.open(ctx, holder.prefix); err != nil {
		return err
	}
	for n := range grantsPerHolder {
		name := fmt.Sprintf("%s/%d", holder.prefix, n)
		floor := o.floor()
		res, err := holder.client.acquire(ctx, []string{name}, v1.Mode_MODE_EXCLUSIVE, 0)
		if err != nil || res.GetOutcome() != v1.Outcome_OUTCOME_GRANTED {
			return fmt.Errorf("acquire %s: %v %w", name, res.GetOutcome(), err)
		}
		o.entered(holder.prefix, []string{name}, false, res.GetGrant().GetToken(), floor)
		holder.grants[name] = res.GetGrant()
	}
	return nil
}

// verify renews the session and checks that every grant is still held.
func (holder *longHolder) verify(ctx context.Context) error {
	if err := holder.client.renew(ctx); err != nil {
		return fmt.Errorf("%s: renew: %w", holder.prefix, err)
	}
	locks, err := holder.client.list(ctx, holder.prefix)
	if err != nil {
		return fmt.Errorf("%s: list: %w", holder.prefix, err)
	}
	for name, g := range holder.grants {
		if err := checkHeld(locks[name], g.GetId(), g.GetToken()); err != nil {
			return fmt.Errorf("an acknowledged grant of %s was lost: %w", name, err)
		}
	}
	return nil
}

// release releases all grants and closes the session.
func (holder *longHolder) release(ctx context.Context) error {
	for name, g := range holder.grants {
		if _, err := holder.client.release(ctx, g.GetId()); err != nil {
			return fmt.Errorf("release %s: %w", name, err)
		}
	}
	return holder.client.close(ctx)
}
