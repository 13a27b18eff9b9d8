package rpc

import (
	"context"
	"fmt"
	"strconv"

	"connectrpc.com/connect/v2"

	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/router"
)

// MinEpochHeader carries the highest epoch that a client has seen (HF-11.21).
const MinEpochHeader = "Holdfast-Min-Epoch"

// epochInterceptor rejects the requests of clients that have moved to a later incarnation. Checking
// responses in the client is not enough: the request would already have taken effect, and errors such
// as SESSION_NOT_FOUND do not identify their epoch.
type epochInterceptor struct {
	cluster func() (id string, epoch uint32)
}

func (i epochInterceptor) wrap(next connect.ServerFunc) connect.ServerFunc {
	return func(ctx context.Context, spec connect.Spec, stream connect.ServerStream) error {
		info, _ := connect.CallInfoForServerContext(ctx)
		if err := i.check(spec, info.RequestHeader()); err != nil {
			return err
		}
		return next(ctx, spec, stream)
	}
}

// check exempts GetStatus, with which an operator finds the nodes of an old incarnation.
func (i epochInterceptor) check(spec connect.Spec, header *connect.Header) error {
	text := header.Get(MinEpochHeader)
	if text == "" || spec.Procedure == holdfastv1connect.ClusterServiceGetStatusProcedure {
		return nil
	}
	required, err := strconv.ParseUint(text, 10, 32)
	if err != nil {
		return apierror.ToConnect(apierror.Invalid(MinEpochHeader, "malformed header", "a decimal number below 2^32"))
	}
	_, epoch := i.cluster()
	if uint64(epoch) >= required {
		return nil
	}
	detail := router.NoQuorumError()
	detail.Message = fmt.Sprintf("this node is in epoch %d, but the client has seen epoch %d", epoch, required)
	detail.Hint = "the request had no effect; unless the node is still starting, it serves state from before a recovery: stop it"
	return apierror.ToConnect(detail)
}
