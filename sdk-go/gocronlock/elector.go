package gocronlock

import (
	"context"
	"sync"
	"time"

	"github.com/go-co-op/gocron/v2"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// electionTimeout bounds IsLeader, so that the jobs that were due during an outage do not all start at its end.
const electionTimeout = 10 * time.Second

// Elector lets one scheduler run all jobs. It campaigns when a job is due, and then leads until it is
// closed or loses its lock. It is safe for concurrent use.
type Elector struct {
	lock    *holdfast.Lock
	name    string
	minHold time.Duration

	campaigning chan struct{} // binary semaphore, so that jobs that are due together share one term

	mu     sync.Mutex       // locked after campaigning; never held during an RPC
	handle *holdfast.Handle // of the latest term; nil before the first
	closed bool
}

var _ gocron.Elector = (*Elector)(nil)

// NewElector returns an Elector for the lock with the given name. It makes no RPC.
//
// The lock stays taken until minHold after the leader last started a job, so that a successor whose clock
// is behind does not repeat that run. Choose a value above the clock skew. It does not limit how often the
// leader runs jobs. The options apply to each acquire, as in [holdfast.WithMetadata]. Wait limits are ignored.
func NewElector(client *holdfast.Client, name string, minHold time.Duration, opts ...holdfast.AcquireOption) *Elector {
	return &Elector{lock: client.Lock(name, acquireOptions(minHold, opts)...), name: name, minHold: minHold,
		campaigning: make(chan struct{}, 1)}
}

// IsLeader returns nil if the server confirms, within 10s, that this scheduler leads. It returns
// [holdfast.ErrHeld] if another one leads, or the minimum hold of the last leader has not ended. Any other
// error, such as [holdfast.ErrSuspended] during a freeze, does not mean that there is a leader.
func (e *Elector) IsLeader(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, electionTimeout)
	defer cancel()
	h, err := e.term(ctx)
	if err == nil {
		err = h.Renew(ctx, holdfast.WithMinHold(e.minHold))
	}
	logSkip(ctx, e.name, err)
	return err
}

// term returns the handle of the current term, and tries to begin one if there is none.
func (e *Elector) term(ctx context.Context) (*holdfast.Handle, error) {
	select {
	case e.campaigning <- struct{}{}:
		defer func() { <-e.campaigning }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	e.mu.Lock()
	h, closed := e.handle, e.closed
	e.mu.Unlock()
	if closed {
		return nil, e.closedError()
	}
	if h != nil {
		if h.Check() == nil {
			return h, nil
		}
		h.Release(ctx) // ends its span and metrics
	}
	h, err := e.lock.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	e.mu.Lock()
	e.handle, closed = h, e.closed
	e.mu.Unlock()
	if closed {
		h.Release(ctx)
		return nil, e.closedError()
	}
	return h, nil
}

func (e *Elector) closedError() error {
	return &holdfast.Error{Reason: holdfast.ErrClosed, Message: e.name + ": the elector is closed"}
}

// Handle returns the lock of the latest term, which may have ended, or nil before the first. A job calls
// it once, when it starts, to get the fencing token and to learn of a loss. It must not release the handle.
func (e *Elector) Handle() *holdfast.Handle {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.handle
}

// Close resigns, and makes IsLeader return [holdfast.ErrClosed]. Call it after the scheduler has shut
// down and its jobs have ended, and before closing the client.
func (e *Elector) Close(ctx context.Context) error {
	e.mu.Lock()
	e.closed = true
	h := e.handle
	e.mu.Unlock()
	if h == nil {
		return nil
	}
	return h.Release(ctx)
}
