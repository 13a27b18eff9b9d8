package access

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	api "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/redact"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
)

// canary is part of every name, owner and text that the caller must not see.
const canary = "canary"

// recorder keeps the headers and bodies of all responses. Only one goroutine may read responses.
type recorder struct {
	connecthttp.HTTPClient
	seen bytes.Buffer
}

func (r *recorder) Do(req *http.Request) (*http.Response, error) {
	resp, err := r.HTTPClient.Do(req)
	if err == nil {
		fmt.Fprint(&r.seen, resp.Header)
		resp.Body = struct {
			io.Reader
			io.Closer
		}{io.TeeReader(resp.Body, &r.seen), resp.Body}
	}
	return resp, err
}

// enqueue sends an acquire that may wait, without blocking.
func (c client) enqueue(t *testing.T, session uint64, req *v1.AcquireRequest) *v1.AcquireResponse {
	t.Helper()
	req.Wait = hour
	operations := []*v1.Operation{{Operation: &v1.Operation_Acquire{Acquire: req}}}
	result := must(c.Execute(t.Context(), &v1.ExecuteRequest{SessionId: session, Operations: operations})).GetResults()[0]
	if result.GetError() != nil {
		t.Fatal(result)
	}
	return result.GetAcquire()
}

// receiveUntil returns the first message whose text contains want.
func receiveUntil[M any](t *testing.T, stream interface{ Receive() (*M, error) }, want string) *M {
	t.Helper()
	for {
		message, err := stream.Receive()
		if err != nil {
			t.Fatalf("the stream ended before %q: %v", want, err)
		}
		if strings.Contains(fmt.Sprint(message), want) {
			return message
		}
	}
}

// canaryTest plays a tenant whose locks are entangled with locks that it may not read.
type canaryTest struct {
	*testing.T
	root, tenant client
	own          uint64 // the tenant's session
	mixed        uint64 // a session with both visible and hidden locks
	hidden       uint64 // a session with only hidden locks
}

// HF-15.7, HF-15.8
func TestResponsesRevealNoHiddenNames(t *testing.T) {
	t.Parallel()
	c, ctx := startCluster(t), t.Context()
	c.setPolicy(testPolicy("billing", "shared/billing", "web"))
	cred := c.jwt("lock", time.Hour)
	wire := &recorder{HTTPClient: cred.http}
	cred.http = wire
	root, tenant := c.root.at(c.leader), cred.at(c.follower)
	test := canaryTest{t, root, tenant, tenant.open(ctx, ""), root.open(ctx, ""), root.open(ctx, canary)}

	watch := must(tenant.WatchLocks(ctx, &v1.WatchLocksRequest{}))
	cursor := receiveUntil(t, watch, "PROGRESS").GetCursor()
	test.blockedByAncestor()
	test.deadlock()
	test.multiLock()
	test.statistics(api.NewStatsServiceClient(rpcclient.New(cred, c.follower.ClientURL())))
	test.history()
	wire.seen.WriteString(test.listings())
	test.foreignSessions(cursor)
	root.enqueue(t, root.open(ctx, ""), &v1.AcquireRequest{Name: "shared/billing/end"})
	test.redacted(receiveUntil(t, watch, "KIND_DEADLOCK"))
	receiveUntil(t, watch, "shared/billing/end")

	// Only a hidden claim of the multi-lock grant is under this prefix.
	replay := must(tenant.WatchLocks(ctx, &v1.WatchLocksRequest{Prefix: "shared", Cursor: cursor}))
	if got := receiveUntil(t, replay, "KIND_GRANTED"); got.GetClaims()[0].GetName() != "shared/billing/end" {
		t.Errorf("a watch matched a hidden claim: %v", got)
	}
	for _, secret := range [][]byte{[]byte(canary), binary.AppendUvarint(nil, test.hidden)} {
		if before, _, found := bytes.Cut(wire.seen.Bytes(), secret); found {
			t.Errorf("a response contains %q after %q", secret, before[max(len(before)-200, 0):])
		}
	}
}

// redacted checks that a response did involve a hidden lock.
func (t canaryTest) redacted(response any) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(response), redact.Name) {
		t.Errorf("nothing was redacted in %v", response)
	}
}

