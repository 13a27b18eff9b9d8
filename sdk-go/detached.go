package holdfast

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// Detached is a grant that is independent of any client. It has its own implicit session, which
// expires after its TTL unless [Client.RenewDetached] is called. One process can acquire it and
// another release it.
type Detached struct {
	GrantInfo
	SessionID uint64
}

// Ref returns the reference that RenewDetached and ReleaseDetached take. To pass it to another
// process, use GrantRef.String and ParseGrantRef.
func (d *Detached) Ref() GrantRef { return GrantRef{SessionID: d.SessionID, GrantID: d.ID} }

// AcquireDetached acquires l outside the client's session (HF-4.12). It blocks until the lock is
// granted, the wait limit expires or ctx is done. A grant that races with the end of ctx is not
// released, but expires with its TTL; see [WithDetachedTTL]. The deadline of ctx therefore causes
// [ErrOutcomeUnknown]; use [WithWaitLimit] for a definite result. The acquire is not nested in the
// handles that enclose ctx; see [WithParentGrants]. Without metadata or a nonce, the grant carries the
// client's metadata (HF-11.19).
//
// If the connection breaks, the server cancels the wait and AcquireDetached rejoins the queue at
// the back. With [WithNonce] it returns [ErrCancelled] instead, because a nonce identifies a single
// request. Likewise, only a wait without a nonce follows a namespace that moves (HF-11.31).
func (c *Client) AcquireDetached(ctx context.Context, lock Lockable, opts ...DetachedOption) (*Detached, error) {
	l := lock.asRequest()
	cfg := *l.config(nil)
	for _, opt := range opts {
		opt.applyToDetached(&cfg)
	}
	if err := l.validate(&cfg); err != nil {
		return nil, err
	}
	if cfg.owner != nil || cfg.parent != nil { // among the lock's default options
		return nil, &Error{Reason: ErrInvalidArgument, Field: "owner",
			Message: "owner: a detached grant has its own session and owner", Hint: "use WithParentGrants to nest it"}
	}
	ctx, done := cancelWith(ctx, c.closing)
	defer done()
	waitDeadline := time.Now().Add(cfg.WaitLimit)
	if limit := cfg.ResponseTimeout(ctx, c.cfg.callTimeout); limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	if err := c.checkCluster(ctx); err != nil {
		return nil, err
	}
	for failures := 1; ; failures++ {
		resp, err := c.acquireSessionless(ctx, l, cfg)
		if err != nil && (!endedByMove(err) || cfg.nonce != "") {
			return nil, orParentLoss(err, l.label())
		}
		out := session.Refusal{Label: l.label(), Outcome: resp.GetOutcome(), Ended: resp.GetEnded(), Cycle: resp.GetCycle(),
			Detail: resp.GetDetail(), RetryAfter: resp.GetRetryAfter().AsDuration()}
		if len(resp.GetBlockers()) > 0 {
			out.Queue = session.Queue{Position: resp.GetPosition(), Blockers: resp.GetBlockers(), BlockersTotal: resp.GetBlockersTotal()}
		}
		switch {
		case out.Outcome == v1.Outcome_OUTCOME_GRANTED:
			return c.acceptDetached(ctx, l, resp)
		case err != nil, out.Ended == v1.EndReason_END_REASON_MOVED && cfg.nonce == "": // continue at the new home
		case out.Outcome == v1.Outcome_OUTCOME_CANCELLED && cfg.nonce == "":
		case outcomeFromProto(out.Outcome).endsWaitLimit() && cfg.nonce == "" && !cfg.HasLimit:
		default:
			return nil, refusalError(&out)
		}
		if !clock.Sleep(ctx, transport.Backoff(failures)) {
			return nil, contextError(ctx, l.label(), nil)
		}
		cfg.WaitLimit = time.Until(waitDeadline)
		if cfg.HasLimit && cfg.WaitLimit <= 0 { // the server has not said that the lock is held
			return nil, &Error{Reason: ErrUnavailable, Message: l.label() + ": the wait was interrupted, and its limit has passed"}
		}
	}
}

// acquireSessionless sends one Acquire request. All retries use the same nonce.
func (c *Client) acquireSessionless(ctx context.Context, l *request, cfg acquireConfig) (*v1.AcquireResponse, error) {
	limiting := ctx
	if cfg.nonce != "" { // a request with the caller's nonce must be the same each time that it is repeated (HF-7.1)
		limiting = context.WithoutCancel(ctx)
	}
	req := session.NewAcquireRequest(l.claims, &cfg.Options, cfg.ServerWaitLimit(limiting))
	req.Namespace, req.Nonce, req.Ttl = c.cfg.namespace, cfg.nonce, durationToProto(cfg.detachedTTL)
	if req.GetNonce() == "" {
		req.Nonce = session.NewNonce()
		// With the caller's nonce, another process must be able to send the same request (HF-11.19).
		req.Metadata = cmp.Or(cfg.Metadata, c.cfg.metadata)
	}
	start, attempts := time.Now(), 0
	// A long wait must not occupy the only trial request of a half-open circuit breaker.
	opts := transport.CallOptions{BypassBreaker: true, LongRunning: true}
	resp, err := callSessionless(ctx, c, opts, l.label(),
		func(ctx context.Context, svc *transport.Services) (*v1.AcquireResponse, error) {
			// Backoffs count against the wait limit, unless a nonce has to identify the same request (HF-7.1).
			attempts++
			if attempts > 1 && cfg.WaitLimit > 0 && cfg.nonce == "" && !transport.MayHaveExecuted(ctx) {
				req.Wait = durationToProto(max(cfg.WaitLimit-time.Since(start), time.Millisecond))
			}
			return svc.Lock().Acquire(ctx, req)
		})
	return resp, err
}

