package router

import (
	"cmp"
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/redact"
)

// sender returns the identity for the commands of a call. A follower forwards all groups, because only
// the leader is certain to know which of them the policy uses.
func (r *Router) sender(id *peerv1.Identity) protoconv.Sender {
	return protoconv.Sender{Principal: id.GetPrincipal(), Groups: r.Guard.Policy().RelevantGroups(id.GetGroups())}
}

// hasStaleGroups reports whether a command must be built again, because the policy now uses other groups
// of its sender. A node that has just restarted, for example, applies its policy only after an election.
func (r *Router) hasStaleGroups(id *peerv1.Identity, command lockcmd.Command) bool {
	_, groups := command.Sender()
	return len(groups) < len(id.GetGroups()) && !slices.Equal(groups, r.sender(id).Groups)
}

// checkSender checks the identity of a call that this node is about to execute. Only a ready leader has
// applied every revocation that has been acknowledged (HF-15.6).
func (r *Router) checkSender(ctx context.Context, id *peerv1.Identity) *v1.Error {
	if id.GetTokenId() != "" && !r.Proposer.IsLeader() {
		return r.notLeaderError()
	}
	return r.Guard.CheckForwarded(ctx, id)
}

// authorizeMembershipChange requires the operate action, unless a node is registering itself.
func (r *Router) authorizeMembershipChange(ctx context.Context, req *peerv1.AdminRequest) *v1.Error {
	member := cmp.Or(req.GetAddMember().GetNodeId(), req.GetMoveMember().GetNodeId())
	if member != "" && req.GetIdentity().GetPrincipal() == guard.NodeIdentity(member).GetPrincipal() {
		return nil
	}
	_, err := r.Guard.Authorize(guard.WithForwarded(ctx, req.GetIdentity()), guard.Requirement{Action: policy.Operate})
	return err
}

// redact hides the blockers and cycle steps in response that the caller may not read (HF-15.8). The
// commands of a call share one session, and therefore one namespace.
func (r *Router) redact(id *peerv1.Identity, response proto.Message, applied ...protoconv.Applied) {
	i := slices.IndexFunc(applied, func(a protoconv.Applied) bool { return len(a.Blockers) > 0 || len(a.Cycle) > 0 })
	if i >= 0 {
		access := r.Guard.Policy().For(id.GetPrincipal(), id.GetGroups())
		redact.Filter{Access: access, Namespace: applied[i].Namespace}.Response(response)
	}
}

// interruptedError reports a blocking call that lost its credential. The request may have been queued or
// granted, so the error cannot be UNAUTHENTICATED, which promises no effect (HF-7.3).
func interruptedError(cause *v1.Error) *v1.Error {
	return apierror.WithHint(apierror.New(apierror.OutcomeUnknown, cause.GetMessage()),
		"retry with a valid credential and the same request ID or nonce to get the result")
}
