package transport

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/jitter"
)

// The backoff ceiling starts at InitialBackoff and doubles with each failure up to MaxBackoff (HF-11.7).
const (
	InitialBackoff = 50 * time.Millisecond
	MaxBackoff     = 2 * time.Second
)

// Backoff returns the delay after the given number of consecutive failures, counted from 1. It uses
// full jitter: the delay is uniform between zero and the ceiling.
func Backoff(failures int) time.Duration {
	return jitter.Below(backoffCeiling(failures))
}

func backoffCeiling(failures int) time.Duration {
	const maxDoublings = 6 // enough to reach MaxBackoff; many more would overflow
	return min(MaxBackoff, InitialBackoff<<min(max(0, failures-1), maxDoublings))
}

// RetryDelay returns Backoff(failures), or the delay that the server requested, plus up to 25% of
// jitter, if that is longer.
func RetryDelay(failures int, retryAfter time.Duration) time.Duration {
	return max(Backoff(failures), withJitter(retryAfter))
}

// InterruptedError is returned by Retry when its context is done.
type InterruptedError struct {
	// Last is the failure that best explains why the RPC had not succeeded by then. It is nil if the
	// caller cancelled the first attempt.
	Last error
	// Unknown is the failure of the first attempt that may have changed state, or nil.
	Unknown *apierror.Error
}

func (e *InterruptedError) Error() string { return fmt.Sprintf("interrupted; last error: %v", e.Last) }

// Retry sends rpc until it succeeds, fails with an error that is not retryable, or ctx is done. The
// server may execute any of the attempts, so rpc must be safe to repeat.
func Retry[T any](ctx context.Context, target Target, opts CallOptions, rpc RPC[T]) (T, Timing, error) {
	var zero T
	var last error
	ctx, result, rpc := trackOutcome(ctx, rpc)
	for failures, redirects := 1, 0; ; failures++ {
		t := target.Current()
		resp, timing, err := onceLimited(ctx, t, opts, rpc)
		if err == nil {
			return resp, timing, nil
		}
		err = target.failed(t, err)
		if ctx.Err() != nil {
			// ctx interrupted this attempt, so an earlier failure is more informative.
			if last == nil && deadlineExceeded(ctx) {
				last = err
			}
			return zero, Timing{}, &InterruptedError{Last: last, Unknown: result.unknown.Load()}
		}
		last = err
		e := apierror.From(err)
		if !e.Retryable() {
			return zero, Timing{}, err
		}
		if e.Reason == apierror.WrongCluster && redirects < maxRedirects {
			redirects++
			continue
		}
		if !clock.Sleep(ctx, RetryDelay(failures, e.RetryAfter)) {
			return zero, Timing{}, &InterruptedError{Last: last, Unknown: result.unknown.Load()}
		}
	}
}

// deadlineExceeded reports whether ctx timed out, or was cancelled with a timeout as its cause.
func deadlineExceeded(ctx context.Context) bool {
	return errors.Is(ctx.Err(), context.DeadlineExceeded) || errors.Is(context.Cause(ctx), context.DeadlineExceeded)
}
