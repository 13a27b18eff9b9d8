package rpc

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/journal/watch"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/internal/rpctest"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/waiters"
)

var eastHome = &v1.NamespaceHome{Namespace: "pay", Cluster: "east", Generation: 4, Endpoints: []string{"https://east.example.com"}}

// memberNode is the leader of the member cluster "west", with a real lock table.
type memberNode struct {
	rpctest.Node
	url    string
	client *http.Client
	locks  holdfastv1connect.LockServiceClient
	hub    *watch.Hub

	mu      sync.Mutex // guards the fields below
	table   locktable.Table
	changed chan struct{}
}

func newMemberNode(t *testing.T, secure bool) *memberNode {
	auth := rpctest.NewAuth()
	n := &memberNode{table: auth.Table, changed: make(chan struct{})}
	n.Leading.Store(true)
	n.SetLeader("n1")
	n.OnSubmit = func(_ context.Context, b proposer.Batch) (proposer.Response, error) {
		return n.apply(b.Commands...), nil
	}
	config, access := testConfig(n), guard.Config{State: n.state}
	if secure {
		access.Authenticator = auth
	}
	config.Guard, config.Waiters, n.hub = guard.New(access), immediateWaiters{n}, config.Watch
	config.Locate = func(namespace string) *v1.NamespaceHome {
		return map[string]*v1.NamespaceHome{
			"pay": eastHome, "default": {Namespace: "default", Cluster: "east", Endpoints: eastHome.GetEndpoints()},
			"arriving": {Cluster: "west", Endpoints: []string{"http://west"}},
		}[namespace]
	}
	config.Directory = failingDirectory{}
	go config.Guard.Run(t.Context())
	n.apply(&lockcmd.EnableSharding{Name: "west"}, &lockcmd.Reconcile{})
	n.url, n.client = startServer(t, NewHTTPServer(New(config).Handler()), 2)
	n.locks = holdfastv1connect.NewLockServiceClient(rpcclient.New(n.client, n.url))
	return n
}

func (n *memberNode) apply(commands ...lockcmd.Command) proposer.Response {
	n.mu.Lock()
	defer n.mu.Unlock()
	effects := n.table.Apply(lockcmd.Batch{Index: n.table.Index() + 1, Version: 1, Commands: commands})
	n.hub.Applied(&journal.Entry{Commands: commands, Effects: effects})
	close(n.changed)
	n.changed = make(chan struct{})
	return proposer.Response{Index: effects.Index, Results: append([]lockcmd.Result{}, effects.Results...)}
}

func (n *memberNode) View(read func(locktable.Table)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	read(n.table)
}

func (n *memberNode) state() (*lockcmd.AdmissionState, <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.table.AdmissionState(), n.changed
}

func (n *memberNode) post(t *testing.T, principal, method, body string) string {
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, n.url+"/holdfast.v1."+method, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Header = http.Header{"Content-Type": {"application/json"}, "Authorization": {principal}}
	return roundTripText(n.client, r)
}

type immediateWaiters struct{ node *memberNode }

func (w immediateWaiters) Await(_ context.Context, call waiters.Call) (waiters.Response, error) {
	return waiters.Response{Result: w.node.apply(call.Command).Results[0]}, nil
}

type failingDirectory struct{ Directory }

func (failingDirectory) Handle(context.Context, string, proto.Message) (proto.Message, error) {
	return nil, apierror.Wrap(apierror.NotServedBecause("pay", "the target is down"))
}

func placePay(generation uint64, state lockcmd.PlacementState) lockcmd.Command {
	return &lockcmd.SetPlacement{Placement: lockcmd.Placement{Namespace: "pay", Generation: generation, State: state}}
}

// HF-30.10: the caller has no role in the namespace.
func TestEveryNamespacedMethodRedirects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newMemberNode(t, true)
		const name, session, grant, reason = `,"name":"a"`, `,"sessionId":7`, `,"grantId":1`, `,"reason":"r"`
		fields := map[string]string{
			"Acquire": name, "GetLock": name, "ExplainWait": name, "GetHistory": name, "ClearTombstone": name + grant,
			"Release": session + grant, "Renew": session + grant, "Convert": session + grant + `,"mode":"MODE_SHARED"`,
			"RevokeGrant": session + grant + reason, "RequestRelease": session + grant + reason, "RevokeSession": session + reason,
			"GetSession": session, "PreviewRevoke": session, "Freeze": reason, "SearchLocks": `,"query":"a"`,
			"CheckAccess": `,"action":"lock"`,
		}
		for path, method := range apiMethods() {
			concernsCluster := permissions["/holdfast.v1."+path].action != 0 || method.Parent().Name() == "NamespaceService"
			if method.Input().Fields().ByName("namespace") == nil || method.IsStreamingServer() || concernsCluster {
				continue
			}
			body := `{"namespace":"pay"` + fields[string(method.Name())] + "}"
			if got := n.post(t, rpctest.Principal, path, body); !strings.Contains(got, "namespace pay is served by cluster east at https://east.example.com") {
				t.Errorf("%s: got %s, want a redirect", path, got)
			}
			if got := n.post(t, "", path, body); !strings.Contains(got, "unauthenticated") {
				t.Errorf("%s without a credential: got %s, want unauthenticated", path, got)
			}
		}
	})
}