// acceptDetached returns the grant in resp, or releases it if it lacks the slots that l asks for.
func (c *Client) acceptDetached(ctx context.Context, l *request, resp *v1.AcquireResponse) (*Detached, error) {
	if resp.GetEnded() != v1.EndReason_END_REASON_UNSPECIFIED {
		return nil, &Error{Reason: ErrNotHolder, Ended: endReasonFromProto(resp.GetEnded()),
			Message: fmt.Sprintf("%s: the grant for this nonce has already ended", l.label()),
			Hint:    "acquire with another nonce"}
	}
	d := &Detached{GrantInfo: grantFromProto(resp.GetGrant()), SessionID: resp.GetSessionId()}
	if err := checkSlots(l.claims, session.ClaimsFromProto(resp.GetGrant().GetClaims())); err != nil {
		_, _ = c.ReleaseDetached(ctx, d.Ref()) // on failure, the grant expires with its TTL
		return nil, err
	}
	return d, nil
}

// RenewDetached restarts the TTL of a detached grant.
//
// It returns [ErrSessionExpired] if the grant has ended. It returns [ErrSessionNotFound] or
// [ErrNotHolder] if ref is wrong, ended long ago, or is outside the client's namespace (HF-5.3).
// It returns [ErrInvalidArgument] if ref names a cached grant (HF-32.18).
func (c *Client) RenewDetached(ctx context.Context, ref GrantRef) (*Detached, error) {
	resp, _, err := c.renewGrant(ctx, ref, 0)
	if err != nil {
		return nil, err
	}
	return &Detached{GrantInfo: grantFromProto(resp.GetGrant()), SessionID: ref.SessionID}, nil
}

// renewGrant renews a grant of any session, and returns the timing of the attempt that succeeded. Unless maxAttempt
// is 0, it caps the timeout of each attempt.
func (c *Client) renewGrant(ctx context.Context, ref GrantRef, maxAttempt time.Duration) (*v1.RenewResponse, transport.Timing, error) {
	req := &v1.RenewRequest{GrantId: ref.GrantID, SessionId: ref.SessionID, Namespace: c.cfg.namespace}
	opts := transport.CallOptions{Pool: transport.ControlPool, BypassBreaker: true, Limiter: transport.DetachedLimiter,
		Timeout: min(transport.AttemptTimeout, cmp.Or(maxAttempt, maxTimeout)), MaxTimeout: maxAttempt}
	var sent time.Duration
	resp, err := callSessionless(ctx, c, opts, fmt.Sprintf("renew grant %s", ref),
		func(ctx context.Context, svc *transport.Services) (*v1.RenewResponse, error) {
			sent = c.cfg.clock.Now()
			return svc.Lock().Renew(ctx, req)
		})
	if err == nil && resp.GetWasCached() { // HF-32.18
		err = &Error{Reason: ErrInvalidArgument, Field: "ref",
			Message: fmt.Sprintf("ref: grant %s is cached, so its reference may name an earlier use", ref),
			Hint:    "acquire that lock without the cached option, if it has to be used by its reference"}
	}
	return resp, transport.Timing{Sent: sent, RTT: c.cfg.clock.Now() - sent}, err
}

// ReleaseDetached releases a detached grant and returns its remaining re-entry depth. Retries are
// deduplicated, and continue for up to 5s even if ctx is done.
//
// It returns the same errors as [Client.RenewDetached], except that it succeeds if an attempt has an
// unknown outcome and a retry finds that the grant has ended.
func (c *Client) ReleaseDetached(ctx context.Context, ref GrantRef) (depth int, err error) {
	ctx, cancel := withReleaseGrace(ctx, c.cfg.callTimeout)
	defer cancel()
	req := &v1.ReleaseRequest{GrantId: ref.GrantID, SessionId: ref.SessionID, Namespace: c.cfg.namespace, RequestId: randomRequestID(),
		RefuseCached: true}
	opts := transport.CallOptions{Pool: transport.ControlPool, BypassBreaker: true,
		Limiter: transport.DetachedLimiter, Timeout: transport.AttemptTimeout}
	resp, err := callRemoval(ctx, c, opts, fmt.Sprintf("release grant %s", ref),
		func(ctx context.Context, svc *transport.Services) (*v1.ReleaseResponse, error) {
			return svc.Lock().Release(ctx, req)
		})
	return int(resp.GetDepth()), err
}

// randomRequestID returns a request ID for an implicit session, which has no counter because
// several processes may use it. The ID is far above 1, the ID of the session's acquire.
func randomRequestID() uint64 { return 1<<32 + rand.Uint64N(1<<62) }
