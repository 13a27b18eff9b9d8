package rpc

import (
	"context"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1/peerv1connect"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/replication/recovery"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
)

// Standby takes part in promotions. Its methods return Connect errors.
type Standby interface {
	peerv1connect.PromotionServiceHandler
	// Promote starts a promotion for an authorized and valid request, which it may modify.
	Promote(ctx context.Context, req *v1.PromoteStandbyRequest, principal string) (*v1.PromoteStandbyResponse, error)
}

// PromoteStandby runs without a quorum only for the administrators in the node's configuration. Other
// callers are authorized by the latest policy, because a standby may have missed a revocation (HF-25.7).
func (s clusterService) PromoteStandby(ctx context.Context, req *v1.PromoteStandbyRequest) (*v1.PromoteStandbyResponse, error) {
	if req.GetGrace() == nil {
		req.Grace = durationpb.New(recovery.DefaultGrace)
	}
	if err := protoconv.CheckPromotion(req); err != nil {
		return nil, apierror.ToConnect(err)
	}
	if s.Standby == nil {
		return nil, apierror.ToConnect(&v1.Error{
			Reason: apierror.InvalidArgument, Message: "node " + s.NodeID + " is not a standby", Hint: "send the request to a standby",
		})
	}
	return s.Standby.Promote(ctx, req, guard.Caller(ctx).Principal)
}