// HF-30.10
func TestAccessCheckOfClusterActionIsNotRedirected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if got := newMemberNode(t, false).post(t, "", "AuthService/CheckAccess", `{"action":"operate"}`); !strings.Contains(got, `"allowed":true`) {
			t.Errorf("got %s, want this cluster's decision", got)
		}
	})
}

// HF-30.10: clients of the default namespace omit its name.
func TestUnknownGrantIsRedirectedToDefaultNamespace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newMemberNode(t, false)
		for method, fields := range map[string]string{
			"LockService/Release": `"grantId":1`, "LockService/Renew": `"grantId":1`, "LockService/Convert": `"grantId":1,"mode":"MODE_SHARED"`,
			"AdminService/RevokeGrant": `"grantId":1,"reason":"r"`, "AdminService/RequestRelease": `"grantId":1,"reason":"r"`,
			"AdminService/RevokeSession": `"reason":"r"`,
		} {
			if got := n.post(t, "", method, `{"sessionId":7,`+fields+"}"); !strings.Contains(got, "namespace default is served by cluster east") {
				t.Errorf("%s: got %s, want a redirect", method, got)
			}
		}
		n.apply(placePay(1, lockcmd.Serving))
		_, err := n.locks.Release(t.Context(), &v1.ReleaseRequest{Namespace: "pay", SessionId: 7, GrantId: 1})
		if got := errorDetail(t, err); got.GetReason() != apierror.SessionNotFound {
			t.Errorf("in a served namespace: got %v, want SESSION_NOT_FOUND", got)
		}
	})
}

// HF-31.5: the home would only redirect the request back to the directory.
func TestFailedMoveIsNotRedirected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		got := newMemberNode(t, false).post(t, "", "NamespaceService/MoveNamespace", `{"namespace":"pay","cluster":"north"}`)
		if !strings.Contains(got, "the target is down") {
			t.Errorf("got %s, want the cause of the failure", got)
		}
	})
}

// HF-30.9, HF-30.10
func TestNamespaceWithoutKnownHomeIsUnavailable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newMemberNode(t, false)
		want := func(namespace, cause string) {
			t.Helper()
			_, err := n.locks.GetLock(t.Context(), &v1.GetLockRequest{Namespace: namespace, Name: "a", Stale: true})
			if got := errorDetail(t, err); got.GetReason() != apierror.NamespaceUnavailable || !strings.Contains(got.GetMessage(), cause) {
				t.Errorf("got %v, want NAMESPACE_UNAVAILABLE with %q", got, cause)
			}
			if _, err := n.locks.GetLock(t.Context(), &v1.GetLockRequest{Namespace: namespace, Name: "holdfast", Stale: true}); err != nil {
				t.Errorf("probe: %v", err)
			}
		}
		want("unlisted", "no cluster is known")
		want("arriving", "no cluster is known")
		n.apply(placePay(1, lockcmd.Sealed))
		want("pay", "moving")
		n.apply(placePay(2, lockcmd.Serving), &lockcmd.Recover{Epoch: 1})
		want("pay", "reconciled")
	})
}

// HF-30.11
func TestWatchEndsWhenNamespaceLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newMemberNode(t, false)
		type stream = holdfastv1connect.LockServiceWatchLocksClientStream
		open := func(cursor string) stream {
			s, err := n.locks.WatchLocks(t.Context(), &v1.WatchLocksRequest{Namespace: "pay", Cursor: cursor})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = s.Close() })
			return s
		}
		cursorOf := func(s stream) string {
			t.Helper()
			event, err := s.Receive()
			if err != nil {
				t.Fatal(err)
			}
			return event.GetCursor()
		}
		wantEnd := func(s stream, want v1.ErrorReason) *v1.Error {
			t.Helper()
			event, err := s.Receive()
			if apierror.Detail(err).GetReason() != want {
				t.Fatalf("got %v, %v, want %v", event, err, want)
			}
			return apierror.Detail(err)
		}
		n.apply(placePay(1, lockcmd.Serving))
		first := open("")
		cursor := cursorOf(first)
		n.apply(placePay(1, lockcmd.Draining), placePay(2, lockcmd.Serving))
		cursorOf(open(cursor)) // An aborted drain loses no event.
		n.apply(placePay(2, lockcmd.Sealed))
		wantEnd(first, apierror.NamespaceUnavailable)
		n.apply(placePay(3, lockcmd.Away))
		if got := wantEnd(open(cursor), apierror.WrongCluster).GetHome(); !proto.Equal(got, eastHome) {
			t.Errorf("got the home %v, want %v", got, eastHome)
		}
		n.apply(placePay(5, lockcmd.Serving))
		wantEnd(open(cursor), apierror.Compacted)

		second := open("")
		cursorOf(second)
		n.apply(placePay(6, lockcmd.Away), placePay(7, lockcmd.Serving)) // as on a follower that catches up
		wantEnd(second, apierror.NamespaceUnavailable)
	})
}
