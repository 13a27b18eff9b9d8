package membership

import (
	"errors"
	"fmt"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/router"
)

// JoinError reports that discovery was cancelled while the node was waiting for a cluster.
type JoinError struct{ Err error }

func (e *JoinError) Error() string {
	return fmt.Sprintf("failed to join or bootstrap a cluster: %v", e.Err)
}

func (e *JoinError) Unwrap() error { return e.Err }

// Hint suggests a fix to the operator.
func (e *JoinError) Hint() string {
	return "check that --join lists the peer addresses (client port + 1) of running nodes"
}

// SafetyError reports that the node must not run, because it could grant conflicting locks.
type SafetyError struct{ Message, hint string }

func (e *SafetyError) Error() string { return e.Message }

// Hint suggests a fix to the operator.
func (e *SafetyError) Hint() string { return e.hint }

// invalidFieldError returns the error with which Manager rejects a request field. limit describes
// the accepted values or the remedy, and may be empty.
func invalidFieldError(field, problem, limit string) error {
	return apierror.Wrap(apierror.Invalid(field, problem, limit))
}

// changeNotStartedError returns the error for a membership change that timed out before it started.
func changeNotStartedError() error {
	detail := router.NoQuorumError()
	detail.Message = "the leader could not start the membership change in time"
	detail.Hint = "the request had no effect; another change may be in progress: check `holdfast cluster status`"
	return apierror.Wrap(detail)
}

// notLeaderError returns the error for a membership change on a node that is not the leader.
func notLeaderError(nodeID string) error {
	return apierror.Wrap(apierror.New(apierror.NotLeader, nodeID))
}

// toAPIError converts an error from a membership change. It returns nil if err is nil.
func (m *Manager) toAPIError(err error, nodeID string) error {
	var behind *raftnode.NotCaughtUpError
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raftnode.ErrNotMember):
		return invalidFieldError("node_id", nodeID+" is not a member of this cluster", "`holdfast cluster status` lists the members")
	case errors.Is(err, raftnode.ErrLastVoter):
		return invalidFieldError("node_id", nodeID+" is the last voter", "a cluster needs at least one voter")
	case errors.Is(err, raftnode.ErrStillLeader):
		return invalidFieldError("node_id", fmt.Sprintf("%s was not removed: %v", nodeID, err), "try again when the other voters have caught up")
	case errors.Is(err, raftnode.ErrUnresponsive):
		return invalidFieldError("node_id", nodeID+" is not responding to the leader", "restart the node, or remove it if it is permanently lost")
	case errors.Is(err, raftnode.ErrNonVoting):
		return invalidFieldError("node_id", fmt.Sprintf("%s is a %s, which never votes", nodeID, datadir.KindOf(nodeID)),
			"to add a voter, start a regular node with an empty data directory")
	case errors.As(err, &behind):
		return invalidFieldError("node_id", fmt.Sprintf("%s is %d entries behind", nodeID, behind.Behind),
			"try again when the node has caught up")
	case errors.Is(err, raftnode.ErrNotLeader):
		return notLeaderError(m.node.ID())
	case errors.Is(err, raftnode.ErrNotDone):
		return changeNotStartedError()
	}
	return apierror.Wrap(router.OutcomeUnknownError(err))
}
