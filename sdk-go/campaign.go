package holdfast

import (
	"context"
	"log/slog"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// campaign is the loop of Election.Lead and Group.Run. It calls term while it holds r, and acquires r again for as
// long as term asks for that. Close cancels the context of term.
func (r *request) campaign(ctx context.Context, log *slog.Logger,
	term func(context.Context, *Handle) (again bool, err error), opts ...AcquireOption) error {
	opts = append(opts, InBackground(), uncached())
	for failures := 1; ; failures++ {
		var elected, again bool
		err := r.Do(ctx, func(ctx context.Context, h *Handle) (err error) {
			ctx, done := cancelWith(ctx, r.c.closing)
			defer done()
			elected = true
			again, err = term(ctx, h)
			return err
		}, opts...)

		var retryAfter time.Duration
		switch {
		case again:
			failures = 1
		case elected || endsCandidacy(reasonOf(err)):
			return err
		case ctx.Err() == nil:
			if failure := asError(err); failure != nil {
				retryAfter = failure.RetryAfter
			}
			log.WarnContext(ctx, "campaign failed", "error", err)
		}
		if ctx.Err() != nil || !clock.Sleep(ctx, transport.RetryDelay(failures, retryAfter)) {
			return contextError(ctx, r.label(), nil)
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
