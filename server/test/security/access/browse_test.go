package access

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"testing"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	api "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
)

// HF-9.6, HF-9.7, HF-9.8, HF-9.9, HF-15.8
func TestBrowsingRevealsNoHiddenNames(t *testing.T) {
	t.Parallel()
	c, ctx := startCluster(t), t.Context()
	c.setPolicy(testPolicy("shared/billing", "unused/billing", "web"))
	cred := c.jwt("lock", time.Hour)
	wire := &recorder{HTTPClient: cred.http}
	cred.http = wire
	root, tenant, browser := c.root.at(c.leader), cred.at(c.follower), api.NewBrowseServiceClient(rpcclient.New(cred, c.follower.ClientURL()))
	test := canaryTest{t, root, tenant, tenant.open(ctx, ""), root.open(ctx, ""), root.open(ctx, canary)}

	claims := []*v1.Claim{{Name: "unused/canary"}, {Name: "web/1"}}
	mixed := root.enqueue(t, test.mixed, &v1.AcquireRequest{Claims: claims, Metadata: canary}).GetGrant().GetId()
	hidden := root.enqueue(t, test.hidden, &v1.AcquireRequest{Name: "shared"}).GetGrant().GetId()
	root.enqueue(t, test.hidden, &v1.AcquireRequest{Name: "unused/canary"})
	root.enqueue(t, test.hidden, &v1.AcquireRequest{Name: "web-canary"})
	tenant.enqueue(t, test.own, &v1.AcquireRequest{Name: "shared/billing"})
	tenant.enqueue(t, test.own, &v1.AcquireRequest{Name: "web/1"})

	wire.seen.WriteString(test.scans(browser))
	test.redacted(must(browser.GetSession(ctx, &v1.GetSessionRequest{SessionId: test.own})))
	for prefix, want := range map[string]uint32{"": 2, "unused": 0} {
		if got := must(browser.ListWaits(ctx, &v1.ListWaitsRequest{Prefix: prefix})); got.GetWaitsTotal() != want {
			t.Errorf("ListWaits(%q): got %v, want %d waits", prefix, got, want)
		}
	}
	req := &v1.PreviewRevokeRequest{SessionId: test.mixed, GrantId: mixed}
	partial, full := must(browser.PreviewRevoke(ctx, req)), must(api.NewBrowseServiceClient(rpcclient.New(c.root, c.leader.ClientURL())).PreviewRevoke(ctx, req))
	if partial.GetAllowed() || partial.GetNextTotal() != 1 || !full.GetAllowed() || full.GetNextTotal() != 2 {
		t.Errorf("PreviewRevoke: the tenant got %v, and the administrator %v", partial, full)
	}
	if _, err := browser.PreviewRevoke(ctx, &v1.PreviewRevokeRequest{SessionId: test.hidden, GrantId: hidden}); reasonOf(err) != apierror.NotHolder {
		t.Errorf("preview of a hidden grant: got %v, want NOT_HOLDER", err)
	}
	if _, err := browser.PreviewRevoke(ctx, &v1.PreviewRevokeRequest{SessionId: test.mixed}); reasonOf(err) != apierror.SessionNotFound {
		t.Errorf("preview of another principal's session: got %v, want SESSION_NOT_FOUND", err)
	}
	for _, secret := range [][]byte{[]byte(canary), binary.AppendUvarint(nil, test.hidden)} {
		if bytes.Contains(wire.seen.Bytes(), secret) {
			t.Errorf("the responses contain %q: %q", secret, wire.seen.Bytes())
		}
	}
}

// scans returns the decoded page tokens.
func (t canaryTest) scans(browser api.BrowseServiceClient) (tokens string) {
	locks := must(browser.ListChildren(t.Context(), &v1.ListChildrenRequest{})).GetLocks()
	for req, more := (&v1.SearchLocksRequest{Query: "e", PageSize: 1}), true; more; more = req.GetPageToken() != "" {
		page := must(browser.SearchLocks(t.Context(), req))
		locks, req.PageToken = append(locks, page.GetLocks()...), page.GetNextPageToken()
		tokens += string(must(base64.RawURLEncoding.DecodeString(req.GetPageToken())))
	}
	var got string
	for _, l := range locks {
		got += fmt.Sprintf("%s %t %d, ", l.GetName(), l.GetRestricted(), l.GetHoldersTotal())
	}
	if want := "shared true 0, web false 1, shared/billing false 0, web false 1, web/1 false 1, "; got != want {
		t.Errorf("children and matches: got %q, want %q", got, want)
	}
	return tokens
}
