package rpc

import (
	"bytes"
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	api "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/internal/rpctest"
)

// securedNode is a follower with a real lock table, in which token:billing may lock "billing".
type securedNode struct {
	rpctest.Node
	*rpctest.Auth
	services *Services
	handler  http.Handler
	lagging  []lockcmd.Command // committed, but not applied until the next read barrier
}

func newSecuredNode() *securedNode {
	n := &securedNode{Auth: rpctest.NewAuth()}
	n.SetLeader("n2")
	config := testConfig(n)
	config.Guard = n.Guard
	n.services = New(config)
	n.handler = n.services.Handler()
	return n
}

func (n *securedNode) View(read func(locktable.Table)) { read(n.Table) }

func (n *securedNode) WaitApplied(context.Context, uint64) error {
	n.apply(n.lagging...)
	n.lagging = nil
	return nil
}

func (n *securedNode) apply(commands ...lockcmd.Command) {
	n.services.Watch.Applied(&journal.Entry{Commands: commands, Effects: n.Apply(commands...)})
}

func (n *securedNode) post(ctx context.Context, principal, path, contentType string, body []byte) *httptest.ResponseRecorder {
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, path, bytes.NewReader(body))
	r.Header.Set("Content-Type", contentType)
	r.Header.Set("Authorization", principal)
	w := httptest.NewRecorder()
	n.handler.ServeHTTP(w, r)
	return w
}

// publicMethod is the only method that needs no credential (HF-21.3).
const publicMethod = "AuthService/GetSignInOptions"

// HF-15.5
func TestEveryMethodDeclaresPermission(t *testing.T) {
	for method := range apiMethods() {
		if required, declared := permissions["/holdfast.v1."+method]; !declared || required.public != (method == publicMethod) {
			t.Errorf("%s needs an entry in permissions that is not public", method)
		}
	}
	r := httptest.NewRequest(http.MethodPost, "/holdfast.v1.LockService/Undeclared", nil)
	r.Header.Set("Authorization", policy.AdminPrincipal)
	if _, err := newSecuredNode().services.checkPermission(r); err.GetReason() != apierror.PermissionDenied {
		t.Errorf("undeclared method: got %v, want PERMISSION_DENIED", err)
	}
}

// HF-15.5
func TestAuthenticationPrecedesReadingBody(t *testing.T) {
	n := newSecuredNode()
	for method := range apiMethods() {
		if method == publicMethod {
			continue
		}
		body := strings.NewReader("{}")
		r := httptest.NewRequest(http.MethodPost, "/holdfast.v1."+method, body)
		r.Header.Set("Content-Type", "application/json")
		r.ContentLength = -1
		w := httptest.NewRecorder()
		n.handler.ServeHTTP(w, r)
		if w.Code != http.StatusUnauthorized || w.Header().Get("WWW-Authenticate") != apierror.Challenge || body.Len() != 2 {
			t.Errorf("%s: status %d, headers %v, %d of 2 bytes unread", method, w.Code, w.Header(), body.Len())
		}
		if d := n.Denials(); len(d) != 1 || d[0].Method != method || d[0].RemoteAddr != r.RemoteAddr || d[0].Reason != apierror.Unauthenticated {
			t.Errorf("%s: reported %+v", method, d)
		}
	}
}

// HF-15.5: a handler that is reached without the middleware must not treat the caller as anonymous.
func TestMissingIdentityFailsClosed(t *testing.T) {
	_, err := lockService{newSecuredNode().services}.GetLock(t.Context(), &v1.GetLockRequest{Name: "a"})
	if got := errorDetail(t, err); got.GetReason() != apierror.Unauthenticated {
		t.Errorf("got %v, want UNAUTHENTICATED", got)
	}
}

// HF-15.9
func TestLaggingNodeHonorsWithdrawal(t *testing.T) {
	for want, withdrawal := range map[string]lockcmd.Command{
		"permission_denied": &lockcmd.SetPolicy{},
		"unauthenticated":   &lockcmd.RevokeToken{ID: rpctest.TokenID},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			check := func(path, contentType string, body []byte) {
				n := newSecuredNode()
				n.lagging = []lockcmd.Command{withdrawal}
				if got := n.post(ctx, rpctest.Principal, path, contentType, body).Body.String(); !strings.Contains(got, want) {
					t.Errorf("%s: got %q, want %s", path, got, want)
				}
			}
			check(api.LockServiceGetLockProcedure, "application/json", []byte(`{"name":"billing"}`))
			check(api.LockServiceWatchLocksProcedure, connectStreamType, envelope(&v1.WatchLocksRequest{}))
		})
	}
}

// HF-15.9
func TestPartitionedNodeStopsServingStaleReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newSecuredNode()
		read := func(principal string, want int) {
			t.Helper()
			w := n.post(t.Context(), principal, api.LockServiceGetLockProcedure, "application/json", []byte(`{"name":"billing","stale":true}`))
			if w.Code != want {
				t.Errorf("status %d, want %d: %s", w.Code, want, w.Body)
			}
		}
		read(rpctest.Principal, http.StatusOK)
		n.SetLeader("")
		time.Sleep(5 * time.Second)
		read(rpctest.Principal, http.StatusOK)
		time.Sleep(time.Millisecond)
		read(rpctest.Principal, http.StatusServiceUnavailable)
		read(policy.AdminPrincipal, http.StatusOK)
	})
}

// HF-15.10: Guard.Run is not running, so the check of each event must be sufficient by itself.
func TestNoEventIsDeliveredAfterWithdrawal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, done := newSecuredNode(), make(chan string)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		go func() {
			request := envelope(&v1.WatchLocksRequest{Prefix: "billing"})
			done <- n.post(ctx, rpctest.Principal, api.LockServiceWatchLocksProcedure, connectStreamType, request).Body.String()
		}()
		synctest.Wait()
		n.apply(openSessionCommand(""), acquireCommand("billing/before", 1, lockcmd.X, ""))
		synctest.Wait()
		n.apply(&lockcmd.SetPolicy{}, acquireCommand("billing/after", 2, lockcmd.X, ""))
		if got := <-done; !strings.Contains(got, "billing/before") || strings.Contains(got, "billing/after") || !strings.Contains(got, "permission_denied") {
			t.Errorf("got %q, want only the first event and then a denial", got)
		}
		want := guard.Requirement{Action: policy.Read, Namespace: "default", Name: "billing", Partial: true}
		if d := n.Denials(); len(d) != 1 || d[0].Requirement != want || d[0].Identity.Principal != rpctest.Principal {
			t.Errorf("reported %+v", d)
		}
	})
}

// HF-15.5
func TestNodeWithoutClusterAuthenticates(t *testing.T) {
	for _, c := range []struct {
		principal, path string
		status          int
	}{
		{"", acquirePath, http.StatusUnauthorized},
		{"", "/grpc.health.v1.Health/Check", http.StatusServiceUnavailable},
		{policy.AdminPrincipal, acquirePath, http.StatusServiceUnavailable},
	} {
		r, w := httptest.NewRequest(http.MethodPost, c.path, nil), httptest.NewRecorder()
		r.Header.Set("Authorization", c.principal)
		WriteNoCluster(w, r, rpctest.NewAuth().Guard, "waiting for n2")
		if w.Code != c.status || strings.Contains(w.Body.String(), "waiting for n2") != (c.principal != "") {
			t.Errorf("%+v: got %d %s", c, w.Code, w.Body)
		}
	}
}
