package rpc

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	connectv1 "connectrpc.com/connect"
	"connectrpc.com/grpchealth"

	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// healthService implements grpc.health.v1.Health for load balancers.
type healthService struct{ *Services }

// handler returns the path and the handler of the service. grpchealth is built on Connect v1, so the
// limits of mountOptions are repeated here, and no interceptor applies.
func (s healthService) handler() (string, http.Handler) {
	return grpchealth.NewHandler(s,
		connectv1.WithReadMaxBytes(maxBodyBytes),
		connectv1.WithCompression("gzip", nil, nil),
		connectv1.WithRecover(func(_ context.Context, spec connectv1.Spec, _ http.Header, cause any) error {
			return connectv1.NewError(connectv1.CodeInternal, apierror.Wrap(apierror.FromPanic(s.Logger, spec.Procedure, cause)))
		}))
}

func (s healthService) Check(_ context.Context, req *grpchealth.CheckRequest) (*grpchealth.CheckResponse, error) {
	if req.Service != "" && !slices.Contains(serviceNames, req.Service) {
		return nil, connectv1.NewError(connectv1.CodeNotFound, fmt.Errorf("unknown service %q", apierror.Truncate(req.Service)))
	}
	status := grpchealth.StatusServing
	if s.router.Stopping().Err() != nil || !s.Ready() {
		status = grpchealth.StatusNotServing
	}
	return &grpchealth.CheckResponse{Status: status}, nil
}
