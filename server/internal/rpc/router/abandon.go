package router

import (
	"context"
	"time"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/ratelimit"
)

// abandonIfUndelivered cleans up after a sessionless acquire whose outcome does not reach the
// client (HF-4.12). err is the error of the acquire, or nil if it has a result.
//
// A client that chose the nonce can retry to recover a grant. If this node generated the nonce, a
// grant would be orphaned until its TTL expires:
//
//	outcome   client         client's nonce    generated nonce
//	unknown   disconnected   cancel the wait   cancel the wait, release any grant
//	unknown   connected      -                 cancel the wait, release any grant
//	known     disconnected   -                 release any grant
//
// If the outcome is unknown, a client whose credential was withdrawn counts as disconnected (HF-15.10).
func (r *Router) abandonIfUndelivered(ctx context.Context, acquire *lockcmd.Acquire, generatedNonce, withdrawn bool, err *v1.Error) {
	disconnected := ctx.Err() != nil
	mayBePending := err.GetReason() == apierror.OutcomeUnknown && (disconnected || withdrawn || generatedNonce)
	mayBeOrphaned := err == nil && disconnected && generatedNonce
	if !mayBePending && !mayBeOrphaned {
		return
	}
	if disconnected || r.stopping.Err() != nil {
		r.abandon(ctx, acquire, generatedNonce)
		return
	}
	// The client is still waiting for its error, so clean up in the background.
	go r.recoverPanic("cancel", func() { r.abandon(ctx, acquire, generatedNonce) })
}

// abandon cancels a sessionless acquire. If the lock was already granted and release is true, it
// releases the grant. The outage that lost the outcome may still be going on, so abandon retries
// until the wait limit and the TTL would have ended the acquire anyway.
func (r *Router) abandon(ctx context.Context, acquire *lockcmd.Acquire, release bool) {
	ctx = context.WithoutCancel(ctx)
	expired := time.After(time.Duration(acquire.WaitLimit+acquire.TTL) * time.Millisecond)
	for !r.tryAbandon(ctx, acquire, release) {
		select {
		case <-time.After(RequestTimeout):
		case <-expired:
			return
		case <-r.stopping.Done():
			return
		}
	}
}

func (r *Router) tryAbandon(ctx context.Context, acquire *lockcmd.Acquire, release bool) (done bool) {
	call := abandonCall(acquire)
	reply, err := r.RouteToLeader(ctx, call)
	result := reply.GetOperation().GetCancel()
	if err != nil || !release || result.GetOutcome() != v1.Outcome_OUTCOME_GRANTED {
		// The cancellation is throttled only if the leader has not admitted the acquire, or has
		// admitted several cancellations already.
		return err == nil || ratelimit.IsThrottled(err)
	}
	call.Call = &peerv1.Call_Operation{Operation: &v1.Operation{
		Operation: &v1.Operation_Release{Release: &v1.ReleaseRequest{
			GrantId: result.GetGrant().GetId(), SessionId: reply.GetAbandonedSessionId(), WaiveMinHold: true,
		}},
	}}
	_, err = r.RouteToLeader(ctx, call)
	return err == nil
}

// cancelOrphanedWait cancels a forwarded sessionless acquire whose follower disconnected and did
// not reattach. The cancellation is deliberately not forwarded: if this node has lost leadership,
// the follower may have reattached on the new leader.
func (r *Router) cancelOrphanedWait(ctx context.Context, acquire *lockcmd.Acquire) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), RequestTimeout)
	defer cancel()
	r.validateAndExecuteLocal(ctx, abandonCall(acquire))
}

// abandonCall omits the token ID, because the node must clean up even after a revoked token.
func abandonCall(acquire *lockcmd.Acquire) *peerv1.Call {
	id := &peerv1.Identity{Principal: acquire.Principal, Groups: acquire.Groups}
	return &peerv1.Call{Identity: id, Call: &peerv1.Call_Abandon{
		Abandon: &peerv1.Abandon{Namespace: acquire.Namespace, Nonce: acquire.Nonce},
	}}
}
