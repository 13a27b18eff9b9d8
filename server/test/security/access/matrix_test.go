package access

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

// matrix tries every combination of method, protocol, node and credential.
type matrix struct {
	*cluster
	nodes              map[string]*serve.Server
	byRole             map[string][]*credential
	invalid, untrusted []*credential
	victim             fixture // the target of all calls that must be denied
	noQuorum           bool
}

// HF-15.5, HF-15.6, HF-15.7, HF-15.12. The steps share a cluster, and each leaves it in a worse state.
func TestMatrix(t *testing.T) {
	for _, method := range clientMethods() {
		if _, ok := methodCases[method.name()]; !ok {
			t.Fatalf("add %s to methodCases", method.name())
		}
	}
	c := startCluster(t)
	m := &matrix{cluster: c, nodes: c.targets(), byRole: map[string][]*credential{}, untrusted: c.untrustedCertificates()}
	for _, role := range roles {
		m.byRole[role] = c.validCredentials(role, time.Hour)
	}
	m.victim = c.newVictim()
	m.invalid = c.invalidCredentials()

	t.Run("denied", m.changesNothing(m.testDenied))
	t.Run("peer port", m.changesNothing(m.testPeerPort))
	t.Run("forwarded", m.changesNothing(m.testForwardedIdentities))
	t.Run("allowed", m.testAllowed)
	t.Run("monitoring", m.testMonitoring)

	c.memoryFull.Store(true)
	eventually(t, "full memory", func() bool { return c.status().GetMemoryFull() })
	t.Run("denied with memory full", m.changesNothing(m.testDenied))
	t.Run("monitoring with memory full", m.testMonitoring)

	if !c.leader.IsLeader() {
		t.Fatal("the leader changed during the test")
	}
	c.leader.Kill()
	c.third.Kill()
	delete(m.nodes, "leader")
	m.noQuorum = true
	t.Run("denied without quorum", m.testDenied)
	time.Sleep(5 * time.Second) // until the node's tokens and policy count as out of date
	t.Run("monitoring without quorum", m.testMonitoring)
}

// fixture holds the values of the variables in requests.
type fixture map[string]any

func (f fixture) expand(request string) string {
	return os.Expand(request, func(name string) string { return fmt.Sprint(f[name]) })
}

// newFixture creates what a request refers to. The session and its grant belong to holder.
func (c *cluster) newFixture(holder *credential, lock, request string) fixture {
	f := fixture{"third": c.third.NodeID(), "address": c.third.PeerAddr()}
	if strings.Contains(request, "$session") || strings.Contains(request, "$grant") {
		client := holder.at(c.leader)
		session := client.open(c.t.Context(), "")
		granted := must(client.Acquire(c.t.Context(), &v1.AcquireRequest{Name: lock, SessionId: session, RequestId: 1, Lease: hour}))
		f["session"], f["grant"] = session, granted.GetGrant().GetId()
	}
	if strings.Contains(request, "$token") {
		f["token"] = c.token("spare", time.Hour).tokenID()
	}
	if strings.Contains(request, "$policy") {
		f["policy"] = protojson.Format(testPolicy("billing"))
	}
	return f
}

// newVictim returns a fixture whose session also has a waiting request, with ID 2.
func (c *cluster) newVictim() fixture {
	f := c.newFixture(c.root, "billing/victim", "$session $token")
	c.root.at(c.leader).enqueue(c.t, f["session"].(uint64), &v1.AcquireRequest{Name: "billing/victim", Owner: "second", RequestId: 2})
	return f
}

// each makes a call with every protocol on every node. It reports the first result that ok rejects.
func (m *matrix) each(t *testing.T, method method, cred *credential, body func() string, ok func(error) bool) (calls int64) {
	for target, node := range m.nodes {
		for protocol := range protocols {
			calls++
			if err := method.call(t.Context(), cred, node.ClientURL(), protocol, body()); !ok(err) {
				t.Errorf("%s, %s, %s, %s: got %v", method.path, cred.name, protocol, target, err)
				return calls
			}
		}
	}
	return calls
}

