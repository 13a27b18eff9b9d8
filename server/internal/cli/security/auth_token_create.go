package security

import (
	"context"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/security/auth/authn"
)

// createTokenOnce creates one token, even if responses are lost (HF-15.11). It sets the ID in request.
func createTokenOnce(ctx context.Context, env *cmdutil.Env, request *holdfastv1.CreateTokenRequest) (*holdfastv1.CreateTokenResponse, error) {
	request.Id = authn.NewTokenID()
	return cmdutil.InvokeFunc(ctx, env, true, func(ctx context.Context, n *cmdutil.Node) (*holdfastv1.CreateTokenResponse, error) {
		res, err := n.CreateToken(ctx, request)
		if apierror.Detail(err).GetField() != "id" {
			return res, err
		}
		// An earlier attempt has created the token, and nobody has its secret.
		if _, err := n.RevokeToken(ctx, &holdfastv1.RevokeTokenRequest{Id: request.GetId()}); err != nil {
			return nil, err
		}
		request.Id = authn.NewTokenID()
		return n.CreateToken(ctx, request)
	})
}
