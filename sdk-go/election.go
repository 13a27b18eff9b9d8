package holdfast

import (
	"context"
	"errors"
	"iter"
	"slices"
	"sync"
)

// Election elects one leader among the candidates that campaign under a name. The leader is the
// exclusive holder of the lock with that name, and its value is stored as the grant's metadata. An
// Election is safe for concurrent use.
type Election struct {
	c    *Client
	name string
	opts []AcquireOption

	mu     sync.Mutex
	handle *Handle // from the last successful Campaign; nil after Resign
	// candidacy is shared by the campaigns since the last Resign, which cancels it. It is nil until the first.
	candidacy context.Context
	withdraw  context.CancelFunc
}

// Leader describes the leader of an election.
type Leader struct {
	Value     string // the value passed to Campaign
	Token     int64  // fencing token; increases with each new leader
	SessionID uint64
}

// Election returns the election with the given name. The options apply to each Campaign.
func (c *Client) Election(name string, opts ...AcquireOption) *Election {
	return &Election{c: c, name: name, opts: opts}
}

// Campaign blocks until this candidate is elected or ctx is done, and publishes value. Run the
// leader's work under the handle's context, which is cancelled when leadership is lost.
//
// Each call is a separate candidate, so calling Campaign while leading blocks until that handle is released.
// [Election.Resign] makes it return [ErrCancelled]. A campaign ignores the handles that enclose ctx; see [InBackground].
func (e *Election) Campaign(ctx context.Context, value string) (*Handle, error) {
	opts := append(append([]AcquireOption(nil), e.opts...), WithMetadata(value), InBackground())
	e.mu.Lock()
	if e.candidacy == nil {
		e.candidacy, e.withdraw = context.WithCancel(context.Background())
	}
	candidacy := e.candidacy
	e.mu.Unlock()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stop := context.AfterFunc(candidacy, func() { cancel(errResigned) })
	defer stop()

	h, err := e.c.Lock(e.name).Acquire(ctx, opts...)
	if err != nil {
		return nil, err
	}
	e.mu.Lock()
	resigned := candidacy.Err() != nil
	if !resigned {
		e.handle = h
	}
	e.mu.Unlock()
	if resigned {
		h.discard()
		return nil, interruptedError(context.Canceled, errResigned, e.name, nil)
	}
	return h, nil
}

var errResigned = errors.New("the candidate resigned")

// Resign withdraws the pending campaigns of this Election, and releases the leadership won through it (HF-11.38).
// It does nothing if there is neither.
func (e *Election) Resign(ctx context.Context) error {
	e.mu.Lock()
	if e.candidacy != nil {
		e.withdraw()
	}
	h := e.handle
	e.handle, e.candidacy = nil, nil
	e.mu.Unlock()
	if h == nil {
		return nil
	}
	return h.Release(ctx)
}

// Leader returns the current leader. ok is false if there is none.
func (e *Election) Leader(ctx context.Context, opts ...ReadOption) (leader Leader, ok bool, err error) {
	info, err := e.c.GetLock(ctx, e.name, opts...)
	if err != nil {
		return Leader{}, false, err
	}
	holders := slices.DeleteFunc(info.Holders, func(h HolderInfo) bool { return h.Mode != Exclusive || h.Implied })
	if len(holders) == 0 {
		return Leader{}, false, nil
	}
	// The leader is the outermost holder. Any others are nested in its grant.
	h := slices.MinFunc(holders, func(a, b HolderInfo) int { return len(a.ParentGrantIDs) - len(b.ParentGrantIDs) })
	return Leader{Value: h.Metadata, Token: h.Grant.Token, SessionID: h.SessionID}, true, nil
}

// Observe yields the current leader, if any, and then each new one. It may skip leaders whose term
// was very short. The sequence ends with an error when ctx is done or the client is closed.
func (e *Election) Observe(ctx context.Context) iter.Seq2[Leader, error] {
	return func(yield func(Leader, error) bool) {
		var last int64
		for event, err := range e.c.WatchLocks(ctx, e.name) {
			if err != nil && reasonOf(err) != ErrCompacted {
				yield(Leader{}, err)
				return
			}
			if !e.mayChangeLeader(event, last) {
				continue
			}
			leader, ok, err := e.Leader(ctx)
			if (reasonOf(err).unavailable() || errors.Is(err, ErrRateLimited)) && ctx.Err() == nil {
				continue // the next event or heartbeat triggers another read
			}
			if err != nil {
				yield(Leader{}, err)
				return
			}
			if !ok || leader.Token <= last {
				continue
			}
			last = leader.Token
			if !yield(leader, nil) {
				return
			}
		}
	}
}

// mayChangeLeader reports whether the leader must be read again after event. That is the case for a
// grant newer than the last leader's token, and wherever events may have been missed.
func (e *Election) mayChangeLeader(event LockEvent, last int64) bool {
	switch event.Kind {
	case EventProgress, EventMoved, "":
		return true
	case EventGranted, EventConverted:
		return event.Token > last && slices.ContainsFunc(event.Claims, func(c Claim) bool { return c.Name == e.name })
	}
	return false
}
