package holdfast

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"unicode/utf8"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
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
	term   *Handle // of the newest function of Lead that is running; may be nil
	// candidacy is shared by the campaigns since the last Resign, which cancels it. It is nil until the first.
	candidacy context.Context
	withdraw  context.CancelFunc
}

// Leader describes the leader of an election.
type Leader struct {
	Value     string // the value passed to Campaign, Lead or Proclaim
	Token     int64  // fencing token; increases with each new leader
	SessionID uint64
	Vacant    bool // the leader has gone and has no successor yet; only Observe sets it, and the other fields are then zero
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
	opts := append(append([]AcquireOption(nil), e.opts...), WithMetadata(value), InBackground(), uncached())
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

// Proclaim replaces the value that this Election publishes as the leader, after Campaign or inside the function
// of Lead. The token stays the same, and a lease is renewed (HF-5.7). The next term of Lead starts with the value
// that was passed to Lead.
//
// Proclaim returns a [*LostError] if the term was lost, and [ErrNotHolder] if there is none.
func (e *Election) Proclaim(ctx context.Context, value string) error {
	if !utf8.ValidString(value) {
		return invalidUTF8Error(ErrInvalidArgument, "metadata")
	}
	if len(value) > maxMetadataBytes {
		return &Error{Reason: ErrInvalidArgument, Field: "metadata", Limit: "4 KiB",
			Message: fmt.Sprintf("metadata: %d bytes exceed the limit of %d", len(value), maxMetadataBytes)}
	}
	h, err := e.leadership()
	if err != nil {
		return err
	}
	err = h.ref.Renew(ctx, &session.Options{Metadata: value, SetMetadata: true}, traceContextOf(ctx))
	if err != nil && h.loss() != nil {
		return h.loss()
	}
	return sessionError(ctx, err)
}

// leadership returns the handle with which e leads.
func (e *Election) leadership() (*Handle, error) {
	e.mu.Lock()
	handles := []*Handle{e.term, e.handle}
	e.mu.Unlock()
	handles = slices.DeleteFunc(handles, func(h *Handle) bool { return h == nil })
	if i := slices.IndexFunc(handles, func(h *Handle) bool { return h.Check() == nil }); i >= 0 {
		return handles[i], nil
	}
	if err := firstLoss(handles); err != nil {
		return nil, err
	}
	return nil, &Error{Reason: ErrNotHolder, Message: e.name + ": this candidate is not the leader"}
}

// Leader returns the current leader. ok is false if there is none.
func (e *Election) Leader(ctx context.Context, opts ...ReadOption) (leader Leader, ok bool, err error) {
	leader, grantID, err := e.readLeader(ctx, opts)
	return leader, grantID != 0, err
}

// readLeader also returns the ID of the leader's grant, or 0 if there is no leader.
func (e *Election) readLeader(ctx context.Context, opts []ReadOption) (leader Leader, grantID int64, err error) {
	info, err := e.c.GetLock(ctx, e.name, opts...)
	if err != nil {
		return Leader{}, 0, err
	}
	holders := slices.DeleteFunc(info.Holders, func(h HolderInfo) bool { return h.Mode != Exclusive || h.Implied })
	if len(holders) == 0 {
		return Leader{}, 0, nil
	}
	// The leader is the outermost holder. Any others are nested in its grant.
	h := slices.MinFunc(holders, func(a, b HolderInfo) int { return len(a.ParentGrantIDs) - len(b.ParentGrantIDs) })
	return Leader{Value: h.Metadata, Token: h.Grant.Token, SessionID: h.SessionID}, h.Grant.ID, nil
}

// Candidates returns the values of the waiting candidates in queue order, without the leader's. Like
// [LockInfo], it covers the first 1000 waiters.
func (e *Election) Candidates(ctx context.Context, opts ...ReadOption) ([]string, error) {
	info, err := e.c.GetLock(ctx, e.name, opts...)
	if err != nil {
		return nil, err
	}
	waiters := slices.DeleteFunc(info.Waiters, func(w WaiterInfo) bool { return w.Mode != Exclusive || w.Converts != 0 })
	return mapSlice(waiters, func(w WaiterInfo) string { return w.Metadata }), nil
}
