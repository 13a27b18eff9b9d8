// Package load generates the same lock workloads for every system.
package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Acquire blocks until it holds the named lock.
type Acquire func(ctx context.Context, name string) (Release, error)

// Release releases a lock.
type Release func(context.Context) error

// Loop is a closed loop, in which each caller repeatedly acquires and releases a lock.
type Loop struct {
	Callers []Acquire
	Name    func(caller int) string
	WarmUp  time.Duration // counted from when every caller has used a lock once
	// Window is called after the warm-up. The measurement lasts until it returns.
	Window func() error
}

// Result is the outcome of a Loop.
type Result struct {
	Operations int // acquires and releases that completed in the window
	Elapsed    time.Duration
	// Acquire and Release include the operations that were in flight when the window ended. A caller
	// that starved throughout would otherwise go unnoticed.
	Acquire, Release Latencies
	Failed           int // callers that stopped because of an error
	FirstError       error
}

// Latencies is sorted in ascending order.
type Latencies []time.Duration

// Millis returns the nearest-rank quantile in milliseconds, for 0 < q <= 1.
func (l Latencies) Millis(q float64) float64 {
	return float64(l[int(math.Ceil(q*float64(len(l))))-1]) / float64(time.Millisecond)
}

// Phases of a Loop.
const (
	warming int32 = iota
	measuring
	draining
)

// Run runs the loop. It returns an error if no operation completes in the window.
func (l Loop) Run(ctx context.Context) (Result, error) {
	// First use may open a connection or a session, or create the lock's parent node.
	if err := Each(len(l.Callers), func(i int) error { return l.Callers[i].Once(ctx, l.Name(i)) }); err != nil {
		return Result{}, err
	}
	var phase atomic.Int32
	var wg sync.WaitGroup
	parts := make([]Result, len(l.Callers))
	for i, acquire := range l.Callers {
		wg.Go(func() { parts[i] = repeat(ctx, acquire, l.Name(i), &phase) })
	}
	err := Sleep(ctx, l.WarmUp)
	start := time.Now()
	phase.Store(measuring)
	if err == nil {
		err = l.Window()
	}
	phase.Store(draining)
	total := Result{Elapsed: time.Since(start)}
	wg.Wait()
	for _, part := range parts {
		total.Operations += part.Operations
		total.Acquire = append(total.Acquire, part.Acquire...)
		total.Release = append(total.Release, part.Release...)
		if part.FirstError != nil {
			total.Failed++
			total.FirstError = cmp.Or(total.FirstError, part.FirstError)
		}
	}
	slices.Sort(total.Acquire)
	slices.Sort(total.Release)
	if err == nil && min(total.Operations, len(total.Acquire), len(total.Release)) == 0 {
		err = errors.Join(errors.New("no operation completed in the window"), total.FirstError)
	}
	return total, cmp.Or(err, ctx.Err())
}

// repeat runs one caller. It stops at an error, because the state of its lock is then unknown.
func repeat(ctx context.Context, acquire Acquire, name string, phase *atomic.Int32) (r Result) {
	// Callers that shared a context would contend for its mutex and its channel.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	start := time.Now()
	record := func(latencies *Latencies) {
		now, current := time.Now(), phase.Load()
		if current == measuring {
			r.Operations++
		}
		if current != warming {
			*latencies = append(*latencies, now.Sub(start))
		}
		start = now
	}
	for phase.Load() != draining {
		var release Release
		release, r.FirstError = acquire(ctx, name)
		if r.FirstError != nil {
			break
		}
		record(&r.Acquire)
		r.FirstError = release(ctx)
		if r.FirstError != nil {
			break
		}
		record(&r.Release)
	}
	return r
}

// Once acquires and releases a lock.
func (a Acquire) Once(ctx context.Context, name string) error {
	release, err := a(ctx, name)
	if err != nil {
		return err
	}
	return release(ctx)
}

// probeInterval is the resolution of FirstGrant.
const probeInterval = 10 * time.Millisecond

// FirstGrant returns the time until a lock is granted. It keeps requesting new locks without waiting
// for earlier requests, so the result does not depend on how long a lost request takes to time out.
func FirstGrant(ctx context.Context, acquire Acquire, prefix string) (time.Duration, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	start, granted := time.Now(), make(chan time.Duration)
	for i := 0; ; i++ {
		go func() {
			if _, err := acquire(ctx, fmt.Sprint(prefix, i)); err == nil {
				select {
				case granted <- time.Since(start):
				case <-ctx.Done():
				}
			}
		}()
		select {
		case elapsed := <-granted:
			return elapsed, nil
		case <-ctx.Done():
			return 0, fmt.Errorf("no lock was granted: %w", ctx.Err())
		case <-time.After(probeInterval):
		}
	}
}

// Each calls do concurrently for 0 to n-1, waits for all calls and returns one of their errors.
func Each(n int, do func(i int) error) error {
	errs := make([]error, n)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() { errs[i] = do(i) })
	}
	wg.Wait()
	return cmp.Or(errs...)
}

// Sleep waits for d, or returns an error if ctx is done first.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
