package session

import (
	"context"
	"errors"
	"strconv"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// Owner is an owner within one session (HF-2.4). It never waits for itself.
type Owner struct {
	s      *Session
	number uint64    // unique within the session; see key
	holds  holdIndex // guarded by s.mu
	// first records the owner's first grant. Most owners have no other, so this saves an allocation.
	first hold
}

// NewOwner returns an owner whose key is never reused (HF-11.5).
func (s *Session) NewOwner() *Owner { return &Owner{s: s, number: s.lastOwner.Add(1)} }

// Session returns the session that created the owner.
func (o *Owner) Session() *Session { return o.s }

// Acquire obtains a grant from the server and binds ref to it. If ctx is done first, the session cancels the
// request, and releases the grant if it is made anyway (HF-7.5). trace may be nil.
func (o *Owner) Acquire(ctx context.Context, ref *Reference, claims []Claim, opts *Options, trace *Trace) error {
	s := o.s
	if err := s.rejectCachedReferences(opts); err != nil {
		return err
	}
	var recall recallRetry
	for expiredRetries := 0; ; {
		acquire := s.ops.get()
		acquire.kind, acquire.owner, acquire.label, acquire.claims = opAcquire, o, Label(claims), claims
		acquire.cfg, acquire.wait, acquire.trace = opts, opts.ServerWaitLimit(ctx), trace
		if opts.Cached {
			acquire.sentAt = s.clock.Now()
		}
		if err := s.execute(ctx, acquire, opts.ResponseTimeout(ctx, s.cfg.CallTimeout)); err != nil {
			return err
		}
		granted, created := acquire.hold, acquire.created
		err := s.ops.recycle(acquire)
		if err == nil {
			ref.hold, ref.created = granted, created
			granted.inherit(opts.Around)
			return nil
		}
		switch pending := (*downgrade)(nil); {
		case errors.As(err, &pending):
			pending.wait(ctx, opts.ResponseTimeout(ctx, s.cfg.CallTimeout))
		case errors.Is(err, errGrantExpiring):
			expiredRetries++
			if expiredRetries > 1 { // an orphan is released only while its owner is idle
				clock.Sleep(ctx, transport.Backoff(expiredRetries-1))
			}
		case endsWaitLimit(err) && !opts.HasLimit && ctx.Err() == nil:
			// The server's 24h limit expired, but the caller set none. Queue again.
		default:
			if opts, err = recall.next(ctx, opts, err); err != nil {
				return err
			}
		}
	}
}

// Reenter binds ref to a grant of the owner that covers the claims, without an RPC. It returns false if there is
// none, or if the server has to restart a lease.
func (o *Owner) Reenter(ref *Reference, claims []Claim, opts *Options) bool {
	o.s.lock()
	defer o.s.unlock()
	covering := o.coveringLocked(claims)
	if covering == nil || opts.Lease != 0 {
		return false
	}
	covering.refs++
	ref.hold = covering
	return true
}

// key returns the string that identifies the owner to the server.
func (o *Owner) key() string { return strconv.FormatUint(o.number, 36) }

// coveringLocked returns a valid grant of the owner that covers the claims and is not being converted, or nil.
func (o *Owner) coveringLocked(claims []Claim) *hold {
	var best *hold
	for _, h := range o.holds.candidates(make([]*hold, 0, maxUnindexedHolds), claims) { // a copy, because checkLocked may remove holds
		if h.converting || !h.coversLocked(claims) || h.checkLocked() != nil {
			continue
		}
		if best == nil || h.id < best.id {
			best = h
		}
	}
	return best
}
