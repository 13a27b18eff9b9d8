package router

import (
	"cmp"
	"context"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
)

// RouteMembershipChange executes a membership change or leadership transfer on the leader, waiting
// for an election if necessary (HF-10.2). A change with an unknown outcome is not retried; the
// operator must check the cluster's status and decide.
func (r *Router) RouteMembershipChange(ctx context.Context, req *peerv1.AdminRequest) (*peerv1.AdminResponse, *v1.Error) {
	retry := r.newRetrier()
	for {
		resp, err := r.attemptMembershipChange(ctx, req)
		if err == nil {
			return resp, nil
		}
		if err.GetReason() == apierror.OutcomeUnknown {
			err.Hint = "run `holdfast cluster status` to see whether the change took effect"
		}
		if !isUnavailable(err) || !retry.next(ctx, err) {
			return nil, err
		}
	}
}

func (r *Router) attemptMembershipChange(ctx context.Context, req *peerv1.AdminRequest) (*peerv1.AdminResponse, *v1.Error) {
	if r.Proposer.IsLeader() {
		return r.changeMembershipLocal(ctx, req)
	}
	addr := r.remoteLeaderAddr()
	if addr == "" {
		return nil, NoQuorumError()
	}
	resp, err := r.Peers.Client(addr).Admin(ctx, req)
	if err != nil {
		return nil, r.peerError(err)
	}
	return resp, resp.GetError()
}

// ServeMembershipChange executes a membership change that another node sent.
func (r *Router) ServeMembershipChange(ctx context.Context, req *peerv1.AdminRequest) *peerv1.AdminResponse {
	r.waitUntilLeaderReady(ctx)
	resp, err := r.changeMembershipLocal(ctx, req)
	if err != nil {
		return &peerv1.AdminResponse{Reply: &peerv1.AdminResponse_Error{Error: err}}
	}
	return resp
}

func (r *Router) changeMembershipLocal(ctx context.Context, req *peerv1.AdminRequest) (*peerv1.AdminResponse, *v1.Error) {
	if !r.Proposer.IsLeader() {
		return nil, r.notLeaderError()
	}
	if err := r.authorizeMembershipChange(ctx, req); err != nil {
		return nil, err
	}
	var resp *peerv1.AdminResponse
	action, target := describeMembershipChange(req)
	err := r.Recorded(ctx, req.GetIdentity().GetPrincipal(), action, target, func() (err *v1.Error) {
		resp, err = r.changeMembership(ctx, req)
		return err
	})
	return resp, err
}

// describeMembershipChange returns the action and target for the audit log.
func describeMembershipChange(req *peerv1.AdminRequest) (action, target string) {
	switch call := req.GetCall().(type) {
	case *peerv1.AdminRequest_AddMember:
		return "member.add", call.AddMember.GetNodeId()
	case *peerv1.AdminRequest_MoveMember:
		return "member.move", call.MoveMember.GetNodeId()
	case *peerv1.AdminRequest_PromoteMember:
		return "member.promote", call.PromoteMember.GetNodeId()
	case *peerv1.AdminRequest_RemoveMember:
		return "member.remove", call.RemoveMember.GetNodeId()
	case *peerv1.AdminRequest_ReadmitMember:
		return "member.readmit", call.ReadmitMember.GetNodeId()
	case *peerv1.AdminRequest_TransferLeadership:
		return "leader.transfer", call.TransferLeadership.GetNodeId()
	}
	return "member.unknown", ""
}

func (r *Router) changeMembership(ctx context.Context, req *peerv1.AdminRequest) (*peerv1.AdminResponse, *v1.Error) {
	resp := &peerv1.AdminResponse{}
	var err error
	switch call := req.GetCall().(type) {
	case *peerv1.AdminRequest_AddMember:
		id, addr := call.AddMember.GetNodeId(), call.AddMember.GetPeerAddress()
		if invalid := cmp.Or(protoconv.CheckNodeID(id), protoconv.CheckPeerAddress(addr)); invalid != nil {
			return nil, invalid
		}
		err = r.Members.Add(ctx, id, addr)
		resp.Reply = &peerv1.AdminResponse_AddMember{AddMember: &v1.AddMemberResponse{Cluster: r.localCluster()}}
	case *peerv1.AdminRequest_MoveMember:
		addr := call.MoveMember.GetPeerAddress()
		if invalid := protoconv.CheckPeerAddress(addr); invalid != nil {
			return nil, invalid
		}
		err = r.Members.Move(ctx, call.MoveMember.GetNodeId(), addr)
	case *peerv1.AdminRequest_PromoteMember:
		err = r.Members.Promote(ctx, call.PromoteMember.GetNodeId())
		resp.Reply = &peerv1.AdminResponse_PromoteMember{PromoteMember: &v1.PromoteMemberResponse{}}
	case *peerv1.AdminRequest_RemoveMember:
		err = r.Members.Remove(ctx, call.RemoveMember.GetNodeId())
		resp.Reply = &peerv1.AdminResponse_RemoveMember{RemoveMember: &v1.RemoveMemberResponse{}}
	case *peerv1.AdminRequest_ReadmitMember:
		err = r.Members.Readmit(ctx, call.ReadmitMember.GetNodeId())
		resp.Reply = &peerv1.AdminResponse_ReadmitMember{ReadmitMember: &v1.ReadmitMemberResponse{}}
	case *peerv1.AdminRequest_TransferLeadership:
		transfer := &v1.TransferLeadershipResponse{}
		transfer.LeaderId, err = r.Members.Transfer(ctx, call.TransferLeadership.GetNodeId())
		resp.Reply = &peerv1.AdminResponse_TransferLeadership{TransferLeadership: transfer}
	default:
		return nil, apierror.Invalid("call", "missing or unsupported", "")
	}
	return resp, apierror.FromError(err)
}
