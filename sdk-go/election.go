package holdfast

import (
	"context"
	"iter"
	"slices"
	"sync"
)

// Election elects one leader among those who campaign under a name. The leader is the holder of the
// lock of that name; what it announces is the metadata of its grant.
type Election struct {
	c    *Client
	name string
	opts []AcquireOption

	mu     sync.Mutex
	handle *Handle // held through this Election; nil if it is not
}

// Leader is who leads an election.
type Leader struct {
	Value     string // what the leader gave to Campaign
	Token     int64  // its fencing token; a later leader has a greater one
	SessionID uint64
}

// Election names an election. The options are those of its acquires.
func (c *Client) Election(name string, opts ...AcquireOption) *Election {
	return &Election{c: c, name: name, opts: opts}
}

// Campaign waits until this client leads, and announces value. Do the leader's work within the
// handle's context, which ends when leadership is lost. Every Campaign is a candidate of its own,
// so one that is called while it leads waits for itself to resign. A campaign is never nested in the handles
// that enclose ctx (see WithoutReentry).
func (e *Election) Campaign(ctx context.Context, value string) (*Handle, error) {
	opts := append(append([]AcquireOption(nil), e.opts...), WithMetadata(value), WithoutReentry())
	h, err := e.c.Lock(e.name).Acquire(ctx, opts...)
	if err != nil {
		return nil, err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.handle = h
	return h, nil
}

// Resign gives leadership up, if this client has it through this Election; the next candidate leads.
func (e *Election) Resign(ctx context.Context) error {
	e.mu.Lock()
	h := e.handle
	e.handle = nil
	e.mu.Unlock()
	if h == nil {
		return nil
	}
	return h.Release(ctx)
}

// Leader tells who leads; ok is false if nobody does.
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

// Observe yields the present leader and then each new one, until ctx ends, the loop is left or the client
// is closed. While nobody leads it yields nothing. It may skip leaders that led for a very short time.
func (e *Election) Observe(ctx context.Context) iter.Seq2[Leader, error] {
	return func(yield func(Leader, error) bool) {
		var last int64
		for event, err := range e.c.WatchLocks(ctx, e.name) {
			if err != nil && reasonOf(err) != ReasonCompacted {
				yield(Leader{}, err)
				return
			}
			if !e.mayChangeLeader(event, last) {
				continue
			}
			leader, ok, err := e.Leader(ctx)
			if reasonOf(err).unavailable() && ctx.Err() == nil {
				continue // the watch outlasts that, and its next sign of life is reason to look again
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

// mayChangeLeader says whether somebody else may lead after an event: a grant of the name that is later than the last
// leader's, or a place in the stream before which events may have been missed.
func (e *Election) mayChangeLeader(event LockEvent, last int64) bool {
	switch event.Kind {
	case EventProgress, "":
		return true
	case EventGranted, EventConverted:
		return event.Token > last && slices.ContainsFunc(event.Claims, func(c Claim) bool { return c.Name == e.name })
	}
	return false
}
