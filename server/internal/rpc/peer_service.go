package rpc

import (
	"context"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/router"
)

// peerService implements holdfast.peer.v1.PeerService for the other nodes. Its methods never retry
// or forward; the calling node decides whether and where to try again.
type peerService struct{ *Services }

func (s peerService) Describe(_ context.Context, req *peerv1.DescribeRequest) (*peerv1.DescribeResponse, error) {
	return s.Members.Describe(req), nil
}

func (s peerService) Forward(ctx context.Context, req *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
	return &peerv1.ForwardResponse{Replies: s.router.ServeForward(router.WithUpstreamDelay(ctx, req.GetDelay()), req.GetCalls())}, nil
}

func (s peerService) Await(ctx context.Context, req *peerv1.AwaitRequest) (*peerv1.AwaitResponse, error) {
	return s.router.ServeAwait(router.WithUpstreamDelay(ctx, req.GetDelay()), req), nil
}

func (s peerService) Admin(ctx context.Context, req *peerv1.AdminRequest) (*peerv1.AdminResponse, error) {
	return s.router.ServeMembershipChange(ctx, req), nil
}

func (s peerService) StateHash(
	_ context.Context, req *peerv1.StateHashRequest,
) (*peerv1.StateHashResponse, error) {
	return &peerv1.StateHashResponse{Checkpoints: s.Members.ExchangeHashes(req.GetCheckpoints()), NodeId: s.NodeID}, nil
}

func (s peerService) ReadIndex(ctx context.Context, _ *peerv1.ReadIndexRequest) (*peerv1.ReadIndexResponse, error) {
	index, err := s.router.ServeReadIndex(ctx)
	if err != nil {
		return nil, apierror.ToConnect(err)
	}
	return &peerv1.ReadIndexResponse{Index: index}, nil
}

func (s peerService) Examine(ctx context.Context, req *peerv1.ExamineRequest) (*peerv1.ExamineResponse, error) {
	return s.Doctor.Examine(ctx, req)
}

// Removed reports whether a node has been removed from the cluster. A removed node shuts down
// permanently, so only a confirmed leader with an up-to-date configuration may respond.
func (s peerService) Removed(ctx context.Context, req *peerv1.RemovedRequest) (*peerv1.RemovedResponse, error) {
	if err := s.router.ConfirmLeadership(ctx); err != nil {
		return nil, apierror.ToConnect(err)
	}
	return &peerv1.RemovedResponse{Removed: !s.Members.Has(req.GetNodeId())}, nil
}