func (m *matrix) testDenied(t *testing.T) {
	var wg sync.WaitGroup
	var calls atomic.Int64
	invalid := append(slices.Clone(m.invalid), m.newCredential("node certificate", "", m.ca.Node("admin")))
	for _, method := range clientMethods() {
		c := methodCases[method.name()]
		try := func(creds []*credential, ok func(*credential, error) bool) {
			for _, cred := range creds {
				// A node without a leader ends a connection after each call (HF-10.2). net/http would retry the
				// other calls on a shared connection, with a backoff that adds up to a minute.
				if m.noQuorum {
					cred = m.newCredential(cred.name, cred.bearer, cred.cert)
				}
				calls.Add(m.each(t, method, cred, func() string { return m.victim.expand(c.request) }, func(err error) bool { return ok(cred, err) }))
			}
		}
		wg.Go(func() {
			try(invalid, m.isUnauthenticated)
			try(m.untrusted, func(_ *credential, err error) bool { return isConnectionError(err) })
			for role, creds := range m.byRole {
				if !c.allows(role) {
					try(creds, m.isDenied)
				}
			}
		})
	}
	wg.Wait()
	t.Logf("%d calls", calls.Load())
}

func (m *matrix) isUnauthenticated(cred *credential, err error) bool {
	if m.noQuorum && cred.tokenID() != "" && connect.CodeOf(err) == connect.CodeUnavailable {
		return responded(err) // The token could be one that this node has not learned about.
	}
	failure, ok := errors.AsType[callError](err)
	return ok && connect.CodeOf(err) == connect.CodeUnauthenticated && reasonOf(err) == apierror.Unauthenticated &&
		failure.challenge == apierror.Challenge
}

func (m *matrix) isDenied(_ *credential, err error) bool {
	if m.noQuorum && connect.CodeOf(err) == connect.CodeUnavailable {
		return responded(err)
	}
	return connect.CodeOf(err) == connect.CodePermissionDenied && reasonOf(err) == apierror.PermissionDenied
}

func reasonOf(err error) v1.ErrorReason { return apierror.Detail(err).GetReason() }

func responded(err error) bool {
	failure, _ := errors.AsType[callError](err)
	return failure.responded
}

// isConnectionError reports whether a call failed without reaching a handler.
func isConnectionError(err error) bool {
	return err != nil && !responded(err) && apierror.Detail(err) == nil
}

// testAllowed calls each method with the weakest role that is sufficient.
func (m *matrix) testAllowed(t *testing.T) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, 4) // all methods at once can overload a slow machine, whose nodes then refuse calls
	for _, method := range clientMethods() {
		c := methodCases[method.name()]
		role, request := strings.Fields(c.allowed)[0], cmp.Or(c.harmless, c.request)
		if role == owner {
			role = "lock"
		}
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			for _, cred := range m.byRole[role] {
				holder := m.root
				if c.allowed == owner {
					holder = cred
				}
				m.each(t, method, cred,
					func() string { return m.newFixture(holder, "billing/"+rand.Text(), request).expand(request) },
					func(err error) bool {
						return err == nil && c.fails == 0 || err != nil && connect.CodeOf(err) == c.fails
					})
			}
		})
	}
	wg.Wait()
}

