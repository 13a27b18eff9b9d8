package router

import (
	"context"
	"slices"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/admission"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/ratelimit"
)

// smallResponseBytes is the response allowance up to which a batch needs no reservation.
const smallResponseBytes = 8 << 10

// reserveResponse sets memory aside for the response to a large batch (HF-16.10).
func (r *Router) reserveResponse(ctx context.Context, call *peerv1.Call) *v1.Error {
	allowance := protoconv.ResponseAllowance(call.GetExecute())
	if allowance <= smallResponseBytes {
		return nil
	}
	return r.Budget.ReserveBatch(ctx, admission.Tenant{Principal: call.GetIdentity().GetPrincipal()}, allowance)
}

func (r *Router) tenantOf(command lockcmd.Command) admission.Tenant {
	principal, _ := command.Sender()
	return admission.Tenant{Principal: principal, Namespace: r.Limits.NamespaceOfCommand(command)}
}

// throttledReply returns the reply to a call of which no command was admitted. The response to a
// batch has no deadlines, because the session was not renewed.
func (r *Router) throttledReply(call *peerv1.Call, ticket ratelimit.Ticket) *peerv1.Reply {
	if call.GetExecute() == nil {
		return protoconv.ErrorReply(ticket.Rejections[0])
	}
	resp := &v1.ExecuteResponse{Cluster: r.localCluster()}
	insertThrottled(resp, ticket)
	return &peerv1.Reply{Reply: &peerv1.Reply_Execute{Execute: resp}}
}

// insertThrottled completes a response that has only the results of the admitted operations.
func insertThrottled(resp *v1.ExecuteResponse, ticket ratelimit.Ticket) {
	if ticket.Rejections == nil {
		return
	}
	admitted := resp.GetResults()
	resp.Results = make([]*v1.OperationResult, len(ticket.Rejections))
	for i, rejection := range ticket.Rejections {
		if rejection != nil {
			resp.Results[i] = protoconv.ErrorResult(rejection)
		} else {
			resp.Results[i], admitted = admitted[0], admitted[1:]
		}
	}
}

func hasThrottled(reply *peerv1.Reply) bool {
	return slices.ContainsFunc(reply.GetExecute().GetResults(), func(result *v1.OperationResult) bool {
		return result.GetError().GetReason() == apierror.RateLimited
	})
}
