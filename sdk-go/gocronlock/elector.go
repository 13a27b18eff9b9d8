package gocronlock

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/go-co-op/gocron/v2"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// electionTimeout bounds IsLeader, so that the jobs that were due during an outage do not all start at its end.
const electionTimeout = 10 * time.Second

// Elector lets one scheduler run all jobs. It campaigns when a job is due, and then leads until it
// resigns or loses its lock. It is safe for concurrent use.
type Elector struct {
	lock    *holdfast.Lock
	name    string
	minHold time.Duration

	campaigning chan struct{} // binary semaphore, so that jobs that are due together share one term

	mu      sync.Mutex       // locked after campaigning; never held during an RPC
	handle  *holdfast.Handle // of the latest term; nil before the first
	lastJob time.Time        // when the term began or last admitted a job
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
//
// If the server refuses the leader another minimum hold, because of its role or a policy's max_hold, the
// leader starts no more jobs in that term. Once its last minimum hold has ended, it resigns and campaigns again.
func (e *Elector) IsLeader(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, electionTimeout)
	defer cancel()
	err := e.confirm(ctx)
	if err == nil {
		e.mu.Lock()
		e.lastJob = time.Now()
		e.mu.Unlock()
	}
	logSkip(ctx, e.name, err)
	return err
}

// confirm begins or continues a term, whose minimum hold then counts from now.
func (e *Elector) confirm(ctx context.Context) error {
	var refused refusal
	for {
		h, isNew, err := e.term(ctx, refused)
		if err != nil || isNew {
			return err
		}
		err = h.Renew(ctx, holdfast.WithMinHold(e.minHold))
		// A job that was due at the same time may have ended the term.
		retry := errors.Is(err, holdfast.ErrPermissionDenied) || errors.Is(err, holdfast.ErrInvalidArgument) || err != nil && h.Check() != nil
		if !retry || refused.handle != nil {
			return err
		}
		refused = refusal{h, err}
	}
}

// refusal is a term whose minimum hold could not be extended, and the reason.
type refusal struct {
	handle *holdfast.Handle
	err    error
}

// term returns the handle of the current term. It tries to begin one if there is none, or if the current one
// is the refused one and its minimum hold has ended.
func (e *Elector) term(ctx context.Context, refused refusal) (h *holdfast.Handle, isNew bool, err error) {
	select {
	case e.campaigning <- struct{}{}:
		defer func() { <-e.campaigning }()
	case <-ctx.Done():
		return nil, false, ctx.Err()
	}
	e.mu.Lock()
	h, idle := e.handle, time.Since(e.lastJob)
	e.mu.Unlock()
	switch {
	case h == nil:
	case h.Check() != nil:
		h.Release(ctx) // ends its span and metrics
	case h != refused.handle:
		return h, false, nil
	case idle < e.minHold: // nobody could take over yet, so let the running jobs finish
		return nil, false, fmt.Errorf("the term is ending, because its minimum hold cannot be extended: %w", refused.err)
	default:
		if err := h.Release(ctx); err != nil {
			return nil, false, err
		}
	}
	if h, err = e.lock.Acquire(ctx); err != nil {
		return nil, false, err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.handle, e.lastJob = h, time.Now()
	return h, true, h.Check()
}

// Handle returns the lock of the latest term, which may have ended, or nil before the first. A job calls
// it once, when it starts, to get the fencing token and to learn of a loss. It must not release the handle.
func (e *Elector) Handle() *holdfast.Handle {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.handle
}

// Resign ends the current term, if there is one. Call it after the scheduler's Shutdown or StopJobs has
// succeeded: gocron does not tell the Elector, so a stopped scheduler would otherwise keep the lead, and no
// job would run. A scheduler that is started again campaigns when its next job is due.
func (e *Elector) Resign(ctx context.Context) error {
	if h := e.Handle(); h != nil {
		return h.Release(ctx)
	}
	return nil
}