func (t canaryTest) blockedByAncestor() {
	ctx := t.Context()
	held := t.root.enqueue(t.T, t.hidden, &v1.AcquireRequest{Name: "shared", Owner: canary})
	t.redacted(must(t.tenant.GetLock(ctx, &v1.GetLockRequest{Name: "shared/billing"})))
	t.redacted(must(t.tenant.Acquire(ctx, &v1.AcquireRequest{Name: "shared/billing"})))
	t.redacted(must(t.tenant.Acquire(ctx, &v1.AcquireRequest{Name: "shared/billing", SessionId: t.own})))
	for range 2 { // The second response is a replay.
		t.redacted(t.tenant.enqueue(t.T, t.own, &v1.AcquireRequest{Name: "shared/billing", RequestId: 1}))
	}
	t.redacted(must(t.tenant.ExplainWait(ctx, &v1.ExplainWaitRequest{SessionId: t.own, RequestId: 1})))
	must(t.tenant.Cancel(ctx, &v1.CancelRequest{SessionId: t.own, RequestId: 1}))
	must(t.root.Release(ctx, &v1.ReleaseRequest{SessionId: t.hidden, GrantId: held.GetGrant().GetId()}))
}

// deadlock builds this cycle: the tenant waits for billing/a of owner a, which waits for canary/1 of the
// hidden session, which waits for canary/2 of owner b, which waits for the tenant's billing/own.
func (t canaryTest) deadlock() {
	ctx := t.Context()
	events := must(t.tenant.Events(ctx, &v1.EventsRequest{SessionId: t.own}))
	receiveUntil(t.T, events, "STATE")
	t.tenant.enqueue(t.T, t.own, &v1.AcquireRequest{Name: "billing/own"})
	t.root.enqueue(t.T, t.hidden, &v1.AcquireRequest{Name: "canary/1", Owner: canary})
	for _, step := range [][2]string{{"a", "billing/a"}, {"b", "canary/2"}, {"a", "canary/1"}, {"b", "billing/own"}} {
		t.root.enqueue(t.T, t.mixed, &v1.AcquireRequest{Owner: step[0], Name: step[1]})
	}
	t.tenant.enqueue(t.T, t.own, &v1.AcquireRequest{Name: "billing/a", RequestId: 2, Priority: -1})
	t.redacted(must(t.tenant.ExplainWait(ctx, &v1.ExplainWaitRequest{Name: "billing/a"})))

	// The victim is first the hidden session, then the tenant's queued request, and then its new one.
	t.root.enqueue(t.T, t.hidden, &v1.AcquireRequest{Name: "canary/2", Owner: canary, Priority: -2})
	t.root.enqueue(t.T, t.hidden, &v1.AcquireRequest{Name: "canary/2", Owner: canary, RequestId: 1})
	t.redacted(receiveUntil(t.T, events, "DEADLOCK_VICTIM"))
	t.redacted(must(t.tenant.Acquire(ctx, &v1.AcquireRequest{Name: "billing/a", SessionId: t.own, Priority: -1, Wait: hour})))

	// This deadlock involves no visible lock.
	t.root.enqueue(t.T, t.mixed, &v1.AcquireRequest{Name: "canary/1", Owner: "b", Priority: -1})
	all := must(t.root.ListDeadlocks(ctx, &v1.ListDeadlocksRequest{}))
	visible := must(t.tenant.ListDeadlocks(ctx, &v1.ListDeadlocksRequest{}))
	if len(all.GetDeadlocks()) != 4 || len(visible.GetDeadlocks()) != 3 {
		t.Errorf("the tenant sees %d of %d deadlocks, want 3 of 4", len(visible.GetDeadlocks()), len(all.GetDeadlocks()))
	}
	if got := must(t.tenant.ExplainWait(ctx, &v1.ExplainWaitRequest{SessionId: t.hidden, RequestId: 1})); got.GetWaiting() {
		t.Errorf("a hidden request was explained: %v", got)
	}
}

// HF-19.6
func (t canaryTest) statistics(tenant api.StatsServiceClient) {
	if got := must(tenant.ListInversions(t.Context(), &v1.ListInversionsRequest{})); len(got.GetInversions()) > 0 { // HF-29.4
		t.Errorf("the tenant sees inversions with hidden locks: %v", got)
	}
	for _, prefix := range []string{"", "shared", "shared/billing", "web"} {
		got := must(tenant.GetStats(t.Context(), &v1.GetStatsRequest{Prefix: prefix, Limit: 100, IncludeSeries: true}))
		if len(got.GetMostContended()) == 0 || got.GetRestricted() != (prefix == "" || prefix == "shared") {
			t.Errorf("unexpected statistics of %q: %v", prefix, got)
		}
	}
	for _, req := range []*v1.GetStatsRequest{{Namespace: "*"}, {Namespace: "elsewhere"}, {Prefix: "shared/other"}} {
		if _, err := tenant.GetStats(t.Context(), req); connect.CodeOf(err) != connect.CodePermissionDenied {
			t.Errorf("GetStats(%v) returned %v, want a denial", req, err)
		}
	}
}

