package engine

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"connectrpc.com/connect"

	"github.com/holdfast-dev/holdfast/conformance/internal/story"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// revoke ends a grant or a session as an operator does.
func (p *play) revoke(s *story.Step) error {
	words := s.Args[len(s.Args)-1]
	if s.Verb == "end" {
		sessions := p.actors[s.Args[1]].link.Sessions()
		if len(sessions) == 0 {
			return fmt.Errorf("%s has no session", s.Args[1])
		}
		return p.operate(func(ctx context.Context, admin holdfastv1connect.AdminServiceClient) error {
			_, err := admin.RevokeSession(ctx, &v1.RevokeSessionRequest{SessionId: sessions[len(sessions)-1], Reason: words})
			return err
		})
	}
	v, err := p.variable(s.Args[0])
	if err != nil {
		return err
	}
	return p.operate(func(ctx context.Context, admin holdfastv1connect.AdminServiceClient) error {
		_, err := admin.RevokeGrant(ctx, &v1.RevokeGrantRequest{GrantId: v.state.GetGrantId(), SessionId: v.state.GetSessionId(), Reason: words})
		return err
	})
}

// operate repeats what an operator does while the servers have no leader, as an operator would. What was
// refused after an attempt of unknown fate is done: that attempt has done it.
func (p *play) operate(do func(context.Context, holdfastv1connect.AdminServiceClient) error) error {
	ctx, cancel := context.WithTimeout(p.ctx, p.scaled(patience))
	defer cancel()
	for repeated := false; ; repeated = true {
		err := do(ctx, holdfastv1connect.NewAdminServiceClient(http.DefaultClient, p.stage.Servers.Nodes[0].URL))
		switch code := connect.CodeOf(err); {
		case err == nil, repeated && (code == connect.CodeFailedPrecondition || code == connect.CodeNotFound):
			return nil
		case code != connect.CodeUnavailable || ctx.Err() != nil:
			return err
		}
		_ = p.sleep(50 * time.Millisecond) // the next attempt tells
	}
}
