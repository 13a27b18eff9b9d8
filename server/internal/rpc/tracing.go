package rpc

import (
	"context"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/telemetry/tracing"
)

// tracingInterceptor records the spans of unary RPCs. Streams last for hours and are not traced.
func tracingInterceptor(tracer *tracing.Tracer) connect.UnaryInterceptorFunc {
	return func(next connect.UnaryFunc) connect.UnaryFunc {
		if tracer == nil {
			return next
		}
		return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
			batch, _ := req.Any().(*v1.ExecuteRequest)
			ctx, traced := tracer.StartRequest(ctx, req.Spec().Procedure, req.Header(), batch.GetOperations())
			resp, err := next(ctx, req)
			switch {
			case traced == nil:
			case err == nil:
				results, _ := resp.Any().(*v1.ExecuteResponse)
				traced.End(results.GetResults(), nil)
			case apierror.Detail(err) != nil:
				traced.End(nil, apierror.Detail(err))
			default:
				traced.End(nil, &v1.Error{})
			}
			return resp, err
		}
	}
}
