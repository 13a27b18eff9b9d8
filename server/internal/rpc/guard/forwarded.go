package guard

import (
	"context"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/security/auth"
)

// Forward returns the caller's identity in the form that accompanies a call to the leader. It is nil
// for an anonymous caller.
func Forward(ctx context.Context) *peerv1.Identity {
	id := auth.FromContext(ctx)
	if id == nil {
		return nil
	}
	return &peerv1.Identity{Principal: id.Principal, Groups: id.Groups, TokenId: tokenID(id)}
}

// NodeIdentity returns the identity under which a node registers itself as a member.
func NodeIdentity(nodeID string) *peerv1.Identity {
	return &peerv1.Identity{Principal: "node:" + nodeID}
}

// WithForwarded returns a context whose caller is the given identity. A context that already has a
// caller belongs to the original request, and is returned unchanged.
func WithForwarded(ctx context.Context, forwarded *peerv1.Identity) context.Context {
	if auth.FromContext(ctx) != nil {
		return ctx
	}
	id := &auth.Identity{Principal: forwarded.GetPrincipal(), Groups: forwarded.GetGroups(), CredentialID: forwarded.GetTokenId()}
	if id.CredentialID != "" {
		id.Method = auth.MethodToken
	}
	return auth.NewContext(ctx, id)
}

// CheckForwarded fails with UNAUTHENTICATED if an identity is missing or its API token has been
// revoked. The leader calls it for every write, because the receiving node may lag (HF-15.6).
func (g *Guard) CheckForwarded(ctx context.Context, id *peerv1.Identity) *v1.Error {
	if err := g.checkCredential(g.AdmissionState(), id.GetPrincipal(), id.GetTokenId()); err != nil {
		return g.rejectCredential(ctx, Caller(WithForwarded(ctx, id)), err)
	}
	return nil
}
