package holdfast

import (
	"context"
	"errors"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// Lead campaigns with value, calls fn while this candidate is the leader, and campaigns again whenever
// leadership is lost. Each term has a new handle with a higher fencing token. The context of fn is
// cancelled when the term is lost (HF-11.3), ctx is done or Close is called. Lead waits for fn to return
// before it resigns or campaigns again, but after a loss another process may already be leading.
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
	lock := e.c.Lock(e.name, e.opts...)
	for failures := 1; ; failures++ {
		var elected, lost bool
		err := lock.Do(ctx, func(ctx context.Context, h *Handle) error {
			ctx, done := cancelWith(ctx, e.c.closing)
			defer done()
			err := fn(ctx, h)
			// The handle decides, because fn may also return ErrLost for one of its own locks.
			elected, lost = true, errors.Is(h.Check(), ErrLost)
			return err
		}, WithMetadata(value), InBackground())

		var retryAfter time.Duration
		switch {
		case lost:
			failures = 1
			e.c.log.WarnContext(ctx, "leadership was lost", "election", e.name, "error", err)
		case elected || endsCandidacy(reasonOf(err)):
			return err
		case ctx.Err() == nil:
			if failure := asError(err); failure != nil {
				retryAfter = failure.RetryAfter
			}
			e.c.log.WarnContext(ctx, "campaign failed", "election", e.name, "error", err)
		}
		if ctx.Err() != nil || !clock.Sleep(ctx, transport.RetryDelay(failures, retryAfter)) {
			return contextError(ctx, e.name, nil)
		}
	}
}

// endsCandidacy reports whether a campaign that failed for this reason must not be repeated.
func endsCandidacy(r Reason) bool {
	switch r {
	case ErrInvalidName, ErrInvalidMode, ErrInvalidTTL, ErrInvalidArgument,
		ErrPermitsMismatch, ErrLockOrderViolated, ErrDeclarationViolated,
		ErrUnauthenticated, ErrPermissionDenied,
		ErrClosed, ErrReleased, ErrHeld, ErrWaitLimit, ErrSuspended:
		return true
	}
	return false
}
