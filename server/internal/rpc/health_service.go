package rpc

import (
	"context"
	"fmt"
	"slices"

	"connectrpc.com/connect"
	"connectrpc.com/grpchealth"

	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// healthService implements grpc.health.v1.Health for load balancers.
type healthService struct{ *Services }

func (s healthService) Check(_ context.Context, req *grpchealth.CheckRequest) (*grpchealth.CheckResponse, error) {
	if req.Service != "" && !slices.Contains(serviceNames, req.Service) {
		return nil, connect.NewError(connect.CodeNotFound, fmt.Errorf("unknown service %q", apierror.Truncate(req.Service)))
	}
	status := grpchealth.StatusServing
	if s.router.Stopping().Err() != nil || !s.Ready() {
		status = grpchealth.StatusNotServing
	}
	return &grpchealth.CheckResponse{Status: status}, nil
}
