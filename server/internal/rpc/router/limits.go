package router

import (
	"context"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/admission"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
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
