package engine

import (
	"context"
	"fmt"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// revoke ends a grant or an actor's latest session through the admin API.
func (ex *execution) revoke(s *scenario.Step) error {
	message := s.Args[len(s.Args)-1]
	if s.Verb == "end" {
		sessions := ex.actors[s.Args[1]].link.Sessions()
		if len(sessions) == 0 {
			return fmt.Errorf("%s has no session", s.Args[1])
		}
		return ex.retryAdmin(func(ctx context.Context, admin holdfastv1connect.AdminServiceClient) error {
			_, err := admin.RevokeSession(ctx, &v1.RevokeSessionRequest{SessionId: sessions[len(sessions)-1], Reason: message})
			return err
		})
	}
	v, err := ex.variable(s.Args[0])
	if err != nil {
		return err
	}
	return ex.retryAdmin(func(ctx context.Context, admin holdfastv1connect.AdminServiceClient) error {
		_, err := admin.RevokeGrant(ctx, &v1.RevokeGrantRequest{GrantId: v.state.GetGrantId(), SessionId: v.state.GetSessionId(), Reason: message})
		return err
	})
}

// requestRelease asks the holder of a grant to release it, as an operator would.
func (ex *execution) requestRelease(s *scenario.Step) error {
	v, err := ex.variable(s.Args[0])
	if err != nil {
		return err
	}
	req := &v1.RequestReleaseRequest{GrantId: v.state.GetGrantId(), SessionId: v.state.GetSessionId(), Reason: s.Args[1]}
	if text := s.Opt("revoke-after"); text != "" {
		req.RevokeAfter = durationpb.New(scenario.Duration(text))
	}
	return ex.retryAdmin(func(ctx context.Context, admin holdfastv1connect.AdminServiceClient) error {
		_, err := admin.RequestRelease(ctx, req)
		return err
	})
}

// retryAdmin retries a revocation while the cluster is unavailable. If a retry finds that the
// target no longer exists, an earlier attempt with an unknown outcome is taken to have succeeded.
func (ex *execution) retryAdmin(do func(context.Context, holdfastv1connect.AdminServiceClient) error) error {
	ctx, cancel := context.WithTimeout(ex.ctx, ex.scaled(defaultTimeout))
	defer cancel()
	for retried := false; ; retried = true {
		err := do(ctx, holdfastv1connect.NewAdminServiceClient(ex.env.Servers.Nodes[0].RPC()))
		switch code := connect.CodeOf(err); {
		case err == nil, retried && (code == connect.CodeFailedPrecondition || code == connect.CodeNotFound):
			return nil
		case code != connect.CodeUnavailable || ctx.Err() != nil:
			return err
		}
		_ = ex.sleep(50 * time.Millisecond) // the next attempt reports cancellation
	}
}
