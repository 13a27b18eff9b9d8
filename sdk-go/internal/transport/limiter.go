package transport

import (
	"context"
	"fmt"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
)

// ConcurrencyLimit is the maximum number of attempts in flight under one limiter (HF-11.12).
const ConcurrencyLimit = 100

// LimiterKind selects the concurrency limiter of an RPC.
type LimiterKind int

// The limiters are independent, so a flood of reads cannot delay the renewal of a detached grant.
const (
	NoLimiter LimiterKind = iota
	ReadLimiter
	DetachedLimiter // renewals and releases of detached grants
	numLimiters
)

// limiters holds one semaphore per kind. Without them, thousands of attempts that start together
// would time out together, and net/http would dial for each until it has a connection.
type limiters [numLimiters]chan struct{}

func newLimiters() limiters {
	return limiters{
		ReadLimiter:     make(chan struct{}, ConcurrencyLimit),
		DetachedLimiter: make(chan struct{}, ConcurrencyLimit),
	}
}

// onceLimited calls Once while holding a permit. The attempt's timeout does not include the wait for it.
func onceLimited[T any](ctx context.Context, t *Transport, opts CallOptions, rpc RPC[T]) (T, Timing, error) {
	if opts.Limiter != NoLimiter && ctx.Err() == nil { // if ctx is done, Once fails without sending
		select {
		case t.limiters[opts.Limiter] <- struct{}{}:
			defer func() { <-t.limiters[opts.Limiter] }()
		case <-ctx.Done():
			var zero T
			return zero, Timing{}, &apierror.Error{Reason: apierror.Unavailable, Message: fmt.Sprintf(
				"request not sent: context ended while waiting for the client's concurrency limit (%d requests)",
				ConcurrencyLimit)}
		}
	}
	return Once(ctx, t, opts, rpc)
}
