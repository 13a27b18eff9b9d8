package rpc

import (
	"cmp"
	"context"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/policy/policyproto"
	"github.com/holdfast-dev/holdfast/server/internal/policy/slips"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
	"github.com/holdfast-dev/holdfast/server/internal/security/auth/authn"
)

// authService implements holdfast.v1.AuthService. The methods are documented in auth.proto.
type authService struct{ *Services }

func (s authService) WhoAmI(ctx context.Context, _ *v1.WhoAmIRequest) (*v1.WhoAmIResponse, error) {
	if !s.Guard.Enabled() {
		return &v1.WhoAmIResponse{Method: "none"}, nil
	}
	if err := s.admitRead(ctx, guard.Requirement{}); err != nil {
		return nil, apierror.ToConnect(err)
	}
	access, err := s.authorize(ctx, guard.Requirement{})
	if err != nil {
		return nil, apierror.ToConnect(err)
	}
	id := guard.Caller(ctx)
	resp := &v1.WhoAmIResponse{
		Principal: id.Principal, Groups: id.Groups, Method: string(id.Method), Roles: policyproto.RolesToProto(access.Roles()),
	}
	if !id.Expiry.IsZero() {
		resp.ExpireTime = timestamppb.New(id.Expiry)
	}
	return resp, nil
}

func (s authService) CheckAccess(ctx context.Context, req *v1.CheckAccessRequest) (*v1.CheckAccessResponse, error) {
	action, namespace, invalid := protoconv.ParseCheckAccess(req)
	if invalid != nil {
		return nil, apierror.ToConnect(invalid)
	}
	caller := guard.Caller(ctx)
	need, principal, groups := guard.Requirement{}, caller.Principal, caller.Groups
	if req.GetPrincipal() != "" {
		need.Action, principal, groups = policy.Admin, req.GetPrincipal(), req.GetGroups()
	}
	state, err := s.readAdmissionState(ctx, need)
	if err != nil {
		return nil, err
	}
	if !action.IsCluster() && !state.Serves(namespace) { // Its roles are in its home's policy.
		return nil, apierror.ToConnect(apierror.NotServed(namespace))
	}
	role := state.Policy.For(principal, groups).AllowedBy(action, namespace, req.GetName())
	return &v1.CheckAccessResponse{Allowed: role != "", Role: role}, nil
}

func (s authService) GetPolicy(ctx context.Context, _ *v1.GetPolicyRequest) (*v1.GetPolicyResponse, error) {
	var current, previous policy.Document // immutable, so they are converted without blocking Apply
	resp := &v1.GetPolicyResponse{}
	err := s.readTable(ctx, false, guard.Requirement{Action: policy.Audit}, nil, func(t *tableView) {
		current, resp.Revision = t.AdmissionState().Policy.Document(), t.AdmissionState().Revision
		previous, resp.RolledBack = t.PreviousPolicy()
	})
	if err != nil {
		return nil, err
	}
	resp.Policy = policyproto.ToProto(current)
	if resp.GetRevision() > 0 {
		resp.Previous = policyproto.ToProto(previous)
	}
	return resp, nil
}

func (s authService) SetPolicy(ctx context.Context, req *v1.SetPolicyRequest) (*v1.SetPolicyResponse, error) {
	if err := s.checkPolicy(ctx, req.GetPolicy(), req.GetRollback()); err != nil {
		return nil, err
	}
	reply, err := s.route(ctx, &peerv1.Call{Call: &peerv1.Call_SetPolicy{SetPolicy: req}})
	if err.GetReason() == apierror.OutcomeUnknown {
		err = &v1.Error{Reason: err.GetReason(), Message: err.GetMessage(), Hint: "run `holdfast policy get` to see the current policy"}
	}
	return reply.GetSetPolicy(), apierror.ToConnect(err)
}

func (s authService) CheckPolicy(ctx context.Context, req *v1.CheckPolicyRequest) (*v1.CheckPolicyResponse, error) {
	if err := s.checkPolicy(ctx, req.GetPolicy(), req.GetRollback()); err != nil {
		return nil, err
	}
	return &v1.CheckPolicyResponse{}, nil
}

