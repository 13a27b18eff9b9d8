package router

import (
	"errors"
	"fmt"
	"strings"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// ErrNotSent marks a failure to connect to a peer. The request certainly had no effect.
var ErrNotSent = errors.New("no connection")

// submitError converts an error from the proposer, preserving the distinction between "no effect"
// and "outcome unknown" (HF-7.3).
func (r *Router) submitError(err error) *v1.Error {
	var limited *proposer.RateLimitedError
	switch {
	case errors.Is(err, proposer.ErrOutcomeUnknown):
		return OutcomeUnknownError(err)
	case errors.Is(err, proposer.ErrNotLeader):
		return r.notLeaderError()
	case errors.Is(err, proposer.ErrNoQuorum):
		return r.commitTimeoutError()
	case errors.Is(err, proposer.ErrShuttingDown):
		return apierror.New(apierror.ShuttingDown, r.NodeID)
	case errors.As(err, &limited):
		return apierror.New(apierror.RateLimited, limited.Error())
	case apierror.Detail(err) != nil: // from a wrapper of the proposer; last, because the errors above may wrap one as their cause
		return apierror.Detail(err)
	}
	r.Logger.Error("unexpected error from the proposer", "error", err)
	return OutcomeUnknownError(err)
}

// peerError converts the error of an RPC to the leader. A transport failure leaves the outcome
// unknown unless the connection was never established (HF-7.3).
func (r *Router) peerError(err error) *v1.Error {
	if errors.Is(err, ErrNotSent) {
		return r.notLeaderError()
	}
	if detail := apierror.Detail(err); detail != nil {
		return detail
	}
	return apierror.New(apierror.OutcomeUnknown, "lost the connection to the leader")
}

// OutcomeUnknownError returns the error for a command that may have committed. It includes the
// explanation that follows proposer.ErrOutcomeUnknown in cause, and otherwise reports a timeout.
func OutcomeUnknownError(cause error) *v1.Error {
	explanation := "timed out waiting for the result"
	prefix := proposer.ErrOutcomeUnknown.Error() + ": "
	if cause != nil && strings.HasPrefix(cause.Error(), prefix) {
		explanation = strings.ReplaceAll(cause.Error(), prefix, "") // raftnode adds the same prefix
	}
	return apierror.New(apierror.OutcomeUnknown, explanation)
}

// NoQuorumError returns the error for a request that had no effect because no leader is known.
func NoQuorumError() *v1.Error { return apierror.New(apierror.NoQuorum, RequestTimeout) }

func (r *Router) notLeaderError() *v1.Error {
	detail := apierror.New(apierror.NotLeader, r.NodeID)
	detail.Leader = r.remoteLeaderURL()
	if detail.Leader != "" {
		detail.Hint = "the leader is at " + detail.Leader
	}
	return detail
}

// commitTimeoutError reports a request that timed out waiting for the Raft log.
func (r *Router) commitTimeoutError() *v1.Error {
	detail := NoQuorumError()
	if leader, _ := r.Node.Leader(); leader != "" {
		detail.Message = fmt.Sprintf("leader %s did not commit the request in time", leader)
		detail.Hint = "the request had no effect; check the leader's load and disk latency, and that it reaches a majority of the nodes"
	}
	return detail
}

// applyTimeoutError reports a read whose index is committed but was not applied here in time.
func (r *Router) applyTimeoutError(index uint64) *v1.Error {
	if r.stopping.Err() != nil {
		return apierror.New(apierror.ShuttingDown, r.NodeID)
	}
	return r.redirectError(fmt.Sprintf("node %s is behind the leader: it did not apply index %d in time", r.NodeID, index))
}

// forwardTimeoutError reports a request that timed out before this node sent it to the leader.
func (r *Router) forwardTimeoutError() *v1.Error {
	return r.redirectError("the request timed out in the forwarding queue of node " + r.NodeID)
}

// redirectError refers the client to the leader, if the leader is another node.
func (r *Router) redirectError(message string) *v1.Error {
	if r.remoteLeaderAddr() == "" {
		return r.commitTimeoutError()
	}
	detail := r.notLeaderError()
	detail.Message = message
	return detail
}
