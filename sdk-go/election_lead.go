package holdfast

import (
	"cmp"
	"context"
)

// Lead campaigns with value, calls fn while this candidate is the leader, and campaigns again whenever
// leadership is lost. Each term has a new handle with a higher fencing token. The context of fn is
// cancelled when the term is lost (HF-11.3), ctx is done or Close is called. Lead waits for fn to return
// before it resigns or campaigns again, but after a loss another process may already be leading (HF-11.45).
//
// If fn returns while it is still the leader, Lead resigns and returns the error of fn, or else that of
// the release. After a loss, the result of fn is only logged. If ctx ends outside a term, Lead returns an
// error that matches ctx.Err().
//
// A failed campaign is logged and retried with backoff, so Lead outlasts an outage of any length. The
// exceptions are returned: an invalid request, rejected credentials, a missing permission, a closed
// client, and the expiry of a limit set by [WithWaitLimit].
//
// Each call is a separate candidate, which [Election.Resign] does not affect.
func (e *Election) Lead(ctx context.Context, value string, fn func(ctx context.Context, h *Handle) error) error {
	log := e.c.log.With("election", e.name)
	return e.c.Lock(e.name, e.opts...).campaign(ctx, log, func(ctx context.Context, h *Handle) (bool, error) {
		endTerm := e.beginTerm(h)
		defer endTerm()
		err := fn(ctx, h)
		lost := h.loss() // the handle decides, because fn may also return ErrLost for one of its own locks
		if lost != nil {
			log.WarnContext(ctx, "leadership was lost", "error", cmp.Or(err, lost))
		}
		return lost != nil, err
	}, WithMetadata(value))
}

// beginTerm makes h available to Proclaim until end is called.
func (e *Election) beginTerm(h *Handle) (end func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.term = h
	return func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		if e.term == h { // after a loss, another call of Lead may have been elected
			e.term = nil
		}
	}
}
