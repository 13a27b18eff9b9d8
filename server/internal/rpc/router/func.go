package router

import (
	"context"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// RouteFunc calls local if this node is the leader, and otherwise remote with the leader's peer address.
// It waits for an election if necessary, and retries only attempts that had no effect.
func (r *Router) RouteFunc(ctx context.Context, local func() *v1.Error, remote func(ctx context.Context, addr string) error) *v1.Error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for retry := r.newRetrier(); ; {
		var failure *v1.Error
		if addr := r.remoteLeaderAddr(); r.Proposer.IsLeader() {
			failure = local()
		} else if addr == "" {
			failure = NoQuorumError()
		} else if err := remote(r.cancelOnLeaderChange(ctx, addr), addr); err != nil {
			failure = r.peerError(err)
		}
		if !isUnavailable(failure) || !retry.next(ctx, failure) {
			return failure
		}
	}
}

// LocalError converts an error that is nil, wraps an API error, or comes from the proposer.
func (r *Router) LocalError(err error) *v1.Error {
	if err == nil {
		return nil
	}
	return r.submitError(err)
}
