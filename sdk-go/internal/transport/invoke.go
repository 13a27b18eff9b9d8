package transport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connectproto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
)

// roundInterval is the delay once every endpoint has failed. A failover takes about one second, or a
// few rounds.
const roundInterval = 200 * time.Millisecond

// InvokeOptions controls Invoke. holdfast.CallOptions describes the fields.
type InvokeOptions struct {
	Idempotent bool
	Only       *Node
	KeepTrying func(error) bool
}

// Invoke calls rpc at each endpoint in turn, until it succeeds, fails in a way that rules out a retry,
// or ctx is done. It returns an error of rpc unchanged, unless that would hide an attempt that may have
// changed state. The transports of r must be Generic.
func Invoke[T any](ctx context.Context, r *Router, opts InvokeOptions, rpc func(context.Context, Node) (T, error)) (T, error) {
	ctx, result, rpc := trackOutcome(ctx, rpc)
	resp, err := invoke(ctx, r, opts, rpc)
	unknown := result.unknown.Load()
	if err == nil || unknown == nil || errors.Is(ctx.Err(), context.Canceled) {
		return resp, err
	}
	if reason := apierror.From(err).Reason; reason == apierror.OutcomeUnknown || !reason.IsUnavailable() && reason != apierror.RateLimited {
		return resp, err
	}
	return resp, unknownOutcomeError(unknown)
}

// unknownOutcomeError returns an error like the OUTCOME_UNKNOWN of a server, so that callers need
// only one way to recognize it.
func unknownOutcomeError(attempt *apierror.Error) error {
	const summary = "the request may or may not have taken effect"
	cause := fmt.Errorf("%s: %w", summary, cmp.Or(attempt.Cause, errors.New(attempt.Message)))
	err := connect.NewError(connect.CodeUnavailable, cause.Error()).WithCause(cause)
	detail, detailErr := connectproto.NewErrorDetail(&v1.Error{Reason: v1.ErrorReason_ERROR_REASON_OUTCOME_UNKNOWN,
		Message: strings.ToValidUTF8(cause.Error(), "?"), Hint: UnknownOutcomeHint})
	if detailErr == nil {
		err = err.WithDetail(detail)
	}
	return err
}

func invoke[T any](ctx context.Context, r *Router, opts InvokeOptions, rpc func(context.Context, Node) (T, error)) (T, error) {
	var zero T
	var last error // the most informative failure so far
	for redirects := 0; ; {
		t, endpoints := opts.round(ctx, r)
		delay, responded := roundInterval, false
		for _, ep := range endpoints {
			// If the node hung after receiving the call, the outcome would be unknown.
			if !opts.Idempotent && len(endpoints) > 1 && errors.Is(ping(ctx, ep), context.DeadlineExceeded) {
				last = cmp.Or(last, unresponsiveError(ep))
				continue
			}
			resp, err := invokeAt(ctx, t, ep, opts, rpc)
			if msg, ok := any(resp).(clusterResponse); ok && msg.GetCluster() != nil {
				t.observeEpoch(msg.GetCluster())
				last = nil // a stream was served, so earlier failures are out of date
			}
			if err == nil {
				return resp, nil
			}
			e := apierror.From(err)
			if ctx.Err() != nil {
				if opts.Only == nil {
					t.rotate(ep, e)
				}
				return zero, interruption(ctx, cmp.Or(last, err))
			}
			if !isRepeatable(err, opts.Idempotent) || opts.Only != nil && e.Reason == apierror.WrongCluster {
				return zero, err
			}
			if isMoreInformative(e, last) {
				last = err
			}
			if opts.Only == nil {
				t.rotate(ep, e)
				t.followRedirect(e.Leader, ep)
			}
			if e.Home != nil && e.Reason == apierror.WrongCluster {
				if err := r.follow(t, e.Home); err != nil {
					return zero, err
				}
				redirects++
				if redirects <= maxRedirects {
					delay = 0
				}
				responded = true
				break
			}
			if e.Reason == apierror.NoQuorum || e.Reason == apierror.OutcomeUnknown {
				// The round continues, because only this node may be cut off.
				delay = max(delay, withJitter(t.budget.delay()))
			}
			if e.RetryAfter > 0 {
				delay, responded = withJitter(e.RetryAfter), true
				break
			}
		}
		if !responded && opts.Only == nil {
			r.alternate(t)
		}
		if opts.KeepTrying != nil && !opts.KeepTrying(last) {
			return zero, last
		}
		if !clock.Sleep(ctx, delay) {
			return zero, interruption(ctx, last)
		}
	}
}

