package transport

import (
	"context"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/dial"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/failover"
)

const (
	// AttemptTimeout is the usual timeout of one attempt. It exceeds the 2s that a node takes to
	// report that it has no quorum.
	AttemptTimeout = 3 * time.Second
	// MaxReadTimeout caps one attempt of a read at half the default call timeout, which leaves time
	// to try another endpoint.
	MaxReadTimeout = 5 * time.Second

	maxRedirects = 3 // consecutive NOT_LEADER or WRONG_CLUSTER errors that are followed without backoff
)

// CallOptions controls how an RPC is sent.
type CallOptions struct {
	Pool       PoolKind
	Limiter    LimiterKind   // used only by Retry
	Timeout    time.Duration // of one attempt, before adaptive scaling; 0 means none
	MaxTimeout time.Duration // caps adaptive scaling; 0 means no cap

	// BypassBreaker sends the RPC even if all breakers are open, and keeps it out of their counts.
	BypassBreaker bool
	// Sticky prefers Transport.control to the leader.
	Sticky bool
	// LongRunning marks an RPC whose timeout is too long to detect a frozen node. Its endpoint is
	// probed while it is in flight.
	LongRunning bool
	// Diagnostic marks an RPC that examines one endpoint. It does not affect the adaptive timeout
	// and is not aborted after an election.
	Diagnostic bool
	// StartsWork marks an RPC whose rejection with RATE_LIMITED extends Transport.Throttle.
	StartsWork bool
	// Awaited reports whether a caller currently depends on the RPC, so that it is worth polling for elections.
	// Nil means always.
	Awaited func() bool
}

// RPC sends one request through the given service clients. It is called once per attempt.
type RPC[T any] func(context.Context, *Services) (T, error)

// Timing records when an attempt was sent and its round-trip time, both on Config.Clock.
type Timing struct{ Sent, RTT time.Duration }

// clusterResponse is a response that identifies the cluster, its term and its leader.
type clusterResponse interface{ GetCluster() *v1.ClusterRef }

// Once sends rpc to the preferred endpoint and follows NOT_LEADER redirects. It retries after a
// rejected credential has changed. It does not retry other errors, but routes the next call to another
// endpoint if that may help.
func Once[T any](ctx context.Context, t *Transport, opts CallOptions, rpc RPC[T]) (resp T, timing Timing, err error) {
	err = t.authenticated(ctx, opts, func(ctx context.Context) (err error) {
		resp, timing, err = route(ctx, t, opts, rpc)
		return err
	})
	return resp, timing, err
}

func route[T any](ctx context.Context, t *Transport, opts CallOptions, rpc RPC[T]) (T, Timing, error) {
	for redirects := 0; ; redirects++ {
		ep, report, err := t.pick(opts)
		if err != nil {
			var zero T
			return zero, Timing{}, err
		}
		resp, timing, err := attempt(ctx, t, ep, opts, rpc)
		report(Classify(err, ctx.Err() != nil))
		if err == nil {
			if opts.Sticky {
				t.control.Store(ep)
			}
			return resp, timing, nil
		}
		switch e := apierror.From(err); {
		case ctx.Err() != nil:
			t.suspect(ep)
		case !e.EndpointSpecific():
		case e.Reason == apierror.RateLimited:
			t.recordError(ep, e)
			if opts.StartsWork {
				t.Throttle.Extend(e.RetryAfter)
			}
		case e.Reason == apierror.NotLeader && t.followRedirect(e.Leader, ep) && redirects < maxRedirects:
			continue
		default:
			t.rotate(ep, e)
		}
		return resp, Timing{}, err
	}
}

// Attempt sends rpc to ep, regardless of its breaker, and records what the result reveals about the
// endpoint and the cluster.
func Attempt[T any](ctx context.Context, t *Transport, ep *Endpoint, opts CallOptions, rpc RPC[T]) (resp T, timing Timing, err error) {
	err = t.authenticated(ctx, opts, func(ctx context.Context) (err error) {
		resp, timing, err = attempt(ctx, t, ep, opts, rpc)
		return err
	})
	return resp, timing, err
}

// attempt is Attempt for a context that already carries the credential.
func attempt[T any](ctx context.Context, t *Transport, ep *Endpoint, opts CallOptions, rpc RPC[T]) (T, Timing, error) {
	level := t.Timeouts.Level.Load()
	timeout := opts.timeoutAt(level)
	if opts.Pool == BatchPool {
		dial.Yield(ctx, timeout) // After a node has failed, other clients may need a connection to keep their sessions.
	}
	attemptCtx, cancel := withOptionalTimeout(ctx, timeout)
	defer cancel()
	attemptCtx, request := dial.Track(attemptCtx)
	var tracked *failover.Call
	if !opts.Diagnostic {
		tracked = ep.monitor.Track(cancel, opts.Awaited, !opts.LongRunning)
		defer ep.monitor.Untrack(tracked)
	}

	sent := t.cfg.Clock.Now()
	var resp T
	var err error
	if opts.LongRunning {
		resp, err = callWithProbes(attemptCtx, t, ep, opts, rpc)
	} else {
		resp, err = rpc(attemptCtx, ep.services(opts.Pool))
	}
	timing := Timing{Sent: sent, RTT: t.cfg.Clock.Now() - sent}

	if opts.Pool == BatchPool {
		t.trimBatchPools(ep, err)
	}
	timedOut := attemptCtx.Err() != nil && ctx.Err() == nil
	if err != nil && tracked.Aborted() {
		err = &apierror.Error{Reason: apierror.Unavailable, Message: ep.URL, Cause: errMissedElection}
	} else if !opts.Diagnostic && (err == nil || timedOut) {
		t.Timeouts.observe(level, timing.RTT, timeout)
	}
	if err == nil {
		t.budget.succeeded()
		return resp, timing, t.observeResponse(ep, opts, resp)
	}
	e := apierror.From(err)
	if timedOut && !tracked.Aborted() && request.Queued() {
		e.Local = true // otherwise a crowd of clients would abandon working connections, and queue even more dials
	}
	if timedOut && !tracked.Aborted() || e.Reason == apierror.NoQuorum || e.Reason == apierror.OutcomeUnknown {
		e.RetryAfter = max(e.RetryAfter, t.budget.failed())
	}
	if ctx.Err() == nil && e.Unreachable() {
		ep.recordFailure(t.cfg.Clock.Now(), opts.Pool, timedOut && len(t.Endpoints()) > 1)
	}
	return resp, timing, e
}

// observeResponse verifies that a unary response comes from the right cluster, and updates routing.
func (t *Transport) observeResponse(ep *Endpoint, opts CallOptions, resp any) error {
	ep.recordSuccess()
	r, ok := resp.(clusterResponse)
	if !ok {
		return nil
	}
	if err := t.verifyCluster(ep, r.GetCluster()); err != nil {
		return err
	}
	ep.reachable.Store(true)
	t.observeHints(r.GetCluster(), ep, opts)
	t.lastResponder.Store(ep)
	ep.monitor.Observe(r.GetCluster())
	return nil
}

func withOptionalTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if timeout > 0 {
		return context.WithTimeout(ctx, timeout)
	}
	return context.WithCancel(ctx)
}
