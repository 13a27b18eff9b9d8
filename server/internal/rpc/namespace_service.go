package rpc

import (
	"cmp"
	"context"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"

	dirv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/directory/v1/directoryv1connect"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/replication/recovery"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
)

// Directory executes the validated and authorized requests of NamespaceService and DirectoryService.
type Directory interface {
	// Handle executes a request on this node, which is the leader.
	Handle(ctx context.Context, principal string, req proto.Message) (proto.Message, error)
	// Leader returns a client for the node at a peer address.
	Leader(addr string) directoryv1connect.LeaderServiceClient
}

// namespaceService implements holdfast.v1.NamespaceService. The methods are documented in namespace.proto.
type namespaceService struct{ *Services }

func (s namespaceService) GetDirectory(ctx context.Context, req *v1.GetDirectoryRequest) (*v1.GetDirectoryResponse, error) {
	return callDirectory[*v1.GetDirectoryResponse](ctx, s.Services, req, nil)
}

// ReadDirectory returns the leader's view of sharding. It authorizes nothing.
func (s *Services) ReadDirectory(ctx context.Context) (*v1.GetDirectoryResponse, error) {
	return namespaceService{s}.GetDirectory(ctx, &v1.GetDirectoryRequest{})
}

func (s namespaceService) MoveNamespace(ctx context.Context, req *v1.MoveNamespaceRequest) (*v1.MoveNamespaceResponse, error) {
	return callDirectory[*v1.MoveNamespaceResponse](ctx, s.Services, req, protoconv.NormalizeMove(req))
}

func (s namespaceService) AbortMove(ctx context.Context, req *v1.AbortMoveRequest) (*v1.AbortMoveResponse, error) {
	return callDirectory[*v1.AbortMoveResponse](ctx, s.Services, req, protoconv.RequireNamespace(req.GetNamespace()))
}

func (s namespaceService) ForgetCluster(ctx context.Context, req *v1.ForgetClusterRequest) (*v1.ForgetClusterResponse, error) {
	req.Grace = cmp.Or(req.GetGrace(), durationpb.New(recovery.DefaultGrace))
	return callDirectory[*v1.ForgetClusterResponse](ctx, s.Services, req, protoconv.CheckForgetCluster(req))
}

func (s namespaceService) ForceReconcile(ctx context.Context, req *v1.ForceReconcileRequest) (*v1.ForceReconcileResponse, error) {
	return callDirectory[*v1.ForceReconcileResponse](ctx, s.Services, req, protoconv.CheckClusterName("cluster", req.GetCluster()))
}

// directoryService implements the services of holdfast.directory.v1, which directory.proto documents.
type directoryService struct{ *Services }

func (s directoryService) Identify(ctx context.Context, req *dirv1.IdentifyRequest) (*dirv1.IdentifyResponse, error) {
	return callDirectory[*dirv1.IdentifyResponse](ctx, s.Services, req, s.admitRead(ctx, guard.Requirement{}))
}

func (s directoryService) CheckMembership(ctx context.Context, req *dirv1.CheckMembershipRequest) (*dirv1.CheckMembershipResponse, error) {
	return callDirectory[*dirv1.CheckMembershipResponse](ctx, s.Services, req, s.admitRead(ctx, guard.Requirement{}))
}

func (s directoryService) Inspect(ctx context.Context, req *dirv1.InspectRequest) (*dirv1.InspectResponse, error) {
	_, invalid := protoconv.ParseNamespace(req.GetNamespace())
	return callDirectory[*dirv1.InspectResponse](ctx, s.Services, req, invalid)
}

func (s directoryService) Apply(ctx context.Context, req *dirv1.ApplyRequest) (*dirv1.ApplyResponse, error) {
	return callDirectory[*dirv1.ApplyResponse](ctx, s.Services, req, protoconv.CheckApply(req))
}

func (s directoryService) Forward(ctx context.Context, req *dirv1.ForwardRequest) (*dirv1.ForwardResponse, error) {
	inner, err := req.GetRequest().UnmarshalNew()
	if err != nil {
		return nil, apierror.ToConnect(apierror.Invalid("request", "missing or unsupported", ""))
	}
	resp, failure := s.handleDirectory(ctx, req.GetPrincipal(), inner)
	if failure != nil {
		return nil, apierror.ToConnect(failure)
	}
	packed, err := anypb.New(resp)
	return &dirv1.ForwardResponse{Response: packed}, err
}

// callDirectory executes a request on the leader, unless its validation has failed.
func callDirectory[Response proto.Message](ctx context.Context, s *Services, req proto.Message, failure *v1.Error) (Response, error) {
	var resp proto.Message
	if principal := guard.Caller(ctx).Principal; failure == nil {
		failure = s.router.RouteFunc(ctx, func() (err *v1.Error) {
			resp, err = s.handleDirectory(ctx, principal, req)
			return err
		}, func(ctx context.Context, addr string) error {
			packed, err := anypb.New(req)
			if err != nil {
				return err
			}
			reply, err := s.Directory.Leader(addr).Forward(ctx, &dirv1.ForwardRequest{Principal: principal, Request: packed})
			if err == nil {
				resp, err = reply.GetResponse().UnmarshalNew()
			}
			return err
		})
	}
	typed, _ := resp.(Response)
	return typed, apierror.ToConnect(failure)
}

func (s *Services) handleDirectory(ctx context.Context, principal string, req proto.Message) (resp proto.Message, failure *v1.Error) {
	if !s.Proposer.IsLeader() {
		return nil, apierror.New(apierror.NotLeader, s.NodeID)
	}
	run := func() *v1.Error {
		var err error
		resp, err = s.Directory.Handle(ctx, principal, req)
		return s.router.LocalError(err)
	}
	if action, target := describeDirectoryAction(req); action != "" {
		failure = s.router.Recorded(ctx, principal, action, target, run)
	} else {
		failure = run()
	}
	return resp, failure
}

// describeDirectoryAction returns the audit log's action and target for an operator's change (HF-31.13).
func describeDirectoryAction(req proto.Message) (action, target string) {
	switch req := req.(type) {
	case *v1.MoveNamespaceRequest:
		return "namespace.move", req.GetNamespace() + " to " + req.GetCluster()
	case *v1.AbortMoveRequest:
		return "namespace.abort", req.GetNamespace()
	case *v1.ForgetClusterRequest:
		return "sharding.forget", req.GetCluster()
	case *v1.ForceReconcileRequest:
		return "sharding.force_reconcile", req.GetCluster()
	}
	return "", ""
}

// RecordCommand runs an action that submits a command, and records it in the audit log for principal or,
// if that is empty, for this node. It returns the error of run unchanged.
func (s *Services) RecordCommand(ctx context.Context, principal, action, target string, run func() error) (err error) {
	failure := s.router.Recorded(ctx, cmp.Or(principal, guard.NodeIdentity(s.NodeID).GetPrincipal()), action, target, func() *v1.Error {
		err = run()
		return s.router.LocalError(err)
	})
	return cmp.Or(err, apierror.ToConnect(failure))
}
