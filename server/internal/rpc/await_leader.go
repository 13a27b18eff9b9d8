package rpc

import (
	"context"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// awaitLeaderTimeout is below the idle timeouts of common proxies.
const awaitLeaderTimeout = 10 * time.Second

// AwaitLeader reads only local Raft state, so it works while the leader is unresponsive (HF-10.3).
func (s clusterService) AwaitLeader(ctx context.Context, r *v1.AwaitLeaderRequest) (*v1.AwaitLeaderResponse, error) {
	changed := s.Node.News()
	if ref := s.leaderAfter(r.GetAfterTerm()); ref != nil {
		return &v1.AwaitLeaderResponse{Cluster: ref}, nil
	}
	if refusal := s.Budget.stay(callBytes); refusal != nil {
		return nil, connectError(refusal)
	}
	defer s.Budget.leave(callBytes)
	timeout := time.After(awaitLeaderTimeout)
	for {
		select {
		case <-changed:
			changed = s.Node.News()
			if ref := s.leaderAfter(r.GetAfterTerm()); ref != nil {
				return &v1.AwaitLeaderResponse{Cluster: ref}, nil
			}
		case <-timeout:
			if ref := s.leaderAfter(0); ref != nil {
				return &v1.AwaitLeaderResponse{Cluster: ref}, nil
			}
			return nil, connectError(noQuorum())
		case <-s.stopping.Done():
			return nil, connectError(fail(v1.ErrorReason_ERROR_REASON_SHUTTING_DOWN, s.NodeID))
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// leaderAfter returns nil unless this node is the leader or knows the leader of a later term.
func (s *Services) leaderAfter(term uint64) *v1.ClusterRef {
	// Raft forgets the leader before it raises the term, so a leader read second is not of an earlier term.
	current := s.Node.Term()
	if id, _ := s.Node.Leader(); id == "" || id != s.NodeID && current <= term {
		return nil
	}
	ref := s.clusterRef()
	ref.Term = current
	return ref
}
