package router

import (
	"context"
	"errors"
	"slices"
	"testing"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/internal/rpctest"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/waiters"
)

// HF-15.6, HF-7.3
func TestDenialAfterUnknownOutcomeIsUnknown(t *testing.T) {
	for _, reason := range []v1.ErrorReason{apierror.Unauthenticated, apierror.PermissionDenied} {
		node, attempts := &rpctest.Node{}, 0
		node.SetLeader("n2")
		node.OnForward = func(context.Context, *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
			attempts++
			if attempts == 1 {
				return nil, errors.New("connection reset")
			}
			return &peerv1.ForwardResponse{Replies: []*peerv1.Reply{protoconv.ErrorReply(apierror.New(reason, "denied"))}}, nil
		}
		for _, want := range []v1.ErrorReason{apierror.OutcomeUnknown, reason} {
			if _, err := newTestRouter(node).RouteToLeader(t.Context(), releaseCall(1)); err.GetReason() != want {
				t.Errorf("after %d attempts: got %v, want %v", attempts, err, want)
			}
		}
	}
}

// revokingWaiters grants a lock after the caller's token has been revoked.
type revokingWaiters struct{ auth *rpctest.Auth }

func (w revokingWaiters) Await(context.Context, waiters.Call) (waiters.Response, error) {
	w.auth.Apply(&lockcmd.RevokeToken{ID: rpctest.TokenID})
	return waiters.Response{Result: lockcmd.Result{Outcome: lockcmd.Granted}}, nil
}

// HF-15.6, HF-15.10
func TestLeaderRechecksForwardedIdentity(t *testing.T) {
	node, auth := &rpctest.Node{}, rpctest.NewAuth()
	node.Leading.Store(true)
	router := newTestRouter(node)
	router.Guard, router.Waiters = auth.Guard, revokingWaiters{auth}
	token := &peerv1.Identity{Principal: rpctest.Principal, TokenId: rpctest.TokenID}
	acquire := &peerv1.AwaitRequest_Acquire{Acquire: &v1.AcquireRequest{Name: "billing"}}

	if got := router.ServeAwait(t.Context(), &peerv1.AwaitRequest{Identity: token, Call: acquire}); got.GetError().GetReason() != apierror.OutcomeUnknown {
		t.Errorf("token revoked during the wait: got %v, want OUTCOME_UNKNOWN", got)
	}
	for _, id := range []*peerv1.Identity{nil, {Groups: []string{"system:admins"}}, token} {
		call := releaseCall(1)
		call.Identity = id
		for method, err := range map[string]*v1.Error{
			"Forward": router.ServeForward(t.Context(), []*peerv1.Call{call})[0].GetError(),
			"Await":   router.ServeAwait(t.Context(), &peerv1.AwaitRequest{Identity: id, Call: acquire}).GetError(),
			"Admin":   router.ServeMembershipChange(t.Context(), &peerv1.AdminRequest{Identity: id}).GetError(),
		} {
			if err.GetReason() != apierror.Unauthenticated {
				t.Errorf("%s as %v: got %v, want UNAUTHENTICATED", method, id, err)
			}
		}
	}
}

// HF-15.9: a node receives a call while its policy is out of date, as after a restart, and is then elected.
func TestNewLeaderSelectsGroupsByCurrentPolicy(t *testing.T) {
	id := &peerv1.Identity{Principal: "oidc:corp:billing", Groups: []string{"group:corp:finance"}}
	role := policy.Role{Name: "finance", Subjects: id.GetGroups(), Rules: []policy.Rule{{Actions: []string{"lock"}, Namespace: "*"}}}
	for _, acquire := range []*v1.AcquireRequest{{Name: "a", SessionId: 1, RequestId: 1}, {Name: "a", Nonce: "0123456789abcdef"}} {
		node, auth := &rpctest.Node{}, rpctest.NewAuth()
		node.SetLeader("n2")
		elect := func() error {
			auth.Apply(&lockcmd.SetPolicy{Policy: policy.Document{Roles: []policy.Role{role}}})
			node.Leading.Store(true)
			return errors.New("connection reset")
		}
		node.OnForward = func(context.Context, *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) { return nil, elect() }
		node.OnAwait = func(context.Context, *peerv1.AwaitRequest) error { return elect() }
		var groups []string
		node.OnSubmit = func(_ context.Context, b proposer.Batch) (proposer.Response, error) {
			_, groups = b.Commands[0].Sender()
			return proposer.Response{}, &proposer.RateLimitedError{} // ends the retries
		}
		router := newTestRouter(node)
		router.Guard, router.Waiters = auth.Guard, waiters.New(node, waiters.Config{})

		_, err := router.RouteOperation(t.Context(), id, &v1.Operation{Operation: &v1.Operation_Acquire{Acquire: acquire}})
		if !slices.Equal(groups, id.GetGroups()) {
			t.Errorf("%v was proposed with groups %q, want %q (error: %v)", acquire, groups, id.GetGroups(), err)
		}
	}
}
