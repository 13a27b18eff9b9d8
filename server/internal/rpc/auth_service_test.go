package rpc

import (
	"bytes"
	"context"
	"crypto/sha256"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/policy/policyproto"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/internal/rpctest"
)

// HF-15.11
func TestTokenSecretIsNotForwarded(t *testing.T) {
	node := &rpctest.Node{}
	node.SetLeader("n2")
	var call *peerv1.Call
	node.OnForward = func(_ context.Context, req *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
		call = req.GetCalls()[0]
		return &peerv1.ForwardResponse{Replies: []*peerv1.Reply{{}}}, nil
	}
	resp, err := authService{newTestServices(node)}.CreateToken(t.Context(), &v1.CreateTokenRequest{Name: "billing"})
	if err != nil {
		t.Fatal(err)
	}
	secret := resp.GetSecret()
	hash, random := sha256.Sum256([]byte(secret)), secret[strings.LastIndex(secret, "_")+1:]
	if strings.Contains(call.String(), random) || !bytes.Equal(call.GetCreateToken().GetHash(), hash[:]) {
		t.Errorf("forwarded %v, want only the hash of the secret", call)
	}
}

// HF-15.11
func TestOpenNodeEvaluatesButDoesNotEnforcePolicy(t *testing.T) {
	node, ctx := newSecuredNode(), t.Context()
	node.apply(&lockcmd.CreateToken{ID: "ffffffffffffffff", Name: "web", CreatedAt: -1})
	service := authService{newTestServices(node)}
	if got, err := service.WhoAmI(ctx, &v1.WhoAmIRequest{}); got.GetMethod() != "none" || got.GetPrincipal() != "" {
		t.Errorf("WhoAmI: got %v, %v", got, err)
	}
	for principal, want := range map[string]bool{"": true, rpctest.Principal: true, "token:web": false} {
		got, err := service.CheckAccess(ctx, &v1.CheckAccessRequest{Action: "lock", Name: "billing/1", Principal: principal})
		if err != nil || got.GetAllowed() != want {
			t.Errorf("CheckAccess for %q: got %v, %v", principal, got, err)
		}
	}
	req := &v1.ListTokensRequest{PageSize: 1}
	for _, want := range []string{"billing", "web"} {
		page, err := service.ListTokens(ctx, req)
		req.PageToken = page.GetNextPageToken()
		if len(page.GetTokens()) != 1 || page.GetTokens()[0].GetName() != want || (req.GetPageToken() == "") != (want == "web") {
			t.Errorf("ListTokens: got %v, %v; want %s", page, err, want)
		}
	}
}

// HF-15.1
func TestPolicyMayKeepButNotAddSlips(t *testing.T) {
	node, ctx := newSecuredNode(), t.Context()
	service := authService{newTestServices(node)}
	slip := policy.Document{Audit: []policy.AuditRule{{Namespace: "default", Prefix: "tenants/*/payments"}}}
	check := func(rollback bool) error {
		_, err := service.CheckPolicy(ctx, &v1.CheckPolicyRequest{Policy: policyproto.ToProto(slip), Rollback: rollback})
		return err
	}
	_, refused := service.SetPolicy(ctx, &v1.SetPolicyRequest{Policy: policyproto.ToProto(slip)})
	if err := check(false); apierror.Detail(refused).GetField() != "policy.audit[0].prefix" || !proto.Equal(apierror.Detail(err), apierror.Detail(refused)) {
		t.Errorf("a new slip: got %v from SetPolicy and %v from CheckPolicy", refused, err)
	}
	node.apply(&lockcmd.SetPolicy{Policy: slip})
	if err := check(false); err != nil {
		t.Errorf("a stored slip: %v", err)
	}
	node.apply(&lockcmd.SetPolicy{})
	if again, rollback := check(false), check(true); again == nil || rollback != nil {
		t.Errorf("a removed slip: got %v, and %v for a rollback", again, rollback)
	}
}

// HF-15.11
func TestMalformedTokenIDIsRefused(t *testing.T) {
	_, err := authService{newTestServices(&rpctest.Node{})}.CreateToken(t.Context(), &v1.CreateTokenRequest{Name: "ci", Id: "1_2"})
	if apierror.Detail(err).GetField() != "id" {
		t.Errorf("got %v, want an error for the field id", err)
	}
}
