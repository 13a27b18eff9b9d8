package integration

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"testing"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/holdfasttest"
)

// exclusion detects conflicting uses of a name, or of one level of its re-entry.
type exclusion struct {
	mu               sync.Mutex
	readers, writers int
	token            int64 // of the last writer
}

// during runs fn as a reader or writer that has the given token.
func (e *exclusion) during(write bool, token int64, fn func() error) error {
	e.mu.Lock()
	var err error
	if e.writers > 0 || write && e.readers > 0 || token < e.token {
		err = fmt.Errorf("a use (write = %t) with token %d met %d writers, %d readers and token %d", write, token, e.writers, e.readers, e.token)
	}
	users := &e.readers
	if write {
		users, e.token = &e.writers, token
	}
	*users++
	e.mu.Unlock()
	defer func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		*users--
	}()
	runtime.Gosched()
	return errors.Join(err, fn())
}

// resource is what one lock name protects.
type resource struct {
	name        string
	uses, inner exclusion
}

// useRandomly takes the resource's lock in one of the ways that meet in a cache. A lock that is not granted is no error.
func (r *resource) useRandomly(ctx context.Context, c *holdfast.Client, rng *rand.Rand) error {
	l, write := c.ReentrantLock(r.name, holdfast.WithCached()), true
	body := func(context.Context) error { return nil }
	var innerWork time.Duration
	reenter := func(ctx context.Context) error {
		return c.ReentrantLock(r.name, holdfast.WithCached()).Do(ctx, func(_ context.Context, h *holdfast.Handle) error {
			return r.inner.during(true, h.Token(), func() error { time.Sleep(innerWork); return nil })
		})
	}
	var opts []holdfast.AcquireOption
	acquireCtx := ctx
	switch rng.IntN(40) {
	case 0:
		l = c.Lock(r.name)
	case 1:
		l, write = l.Shared(), false
	case 2:
		opts = append(opts, holdfast.WithWaitLimit(time.Duration(rng.IntN(2))*time.Millisecond))
	case 3, 4:
		var cancel context.CancelFunc
		acquireCtx, cancel = context.WithTimeout(ctx, time.Duration(rng.IntN(500))*time.Microsecond)
		defer cancel()
	case 5, 6, 7, 8:
		body = reenter
	case 9, 10:
		innerWork = time.Duration(rng.IntN(10)) * time.Millisecond // may outlast the sibling's round trips
		body = func(ctx context.Context) error {
			sibling := start(func() error { return reenter(ctx) })
			return errors.Join(reenter(ctx), <-sibling)
		}
	}
	h, err := l.Acquire(acquireCtx, opts...)
	switch {
	case err == nil:
		err = r.uses.during(write, h.Token(), func() error { return body(h.Context()) })
		return errors.Join(err, h.Check(), h.Release(ctx))
	case errors.Is(err, holdfast.ErrHeld), errors.Is(err, holdfast.ErrWaitLimit), errors.Is(err, holdfast.ErrSuspended),
		errors.Is(err, context.DeadlineExceeded) && acquireCtx != ctx:
		return nil
	}
	return err
}

// HF-32.9, HF-32.12, HF-32.14
func TestCachedUsesNeverOverlap(t *testing.T) {
	t.Parallel()
	const clients, callers, rounds, usesPerRound = 3, 4, 12, 12
	srv := holdfasttest.Start(t)
	// Each round has new names, because a contended one soon cools off. A client mostly uses its own.
	var resources [rounds][clients]resource
	for round := range rounds {
		for i := range clients {
			resources[round][i].name = fmt.Sprintf("stress/%d/%d", round, i)
		}
	}
	var wg sync.WaitGroup
	for i := range clients {
		c := newClient(t, holdfast.Endpoints(srv.URL()))
		for caller := range callers {
			wg.Go(func() {
				rng := rand.New(rand.NewPCG(uint64(i), uint64(caller)))
				for n := range rounds * usesPerRound {
					r := &resources[n/usesPerRound][i]
					if rng.IntN(30) == 0 {
						r = &resources[n/usesPerRound][rng.IntN(clients)]
					}
					if err := r.useRandomly(t.Context(), c, rng); err != nil {
						t.Errorf("client %d, caller %d, use %d of %s: %v", i, caller, n, r.name, err)
						return
					}
				}
			})
		}
	}
	wg.Wait()
	acquire(t, newClient(t, holdfast.Endpoints(srv.URL())).Lock("stress")) // no grant has leaked
}