// testMonitoring covers the endpoints that must work in any state of the cluster.
func (m *matrix) testMonitoring(t *testing.T) {
	anonymous := m.newCredential("no credential", "", nil)
	health := method{"/grpc.health.v1.Health/Check", emptyMessage, false}
	m.each(t, health, anonymous, func() string { return "" }, func(err error) bool { return err == nil })
	signIn := method{"/holdfast.v1.AuthService/GetSignInOptions", emptyMessage, false} // HF-21.3
	m.each(t, signIn, anonymous, func() string { return "" }, func(err error) bool { return err == nil })
	expectHTTP(t, anonymous, m.follower, "/healthz", http.StatusOK)
	if !m.noQuorum {
		expectHTTP(t, anonymous, m.third, "/metrics", http.StatusOK)
		expectHTTP(t, anonymous, m.third, "/debug/pprof/", http.StatusUnauthorized)
	}
	for _, path := range []string{"/metrics", "/debug/pprof/heap", "/debug/pprof/profile", "/debug/pprof/symbol", "/debug/pprof/trace"} {
		expectHTTP(t, anonymous, m.follower, path, http.StatusUnauthorized)
	}
	status := map[bool]int{true: http.StatusOK, false: http.StatusForbidden}
	for role, creds := range m.byRole {
		monitors := methodCase{allowed: "monitor operate"}.allows(role)
		for _, cred := range creds {
			expectHTTP(t, cred, m.follower, "/metrics", status[monitors])
			expectHTTP(t, cred, m.follower, "/debug/pprof/cmdline", status[methodCase{allowed: "operate"}.allows(role)])
			got, err := cred.at(m.follower).GetStatus(t.Context(), &v1.GetStatusRequest{})
			if len(got.GetMembers()) != 3 || got.GetRedacted() == monitors || (got.GetGrants() > 0) != monitors {
				t.Errorf("GetStatus with %s: got %v, %v", cred.name, got, err)
			}
		}
	}
	const series = `holdfast_denials_total{method="GET /debug/pprof/",reason="unauthenticated"}`
	if !strings.Contains(expectHTTP(t, m.root, m.follower, "/metrics", http.StatusOK), series) {
		t.Errorf("the metrics lack %s", series)
	}
}

func expectHTTP(t *testing.T, cred *credential, node *serve.Server, path string, want int) string {
	t.Helper()
	resp, err := cred.Do(must(http.NewRequestWithContext(t.Context(), http.MethodGet, node.AdminURL()+path, nil)))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != want {
		t.Errorf("%s with %s: status %d, want %d", path, cred.name, resp.StatusCode, want)
	}
	return string(must(io.ReadAll(resp.Body)))
}

// changesNothing wraps a test that must leave the state of the cluster as it was.
func (c *cluster) changesNothing(test func(*testing.T)) func(*testing.T) {
	return func(t *testing.T) {
		before := c.state()
		test(t)
		for i, after := range c.state() {
			if !proto.Equal(before[i], after) {
				t.Errorf("the state changed from\n%v\nto\n%v", before[i], after)
			}
		}
	}
}

func (c *cluster) status() *v1.GetStatusResponse {
	return must(c.root.at(c.leader).GetStatus(c.t.Context(), &v1.GetStatusRequest{}))
}

// state returns what the API shows of the cluster, without the fields that change with time. Deadlines
// remain, so even a renewal counts as a change.
func (c *cluster) state() []proto.Message {
	ctx, root := c.t.Context(), c.root.at(c.leader)
	state := []proto.Message{
		must(root.ListLocks(ctx, &v1.ListLocksRequest{PageSize: 1000})),
		must(root.ListSessions(ctx, &v1.ListSessionsRequest{PageSize: 1000})),
		must(root.GetPolicy(ctx, &v1.GetPolicyRequest{})),
		must(root.ListTokens(ctx, &v1.ListTokensRequest{PageSize: 1000})),
		c.status(),
	}
	volatile := []protoreflect.Name{
		"stamp", "age", "expires_in", "wait_left", "uptime", "state_hash", "applied_index", "lag", "reachable", "healthy", "health",
		"clock_offset", "token_lead",
	}
	for _, message := range state {
		must(0, protorange.Range(message.ProtoReflect(), func(path protopath.Values) error {
			if field := path.Index(-1).Step.FieldDescriptor(); field != nil && slices.Contains(volatile, field.Name()) {
				path.Index(-2).Value.Message().Clear(field)
			}
			return nil
		}))
	}
	return state
}
