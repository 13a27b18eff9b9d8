package holdfast

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// This file is the boundary to internal/transport. Every error that crosses it is converted to the
// public *Error.

var (
	readCall = transport.CallOptions{Limiter: transport.ReadLimiter,
		Timeout: transport.AttemptTimeout, MaxTimeout: transport.MaxReadTimeout}
	adminCall = transport.CallOptions{LongRunning: true, Timeout: 30 * time.Second}
)

// callWithRetry retries an RPC until ctx is done. label names the call in error messages.
func callWithRetry[T any](ctx context.Context, t transport.Target, opts transport.CallOptions, label string,
	rpc transport.RPC[T]) (T, transport.Timing, error) {
	resp, timing, err := transport.Retry(ctx, t, opts, rpc)
	return resp, timing, retryError(ctx, label, err)
}

// retryError converts the error of transport.Retry, which may be nil.
func retryError(ctx context.Context, label string, err error) error {
	if interrupted, ok := errors.AsType[*transport.InterruptedError](err); ok {
		err := contextError(ctx, label, publicError(interrupted.Last))
		if interrupted.Unknown != nil {
			err = unknownOutcome(err, label, fromAPIError(interrupted.Unknown))
		}
		return err
	}
	return publicError(err)
}

// unknownOutcome returns the error of a call that ended with err, although an attempt may have taken
// effect (HF-11.7). It omits later failures, which would claim the opposite. attempt may be nil.
func unknownOutcome(err error, label string, attempt error) error {
	timedOut := errors.Is(err, context.DeadlineExceeded)
	if !timedOut && !reasonOf(err).unavailable() {
		return err // the caller has cancelled the call or closed the client
	}
	e := &Error{Reason: ErrOutcomeUnknown, Message: label + " may or may not have taken effect",
		Hint: transport.UnknownOutcomeHint, cause: attempt}
	switch {
	case timedOut && attempt != nil:
		e.cause = fmt.Errorf("%w: %w", context.DeadlineExceeded, attempt)
	case timedOut:
		e.cause = context.DeadlineExceeded
	}
	return e
}

// callSessionless is callAt for the cluster that serves the client's namespace.
func callSessionless[T any](ctx context.Context, c *Client, opts transport.CallOptions, label string,
	rpc transport.RPC[T]) (T, error) {
	return callAt(ctx, c, c.router, opts, label, rpc)
}

// callAt retries an RPC that needs no session, and fails with ErrClosed if the client closes.
// The call timeout applies unless ctx has a deadline or the RPC may block forever (opts.Timeout is 0).
func callAt[T any](ctx context.Context, c *Client, target transport.Target, opts transport.CallOptions, label string,
	rpc transport.RPC[T]) (T, error) {
	ctx, done := cancelWith(ctx, c.ctx)
	defer done()
	if _, ok := ctx.Deadline(); !ok && opts.Timeout > 0 {
		timeout := c.cfg.callTimeout
		if opts.LongRunning {
			timeout = max(timeout, opts.Timeout)
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, timeout,
			&Error{Reason: ErrUnavailable, Message: "no response within " + timeout.String()})
		defer cancel()
	}
	resp, _, err := callWithRetry(ctx, target, opts, label, rpc)
	return resp, c.closedOr(err)
}

// callRemoval is callSessionless for an RPC that ends a grant or a session. If an attempt may have
// taken effect and a retry finds the target gone, the call succeeds with an empty response (HF-11.7).
func callRemoval[T any](ctx context.Context, c *Client, opts transport.CallOptions, label string,
	rpc transport.RPC[T]) (T, error) {
	repeated := false
	resp, err := callSessionless(ctx, c, opts, label, func(ctx context.Context, svc *transport.Services) (T, error) {
		repeated = transport.MayHaveExecuted(ctx)
		return rpc(ctx, svc)
	})
	if repeated && (reasonOf(err) == ErrNotHolder || reasonOf(err) == ErrSessionExpired) {
		err = nil
	}
	return resp, err
}

// readStream passes the messages of one stream to handle, until the stream ends or handle returns false.
func readStream[T any, S transport.Receiver[T]](ctx context.Context, t transport.Target, opts transport.CallOptions,
	open transport.RPC[S], handle func(*T) bool) error {
	return publicError(transport.Stream(ctx, t, opts, open, handle))
}

// lastError returns the most informative RPC error since the last success, or nil.
func (c *Client) lastError() error { return publicError(c.router.Current().LastError()) }

// publicError converts an error from the transport. Other errors, including nil, are returned as is.
func publicError(err error) error {
	if e, ok := errors.AsType[*apierror.Error](err); ok {
		return fromAPIError(e)
	}
	return err
}

func fromAPIError(e *apierror.Error) *Error {
	return &Error{Reason: Reason(e.Reason), Message: e.Message, Hint: e.Hint, Field: e.Field, Limit: e.Limit,
		RetryAfter: e.RetryAfter, Ended: endReasonFromProto(e.Ended), cause: publicError(e.Cause),
		retryable: e.Retryable(), idle: e.Idle}
}

// retryable reports whether err is an RPC error after which the same request may still succeed.
func retryable(err error) bool {
	e := asError(err)
	return e != nil && e.retryable
}

// retryDelay returns how long to wait after err, the last of a number of consecutive failures.
func retryDelay(failures int, err error) time.Duration {
	if e := asError(err); e != nil {
		return transport.RetryDelay(failures, e.RetryAfter)
	}
	return transport.Backoff(failures)
}

// contextError returns the error of a call whose context is done. It wraps the context's error and
// last, the call's most recent failure, which may be nil. An outage is the reason for a timeout, but not for a
// cancellation.
func contextError(ctx context.Context, label string, last error) error {
	return interruptedError(ctx.Err(), context.Cause(ctx), label, last)
}

func interruptedError(ctxErr, cause error, label string, last error) error {
	if last == nil && isClientCause(cause, ctxErr) {
		return cause
	}
	e := &Error{Reason: ErrCancelled, Message: label, cause: cause}
	if !errors.Is(cause, ctxErr) {
		e.cause = fmt.Errorf("%w: %w", ctxErr, cause)
	}
	if last != nil {
		if reason := reasonOf(last); reason.unavailable() && errors.Is(e.cause, context.DeadlineExceeded) {
			e.Reason = reason
		}
		e.cause = fmt.Errorf("%w: %w", e.cause, last)
	}
	return e
}

// isClientCause reports whether cause is one with which the client itself cancels contexts. Any other
// *Error may belong to a different call, as in an errgroup, and must not be returned as this call's result.
func isClientCause(cause, ctxErr error) bool {
	reason := reasonOf(cause)
	return reason == ErrClosed || reason == ErrReleased ||
		reason == ErrUnavailable && errors.Is(ctxErr, context.DeadlineExceeded)
}

// withReleaseGrace returns a context for a release. It ignores the cancellation of ctx for the
// first 5s (HF-11.9), and expires after timeout or 5s, whichever is longer.
func withReleaseGrace(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), max(timeout, session.ReleaseGrace))
	grace, expire := context.WithCancelCause(grace)
	start := time.Now()
	stop := context.AfterFunc(ctx, func() {
		if clock.Sleep(grace, session.ReleaseGrace-time.Since(start)) {
			expire(context.DeadlineExceeded)
		}
	})
	return grace, func() {
		stop()
		cancel()
	}
}
