package rpc

import (
	"cmp"
	"context"

	"connectrpc.com/connect/v2"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/journal/watch"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// redirectInterceptor adds the home of a namespace to the error with which the lock table or the guard has
// refused it (HF-30.10). It enforces nothing itself.
type redirectInterceptor struct{ *Services }

func (i redirectInterceptor) wrap(next connect.ServerFunc) connect.ServerFunc {
	return func(ctx context.Context, spec connect.Spec, stream connect.ServerStream) error {
		if spec.StreamType != connect.StreamTypeUnary {
			return i.redirect(next(ctx, spec, stream))
		}
		call := &unaryCall{ServerStream: stream}
		err := next(ctx, spec, call)
		if err == nil {
			return call.finish(nil)
		}
		switch call.request.(type) {
		case *v1.MoveNamespaceRequest, *v1.AbortMoveRequest: // These go to the directory, not to the home.
			return err
		}
		if mayConcernDefaultNamespace(call.request, apierror.Detail(err).GetReason()) {
			err = cmp.Or(i.checkServed(lockcmd.DefaultNamespace), err)
		}
		return i.redirect(err)
	}
}

// mayConcernDefaultNamespace reports whether a request without a namespace did not find its session or
// grant. Clients of the default namespace send such requests, and must be redirected if it has moved.
func mayConcernDefaultNamespace(req any, reason v1.ErrorReason) bool {
	if r, ok := req.(interface{ GetNamespace() string }); !ok || r.GetNamespace() != "" {
		return false
	}
	switch req.(type) {
	case *v1.ReleaseRequest, *v1.RenewRequest, *v1.ConvertRequest, *v1.RevokeSessionRequest:
		return reason == apierror.SessionNotFound
	case *v1.RevokeGrantRequest, *v1.RequestReleaseRequest:
		return reason == apierror.NotHolder
	}
	return false
}

func (i redirectInterceptor) redirect(err error) error {
	detail := apierror.Detail(err)
	if detail.GetReason() != apierror.NamespaceUnavailable || detail.GetHome() == nil {
		return err
	}
	namespace, state := detail.GetHome().GetNamespace(), i.Guard.AdmissionState()
	if !state.Sharding.Reconciled {
		return apierror.ToConnect(apierror.NotServedBecause(namespace, "this cluster is new or recovered, and has not been reconciled yet"))
	}
	placement := state.Placement(namespace)
	if placement.State != lockcmd.Away {
		return err
	}
	var home *v1.NamespaceHome
	if i.Locate != nil {
		home = i.Locate(namespace)
	}
	if len(home.GetEndpoints()) == 0 || home.GetCluster() == state.Sharding.Name {
		return apierror.ToConnect(apierror.NotServedBecause(namespace, "no cluster is known to serve it yet"))
	}
	return apierror.ToConnect(apierror.Redirect(home))
}

// checkServed fails if an optional namespace is set and this cluster does not serve it.
func (s *Services) checkServed(namespace string) error {
	if namespace == "" || s.Guard.AdmissionState().Serves(namespace) {
		return nil
	}
	return apierror.ToConnect(apierror.NotServed(namespace))
}

// subscribeLocks subscribes to the lock events of a namespace that this cluster serves. A cursor from before
// the namespace arrived is compacted, because the events in between are in another cluster (HF-30.11).
func (s *Services) subscribeLocks(ctx context.Context, namespace, prefix, cursor string) (*watch.Subscription, error) {
	state := s.Guard.AdmissionState()
	if !state.Serves(namespace) { // It may have arrived so recently that this node has not applied that yet.
		if err := s.WaitLinearizable(ctx); err != nil {
			return nil, err
		}
		state = s.Guard.AdmissionState()
		if !state.Serves(namespace) {
			return nil, apierror.ToConnect(apierror.NotServed(namespace))
		}
	}
	sub, err := s.Watch.Prefix(namespace, prefix, cursor)
	if err == nil && cursor != "" && sub.Index() < state.ArrivedAt(namespace) {
		sub.Close()
		return nil, watch.ErrCompacted
	}
	return sub, err
}
