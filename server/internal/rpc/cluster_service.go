package rpc

import (
	"cmp"
	"context"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/admission"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/redact"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/router"
)

// awaitLeaderTimeout bounds the AwaitLeader long poll. It is below the idle timeouts of common
// proxies.
const awaitLeaderTimeout = 10 * time.Second

// Doctor diagnoses the cluster (HF-26.9).
type Doctor interface {
	// Diagnose examines all members. The findings name API tokens and tenants only if withNames is set.
	Diagnose(ctx context.Context, withNames bool) (*v1.DiagnoseResponse, error)
	// Examine tests this node for another node's Diagnose.
	Examine(context.Context, *peerv1.ExamineRequest) (*peerv1.ExamineResponse, error)
}

// clusterService implements holdfast.v1.ClusterService. The methods are documented in
// cluster.proto.
type clusterService struct{ *Services }

// GetStatus returns this node's view of the cluster. It does not need a quorum.
func (s clusterService) GetStatus(ctx context.Context, _ *v1.GetStatusRequest) (*v1.GetStatusResponse, error) {
	// Each call polls every member and locks the table, so only monitors are unlimited (HF-16.6).
	if err := s.admitRead(ctx, guard.Requirement{Action: policy.Monitor}); err != nil {
		return nil, apierror.ToConnect(err)
	}
	access, err := s.Guard.Authorize(ctx, guard.Requirement{})
	if err != nil {
		return nil, apierror.ToConnect(err)
	}
	resp := s.Status(ctx)
	if !access.AllowsCluster(policy.Monitor) {
		return redact.Status(resp), nil
	}
	return resp, nil
}

// Status polls the members and returns this node's view of the cluster. It authorizes nothing.
func (s *Services) Status(ctx context.Context) *v1.GetStatusResponse {
	resp := &v1.GetStatusResponse{Cluster: s.router.ClusterRef()}
	s.Node.View(func(t locktable.Table) {
		status := t.Status()
		resp.Stamp = protoconv.TableStamp(t)
		resp.SemanticsVersion = status.SemanticsVersion
		resp.Sessions = uint64(status.Sessions)
		resp.Grants = uint64(status.Grants)
		resp.Waiting = uint64(status.Waiting)
		resp.MemoryFull = status.MemoryFull
		if status.GraceRemaining > 0 {
			resp.GraceRemaining = durationpb.New(time.Duration(status.GraceRemaining) * time.Millisecond)
			resp.GraceCause = v1.GraceCause(status.GraceCause)
		}
		if lead := t.TokenLead(time.Now().UnixMicro()); lead > 0 {
			resp.TokenLead = durationpb.New(time.Duration(lead) * time.Millisecond)
		}
	})
	s.Members.Status(ctx, resp)
	return resp
}

func (s clusterService) EndGracePeriod(ctx context.Context, req *v1.EndGracePeriodRequest) (*v1.EndGracePeriodResponse, error) {
	reply, err := s.route(ctx, &peerv1.Call{Call: &peerv1.Call_EndGracePeriod{EndGracePeriod: req}})
	return reply.GetEndGracePeriod(), apierror.ToConnect(err)
}

// Diagnose uses this node's copy of the policy, so that it works without a quorum (HF-15.9).
func (s clusterService) Diagnose(ctx context.Context, _ *v1.DiagnoseRequest) (*v1.DiagnoseResponse, error) {
	need := guard.Requirement{Action: policy.Monitor}
	if err := s.admitRead(ctx, need); err != nil {
		return nil, apierror.ToConnect(err)
	}
	access, err := s.Guard.Authorize(ctx, need)
	if err != nil {
		return nil, apierror.ToConnect(err)
	}
	return s.Doctor.Diagnose(ctx, access.AllowsCluster(policy.Audit))
}

func (s clusterService) AddMember(ctx context.Context, req *v1.AddMemberRequest) (*v1.AddMemberResponse, error) {
	if err := cmp.Or(protoconv.CheckNodeID(req.GetNodeId()), protoconv.CheckPeerAddress(req.GetPeerAddress())); err != nil {
		return nil, apierror.ToConnect(err)
	}
	resp, err := s.routeChange(ctx, &peerv1.AdminRequest{Call: &peerv1.AdminRequest_AddMember{AddMember: req}})
	return resp.GetAddMember(), apierror.ToConnect(err)
}

