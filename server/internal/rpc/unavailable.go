package rpc

import (
	"fmt"
	"net/http"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// Errors for requests that had no effect because this node could not serve them in time (HF-10.2).

// notCommitted is the error for a request that timed out waiting for the Raft log.
func (s *Services) notCommitted() *v1.Error {
	detail := noQuorum()
	if leader, _ := s.Node.Leader(); leader != "" {
		detail.Message = fmt.Sprintf("leader %s did not commit the request in time", leader)
		detail.Hint = "nothing was done; check the leader's load and disk latency, and that it reaches a majority of the nodes"
	}
	return detail
}

// notApplied is the error for a read whose index is committed but was not applied here in time.
func (s *Services) notApplied(index uint64) *v1.Error {
	if s.stopping.Err() != nil {
		return fail(v1.ErrorReason_ERROR_REASON_SHUTTING_DOWN, s.NodeID)
	}
	return s.redirect(fmt.Sprintf("node %s is behind the leader: it did not apply index %d in time", s.NodeID, index))
}

// notForwarded is the error for a request that timed out before this node sent it to the leader.
func (s *Services) notForwarded() *v1.Error {
	return s.redirect("the request timed out in the forwarding queue of node " + s.NodeID)
}

// redirect sends the caller to the leader, if another node is known to lead.
func (s *Services) redirect(message string) *v1.Error {
	if _, addr := s.otherLeader(); addr == "" {
		return s.notCommitted()
	}
	detail := s.notLeader()
	detail.Message = message
	return detail
}

// WriteNoCluster rejects a client request, in the protocol it uses, on a node that has no cluster yet.
func WriteNoCluster(w http.ResponseWriter, r *http.Request, reason string) {
	detail := noQuorum()
	detail.Message = "this node has no cluster yet: " + reason
	detail.Hint = "nothing was done; start the other nodes, and check --join and --bootstrap-expect"
	w.Header().Set("Connection", "close") // behind a load balancer, the retry may reach another node
	_ = connect.NewErrorWriter().Write(w, r, connectError(detail))
}
