package transport

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"connectrpc.com/connect/v2"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
)

// A probe is a cheap background read that tests one endpoint (HF-11.7). It verifies a leader's address
// before calls are routed there. It also detects a frozen node when no attempt would time out, either
// because callers cancel first or because the RPC is long-running.

const (
	// ProbeDelay is how long a long-running RPC may be in flight before its endpoint is probed.
	ProbeDelay = time.Second

	minProbeInterval = 10 * time.Second // per endpoint

	// The locks that probes read. They need not exist, and every principal may probe them.
	probeLockName        = "holdfast"
	ClusterProbeLockName = "holdfast/cluster-id"
)

// startProbeLocked probes ep in the background unless it was probed recently.
func (t *Transport) startProbeLocked(ep *Endpoint) {
	if now := t.cfg.Clock.Now(); now >= ep.nextProbe {
		ep.nextProbe = now + minProbeInterval
		if t.cfg.Generic != nil {
			ep.nextProbe = now + pingProbeInterval
		}
		t.spawn(func(ctx context.Context) { t.probe(ctx, ep) })
	}
}

// sendProbe tests ep once. On success, Attempt marks ep as reachable.
func (t *Transport) sendProbe(ctx context.Context, ep *Endpoint) error {
	if t.cfg.Generic != nil {
		return ping(ctx, ep)
	}
	opts := CallOptions{Pool: ControlPool, Diagnostic: true, Timeout: AttemptTimeout, MaxTimeout: MaxReadTimeout}
	_, _, err := Attempt(ctx, t, ep, opts, func(ctx context.Context, svc *Services) (*v1.GetLockResponse, error) {
		return svc.probe(ctx, probeLockName)
	})
	return err
}

// probe routes calls away from ep if it is unreachable.
func (t *Transport) probe(ctx context.Context, ep *Endpoint) {
	err := t.sendProbe(ctx, ep)
	if err == nil || ctx.Err() != nil || !apierror.From(err).Unreachable() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.skipLocked(ep)
	// Only a timeout aborts RPCs in flight. A node that refuses connections may still be draining them.
	timedOut := errors.Is(err, context.DeadlineExceeded) || connect.CodeOf(err) == connect.CodeDeadlineExceeded
	if timedOut && ep.unresponsive != nil {
		close(ep.unresponsive)
		ep.unresponsive = nil
	}
}

// suspect probes ep and returns a channel that is closed if a probe times out. If there is no other
// endpoint to switch to, or the cluster is known to be busy, it does nothing and returns nil.
func (t *Transport) suspect(ep *Endpoint) <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	if endpoints := t.Endpoints(); len(endpoints) == 1 && endpoints[0] == ep || t.Throttle.Busy() {
		return nil
	}
	t.startProbeLocked(ep)
	if ep.unresponsive == nil {
		ep.unresponsive = make(chan struct{})
	}
	return ep.unresponsive
}

// callWithProbes runs a long-running RPC, and aborts it if a probe of its endpoint times out.
func callWithProbes[T any](ctx context.Context, t *Transport, ep *Endpoint, opts CallOptions, rpc RPC[T]) (T, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	errUnresponsive := &apierror.Error{Reason: apierror.Unavailable,
		Message: ep.URL + " stopped responding", Cause: context.DeadlineExceeded}
	go func() {
		var unresponsive <-chan struct{}
		for ctx.Err() == nil {
			select {
			case <-time.After(ProbeDelay):
				// Keep the first channel: it may just have been closed and replaced.
				unresponsive = cmp.Or(unresponsive, t.suspect(ep))
			case <-unresponsive:
				cancel(errUnresponsive)
			case <-ctx.Done():
			}
		}
	}()
	resp, err := rpc(ctx, ep.services(opts.Pool))
	if err != nil && errors.Is(context.Cause(ctx), errUnresponsive) {
		err = errUnresponsive
	}
	return resp, err
}

// ProbeClusterID returns the cluster ID of ep, or "" if it does not respond before ctx is done. It affects
// neither routing nor circuit breakers. The connection stays open if the session is likely to need it.
func (t *Transport) ProbeClusterID(ctx context.Context, ep *Endpoint) string {
	var resp *v1.GetLockResponse
	svc := ep.services(ControlPool)
	_ = t.authenticated(ctx, CallOptions{}, func(ctx context.Context) (err error) {
		resp, err = svc.probe(ctx, ClusterProbeLockName)
		return err
	})
	if isFirst := resp != nil && !t.probed.Swap(true); !isFirst && ep != t.Endpoints()[0] {
		svc.closeIdle()
	}
	t.observeEpoch(resp.GetCluster())
	return resp.GetCluster().GetClusterId()
}

// StartAt routes calls to ep, unless another endpoint has already served one.
func (t *Transport) StartAt(ep *Endpoint) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.lastResponder.Load() == nil {
		t.next = max(slices.Index(t.Endpoints(), ep), 0)
	}
}
