package rpc

import (
	"context"
	"strings"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
)

func (s clusterService) ClearRollback(ctx context.Context, _ *v1.ClearRollbackRequest) (*v1.ClearRollbackResponse, error) {
	var resp *v1.ClearRollbackResponse
	err := s.router.Recorded(ctx, guard.Caller(ctx).Principal, "rollback.clear", "", func() *v1.Error {
		resp = s.Members.ClearRollback(ctx)
		if failed := resp.GetFailedNodeIds(); len(failed) > 0 {
			return &v1.Error{Message: "not confirmed by " + strings.Join(failed, ", ")} // for the audit log
		}
		return nil
	})
	if resp == nil { // the start could not be recorded
		return nil, apierror.ToConnect(err)
	}
	return resp, nil
}

func (s peerService) ClearFindings(_ context.Context, req *peerv1.ClearFindingsRequest) (*peerv1.ClearFindingsResponse, error) {
	if req.GetNodeId() != s.NodeID {
		return nil, apierror.ToConnect(apierror.Invalid("node_id", "names another node", "this address belongs to "+s.NodeID))
	}
	cleared, err := s.Members.ClearOwnRollback()
	if err != nil {
		return nil, err
	}
	return &peerv1.ClearFindingsResponse{Cleared: cleared}, nil
}