func (t canaryTest) multiLock() {
	claims := []*v1.Claim{{Name: "shared/canary"}, {Name: "web/1"}}
	held := t.root.enqueue(t.T, t.mixed, &v1.AcquireRequest{Claims: claims, Owner: "c", Metadata: canary})
	t.root.enqueue(t.T, t.mixed, &v1.AcquireRequest{Claims: claims, Owner: "d", Metadata: canary})
	lock := must(t.tenant.GetLock(t.Context(), &v1.GetLockRequest{Name: "web"})).GetLock()
	t.redacted(lock.GetHolders())
	t.redacted(lock.GetWaiters())
	if lock.GetHolders()[0].GetPrincipal() != "system:admin" || lock.GetWaiters()[0].GetPrincipal() != "system:admin" {
		t.Errorf("a principal is missing from %v", lock)
	}
	revoke := &v1.RevokeGrantRequest{SessionId: t.mixed, GrantId: held.GetGrant().GetId(), Reason: canary}
	if _, err := t.tenant.RevokeGrant(t.Context(), revoke); reasonOf(err) != apierror.PermissionDenied {
		t.Errorf("RevokeGrant: got %v, want PERMISSION_DENIED", err)
	}
	must(t.root.RevokeGrant(t.Context(), revoke))
}

// history reads what blockedByAncestor and multiLock left behind (HF-20.6).
func (t canaryTest) history() {
	for _, name := range []string{"shared/billing", "web"} {
		t.redacted(must(t.tenant.GetHistory(t.Context(), &v1.GetHistoryRequest{Name: name, Subtree: true})))
	}
	if _, err := t.tenant.GetHistory(t.Context(), &v1.GetHistoryRequest{Name: "shared", Subtree: true}); reasonOf(err) != apierror.PermissionDenied {
		t.Errorf("GetHistory: got %v, want PERMISSION_DENIED", err)
	}
}

// listings returns the decoded page tokens.
func (t canaryTest) listings() (tokens string) {
	var names []string
	for req := (&v1.ListLocksRequest{PageSize: 1}); req.GetPageToken() != "" || names == nil; {
		page := must(t.tenant.ListLocks(t.Context(), req))
		names, req.PageToken = append(names, page.GetLocks()[0].GetName()), page.GetNextPageToken()
		tokens += string(must(base64.RawURLEncoding.DecodeString(req.GetPageToken())))
	}
	if want := []string{"billing", "billing/a", "billing/own", "web", "web/1"}; !slices.Equal(names, want) {
		t.Errorf("ListLocks: got %q, want %q", names, want)
	}
	sessions := must(t.tenant.ListSessions(t.Context(), &v1.ListSessionsRequest{})).GetSessions()
	if len(sessions) != 1 || sessions[0].GetPrincipal() != "oidc:ci:lock" {
		t.Errorf("ListSessions: got %v, want only the tenant's session", sessions)
	}
	return tokens
}

// foreignSessions tries to learn why another principal's session ended.
func (t canaryTest) foreignSessions(cursor string) {
	must(t.root.RevokeSession(t.Context(), &v1.RevokeSessionRequest{SessionId: t.hidden, Reason: canary}))
	for _, session := range []uint64{t.mixed, t.hidden} {
		events := must(t.tenant.Events(t.Context(), &v1.EventsRequest{SessionId: session, Cursor: cursor}))
		if event, err := events.Receive(); reasonOf(err) != apierror.PermissionDenied {
			t.Errorf("Events: got %v, %v; want PERMISSION_DENIED", event, err)
		}
		if _, err := t.tenant.RenewSession(t.Context(), &v1.RenewSessionRequest{SessionId: session}); reasonOf(err) != apierror.PermissionDenied {
			t.Errorf("RenewSession: got %v, want PERMISSION_DENIED", err)
		}
	}
}