func (s clusterService) PromoteMember(
	ctx context.Context, req *v1.PromoteMemberRequest,
) (*v1.PromoteMemberResponse, error) {
	if err := protoconv.CheckNodeID(req.GetNodeId()); err != nil {
		return nil, apierror.ToConnect(err)
	}
	resp, err := s.routeChange(ctx, &peerv1.AdminRequest{Call: &peerv1.AdminRequest_PromoteMember{PromoteMember: req}})
	return resp.GetPromoteMember(), apierror.ToConnect(err)
}

func (s clusterService) RemoveMember(
	ctx context.Context, req *v1.RemoveMemberRequest,
) (*v1.RemoveMemberResponse, error) {
	if err := protoconv.CheckNodeID(req.GetNodeId()); err != nil {
		return nil, apierror.ToConnect(err)
	}
	resp, err := s.routeChange(ctx, &peerv1.AdminRequest{Call: &peerv1.AdminRequest_RemoveMember{RemoveMember: req}})
	return resp.GetRemoveMember(), apierror.ToConnect(err)
}

func (s clusterService) ReadmitMember(
	ctx context.Context, req *v1.ReadmitMemberRequest,
) (*v1.ReadmitMemberResponse, error) {
	if err := protoconv.CheckNodeID(req.GetNodeId()); err != nil {
		return nil, apierror.ToConnect(err)
	}
	resp, err := s.routeChange(ctx, &peerv1.AdminRequest{Call: &peerv1.AdminRequest_ReadmitMember{ReadmitMember: req}})
	return resp.GetReadmitMember(), apierror.ToConnect(err)
}

func (s clusterService) TransferLeadership(
	ctx context.Context, req *v1.TransferLeadershipRequest,
) (*v1.TransferLeadershipResponse, error) {
	if id := req.GetNodeId(); id != "" { // Without an ID, the leader chooses its successor.
		if err := protoconv.CheckNodeID(id); err != nil {
			return nil, apierror.ToConnect(err)
		}
	}
	resp, err := s.routeChange(ctx,
		&peerv1.AdminRequest{Call: &peerv1.AdminRequest_TransferLeadership{TransferLeadership: req}})
	return resp.GetTransferLeadership(), apierror.ToConnect(err)
}

func (s clusterService) routeChange(ctx context.Context, req *peerv1.AdminRequest) (*peerv1.AdminResponse, *v1.Error) {
	req.Identity = guard.Forward(ctx)
	return s.router.RouteMembershipChange(ctx, req)
}

// AwaitLeader reads only local Raft state, so it works while the leader is unresponsive (HF-10.3).
func (s clusterService) AwaitLeader(ctx context.Context, req *v1.AwaitLeaderRequest) (*v1.AwaitLeaderResponse, error) {
	changed := s.Node.LeaderChanged()
	if ref := s.leaderAfter(req.GetAfterTerm()); ref != nil {
		return &v1.AwaitLeaderResponse{Cluster: ref}, nil
	}
	release, rejection := s.Budget.Reserve(ctx, admission.Tenant{Principal: guard.Caller(ctx).Principal})
	if rejection != nil {
		return nil, apierror.ToConnect(rejection)
	}
	defer release()
	timeout := time.After(awaitLeaderTimeout)
	for {
		select {
		case <-changed:
			changed = s.Node.LeaderChanged()
			if ref := s.leaderAfter(req.GetAfterTerm()); ref != nil {
				return &v1.AwaitLeaderResponse{Cluster: ref}, nil
			}
		case <-timeout:
			if ref := s.leaderAfter(0); ref != nil {
				return &v1.AwaitLeaderResponse{Cluster: ref}, nil
			}
			return nil, apierror.ToConnect(router.NoQuorumError())
		case <-s.router.Stopping().Done():
			return nil, apierror.ToConnect(apierror.New(apierror.ShuttingDown, s.NodeID))
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// leaderAfter returns nil unless this node is the leader or knows the leader of a later term.
func (s clusterService) leaderAfter(term uint64) *v1.ClusterRef {
	// Read the term first. Raft clears the leader before it increments the term, so the leader
	// read afterwards cannot belong to an earlier term.
	current := s.Node.Term()
	if id, _ := s.Node.Leader(); id == "" || id != s.NodeID && current <= term {
		return nil
	}
	ref := s.router.ClusterRef()
	ref.Term = current
	return ref
}