// checkPolicy refuses a policy that is invalid or adds a slip (HF-15.1). It reads the table only if there are slips.
func (s authService) checkPolicy(ctx context.Context, p *v1.Policy, rollback bool) error {
	next, invalid := protoconv.ParsePolicy(p)
	if invalid != nil || len(slips.Find(next)) == 0 {
		return apierror.ToConnect(invalid)
	}
	var current, previous policy.Document
	err := s.readTable(ctx, false, guard.Requirement{Action: policy.Admin}, nil, func(t *tableView) {
		current = t.AdmissionState().Policy.Document()
		previous, _ = t.PreviousPolicy()
	})
	if err != nil {
		return err
	}
	if added := slips.Added(next, current, previous, rollback); len(added) > 0 {
		return apierror.ToConnect(apierror.Invalid("policy."+added[0].Field, added[0].Problem, ""))
	}
	return nil
}

// CreateToken generates the secret on the receiving node. Only its hash goes to the leader (HF-15.11).
func (s authService) CreateToken(ctx context.Context, req *v1.CreateTokenRequest) (*v1.CreateTokenResponse, error) {
	ttl, err := protoconv.ParseTokenTTL(req)
	if err == nil && req.GetId() != "" {
		err = protoconv.CheckTokenID(req.GetId())
	}
	if err != nil {
		return nil, apierror.ToConnect(err)
	}
	if err := runCheck(s.CheckTokenDate); err != nil {
		if _, denied := s.authorize(ctx, guard.Requirement{Action: policy.Admin}); denied != nil {
			return nil, apierror.ToConnect(denied)
		}
		return nil, apierror.ToConnect(&v1.Error{
			Reason: apierror.NoQuorum, Message: "cannot date the token, because " + err.Error(),
			Hint: "use another node, or correct the clock; if it is right, wait for an hour",
		})
	}
	token, now := authn.GenerateTokenWithID(cmp.Or(req.GetId(), authn.NewTokenID())), time.Now().UnixMilli()
	reply, err := s.route(ctx, &peerv1.Call{Call: &peerv1.Call_CreateToken{CreateToken: &peerv1.CreateToken{
		Id: token.ID, Name: req.GetName(), Hash: token.Hash[:], CreateTimeMs: now, ExpireTimeMs: now + ttl,
	}}})
	if err.GetReason() == apierror.OutcomeUnknown {
		err = &v1.Error{
			Reason: err.GetReason(), Message: err.GetMessage(),
			Hint: "nobody has the secret of token " + token.ID + "; revoke it if it exists, and create another",
		}
	}
	if err != nil {
		return nil, apierror.ToConnect(err)
	}
	return &v1.CreateTokenResponse{Token: reply.GetCreateToken(), Secret: token.Secret}, nil
}

func (s authService) ListTokens(ctx context.Context, req *v1.ListTokensRequest) (*v1.ListTokensResponse, error) {
	size, sizeErr := protoconv.ParsePageSize(req.GetPageSize())
	after, tokenErr := protoconv.ParseAPITokenPageToken(req.GetPageToken())
	if err := cmp.Or(sizeErr, tokenErr); err != nil {
		return nil, apierror.ToConnect(err)
	}
	state, err := s.readAdmissionState(ctx, guard.Requirement{Action: policy.Audit})
	if err != nil {
		return nil, err
	}
	resp := &v1.ListTokensResponse{}
	tokens, more := state.Tokens.List(after, size)
	for _, token := range tokens {
		resp.Tokens = append(resp.Tokens, protoconv.APIToken(token))
	}
	if more {
		resp.NextPageToken = protoconv.APITokenPageToken(tokens[len(tokens)-1].ID)
	}
	return resp, nil
}

func (s authService) RevokeToken(ctx context.Context, req *v1.RevokeTokenRequest) (*v1.RevokeTokenResponse, error) {
	reply, err := s.route(ctx, &peerv1.Call{Call: &peerv1.Call_RevokeToken{RevokeToken: req}})
	return reply.GetRevokeToken(), apierror.ToConnect(err)
}

// readAdmissionState is a linearizable read of the policy and the API tokens.
func (s authService) readAdmissionState(ctx context.Context, need guard.Requirement) (state *lockcmd.AdmissionState, err error) {
	err = s.readTable(ctx, false, need, nil, func(t *tableView) { state = t.AdmissionState() })
	return state, err
}

func (s authService) GetSignInOptions(context.Context, *v1.GetSignInOptionsRequest) (*v1.GetSignInOptionsResponse, error) {
	return &v1.GetSignInOptionsResponse{AuthenticationEnabled: s.Guard.Enabled(), Oidc: s.OIDCSignIn}, nil
}
