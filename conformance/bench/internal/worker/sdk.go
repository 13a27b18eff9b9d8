package worker

import (
	"context"
	"errors"
	"iter"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/catalog"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

type sdkClient struct {
	*holdfast.Client
	options []holdfast.AcquireOption // of plain locks
}

func newSDKClient(_ context.Context, endpoints []string) (client, error) {
	c, err := holdfast.New(holdfast.Endpoints(endpoints...))
	return sdkClient{Client: c}, err
}

func newCachedClient(_ context.Context, endpoints []string) (client, error) {
	c, err := holdfast.New(holdfast.Endpoints(endpoints...))
	return sdkClient{c, []holdfast.AcquireOption{holdfast.WithCached()}}, err
}

func (c sdkClient) lock(r request, name string) holdfast.Lockable {
	switch r.operation {
	case catalog.Reentry:
		return c.ReentrantLock(name)
	case catalog.Shared, catalog.Read:
		return c.Lock(name, c.options...).Shared()
	case catalog.Semaphore:
		return c.Semaphore(name, permits)
	case catalog.Multi:
		locks := make([]holdfast.Lockable, r.size)
		for i := range locks {
			locks[i] = c.Lock(r.child(i))
		}
		return c.All(locks...)
	}
	return c.Lock(name, c.options...)
}

func (c sdkClient) acquire(ctx context.Context, r request, name string) (context.Context, load.Release, error) {
	if r.operation == catalog.Election {
		election := c.Election(name)
		_, err := election.Campaign(ctx, "candidate")
		return ctx, election.Resign, err
	}
	h, err := c.lock(r, name).Acquire(ctx)
	if err != nil {
		return nil, nil, err
	}
	if r.operation == catalog.Reentry {
		ctx = h.Context()
	}
	// Release alone would not report a lost lock.
	return ctx, func(ctx context.Context) error { return errors.Join(h.Check(), h.Release(ctx)) }, nil
}

func (c sdkClient) watch(ctx context.Context, name string) (func() error, error) {
	next, stop := iter.Pull2(c.WatchLocks(ctx, name))
	context.AfterFunc(ctx, stop) // The sample cancels ctx only after its last call of next.
	await := func(kind holdfast.LockEventKind) error {
		for {
			event, err, ok := next()
			if !ok {
				return errWatchEnded
			}
			if err != nil || event.Kind == kind {
				return err
			}
		}
	}
	return func() error { return await(holdfast.EventGranted) }, await(holdfast.EventProgress)
}

var errWatchEnded = errors.New("the watch ended")

func (c sdkClient) count(ctx context.Context, prefix string) (n int, _ error) {
	for lock, err := range c.ListLocks(ctx, prefix) {
		if err != nil {
			return 0, err
		}
		if lock.Name != prefix {
			n++
		}
	}
	return n, nil
}

func (c sdkClient) close(ctx context.Context) error { return c.Close(ctx, holdfast.ReleaseLocks()) }