// round returns the endpoints to try next, in order.
func (o InvokeOptions) round(ctx context.Context, r *Router) (*Transport, []*Endpoint) {
	if o.Only != nil {
		return o.Only.transport, []*Endpoint{o.Only.endpoint}
	}
	t := r.Current()
	t.AwaitAddresses(ctx)
	t.mu.Lock()
	defer t.mu.Unlock()
	return t, t.candidatesLocked(nil)
}

// invokeAt makes one attempt. Unlike Attempt, it prefers the error of rpc to its classification.
func invokeAt[T any](ctx context.Context, t *Transport, ep *Endpoint, opts InvokeOptions,
	rpc func(context.Context, Node) (T, error)) (resp T, err error) {
	// A call that cannot be repeated must outlast an election, which it may even cause.
	callOpts := CallOptions{LongRunning: true, Diagnostic: !opts.Idempotent}
	var rpcErr error
	send := func(attemptCtx context.Context) error {
		resp, rpcErr = rpc(attemptCtx, Node{transport: t, endpoint: ep, routed: opts.Only == nil})
		if rpcErr != nil && attemptCtx.Err() != nil && ctx.Err() == nil { // aborted by a probe or an election
			rpcErr = unresponsiveError(ep)
		}
		return rpcErr
	}
	if opts.Only != nil {
		err = t.authenticated(ctx, callOpts, send)
	} else {
		_, _, err = Attempt(ctx, t, ep, callOpts, func(ctx context.Context, _ *Services) (T, error) {
			err := send(ctx)
			return resp, err
		})
	}
	if err == nil || apierror.From(err).NotSent {
		return resp, err
	}
	return resp, cmp.Or(rpcErr, err)
}

func unresponsiveError(ep *Endpoint) error {
	return connect.Errorf(connect.CodeUnavailable, "%s is not responding", ep.URL)
}

// interruption picks the error to return once ctx is done. After a timeout, the last failure explains
// more than "deadline exceeded".
func interruption(ctx context.Context, last error) error {
	if errors.Is(ctx.Err(), context.Canceled) {
		return context.Canceled
	}
	return last
}

// isMoreInformative reports whether e should replace last as the error to return. An error from the
// server takes precedence over one from the network. OUTCOME_UNKNOWN is never replaced, because the
// caller must learn that the call may have taken effect.
func isMoreInformative(e *apierror.Error, last error) bool {
	if last == nil {
		return true
	}
	// A failure at the home explains more than the redirect there.
	previous := apierror.From(last)
	if previous.Reason == apierror.OutcomeUnknown || e.Reason == apierror.WrongCluster {
		return false
	}
	return e.Cause == nil || previous.Cause != nil || previous.Reason == apierror.WrongCluster
}

// isRepeatable reports whether a failed call may be sent again.
func isRepeatable(err error, idempotent bool) bool {
	switch e := apierror.From(err); {
	case isTransientRejection(e):
		return true
	case !idempotent || e.NotSent:
		return false
	case e.Cause == nil:
		_, fromServer := errors.AsType[*connect.Error](err)
		return e.Reason == apierror.OutcomeUnknown || e.Reason == apierror.Forked && !fromServer // see verifyCluster
	}
	return connect.CodeOf(err) == connect.CodeUnavailable || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) ||
		errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// isTransientRejection reports whether an attempt certainly had no effect, and a later one may succeed.
func isTransientRejection(e *apierror.Error) bool {
	if e.Cause != nil {
		op, ok := errors.AsType[*net.OpError](e.Cause)
		return !e.NotSent && (ok && op.Op == "dial" || errors.Is(e.Cause, syscall.ECONNREFUSED))
	}
	switch e.Reason {
	case apierror.NotLeader, apierror.NoQuorum, apierror.WrongCluster, apierror.NamespaceUnavailable,
		apierror.RateLimited, apierror.ShuttingDown:
		return true
	}
	return false
}
