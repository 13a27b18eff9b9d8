package serve_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/holdfasttest"
	"github.com/holdfast-dev/holdfast/server/internal/ports"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

// Right after a transfer, the new leader is still starting its term and the third node may not know
// it. The next transfer must wait instead of failing.
func TestBackToBackLeadershipTransfers(t *testing.T) {
	cluster := holdfasttest.StartCluster(t, 3)
	var clients []*client
	for _, url := range cluster.URLs() {
		clients = append(clients, newClient(t, url))
	}
	for i := range 9 {
		if _, err := clients[i%3].cluster.TransferLeadership(t.Context(), &v1.TransferLeadershipRequest{}); err != nil {
			t.Fatalf("transfer %d: %v", i, err)
		}
	}
}

func TestTransferFailsOnSingleNode(t *testing.T) {
	c := newClient(t, holdfasttest.Start(t).URL())
	_, err := c.cluster.TransferLeadership(t.Context(), &v1.TransferLeadershipRequest{})
	if got := errorDetail(t, err); got.GetReason() != v1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT || got.GetField() != "node_id" {
		t.Errorf("got %v, want INVALID_ARGUMENT for node_id", got)
	}
}

func TestMembershipRPCsOnFollowers(t *testing.T) {
	cluster := holdfasttest.StartCluster(t, 3)
	follower := cluster.Follower()
	c := newClient(t, follower.URL())
	var status *v1.GetStatusResponse
	waitFor(t, "the follower sees three voters", func() bool {
		var err error
		if status, err = c.cluster.GetStatus(t.Context(), &v1.GetStatusRequest{}); err != nil {
			t.Fatal(err)
		}
		voters := 0
		for _, m := range status.GetMembers() {
			if m.GetReachable() && m.GetRole() != v1.MemberRole_MEMBER_ROLE_LEARNER {
				voters++
			}
		}
		return voters == 3
	})
	if len(status.GetMembers()) != 3 || !status.GetHealthy() || status.GetLeaderId() != cluster.Leader().NodeID() ||
		status.GetNodeId() != follower.NodeID() || len(status.GetStateHash()) != 16 {
		t.Errorf("status: %v", status)
	}
	for _, m := range status.GetMembers() {
		if m.GetClientUrl() == "" {
			t.Errorf("member has no client URL: %v", m)
		}
	}
	moved, err := c.cluster.TransferLeadership(t.Context(), &v1.TransferLeadershipRequest{NodeId: follower.NodeID()})
	if err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the follower becomes leader", follower.IsLeader)
	if got := moved.GetLeaderId(); got != "" && got != follower.NodeID() {
		t.Errorf("leadership moved to %s, not %s", got, follower.NodeID())
	}
	var removed *holdfasttest.Server
	for _, s := range cluster.Servers() {
		if s != follower {
			removed = s
		}
	}
	viaRemoved := newClient(t, removed.URL())
	if _, err := viaRemoved.cluster.RemoveMember(t.Context(), &v1.RemoveMemberRequest{NodeId: removed.NodeID()}); err != nil {
		t.Fatal(err)
	}
	if err := removed.Wait(); err != nil {
		t.Errorf("Wait() on the removed node = %v, want nil", err)
	}
	waitFor(t, "two members", func() bool {
		status, err := c.cluster.GetStatus(t.Context(), &v1.GetStatusRequest{})
		return err == nil && len(status.GetMembers()) == 2
	})
	c.mustAcquire(&v1.AcquireRequest{Name: "a"})
	for what, call := range map[string]func() error{
		"remove": func() error {
			_, err := c.cluster.RemoveMember(t.Context(), &v1.RemoveMemberRequest{NodeId: "unknown"})
			return err
		},
		"promote": func() error {
			_, err := c.cluster.PromoteMember(t.Context(), &v1.PromoteMemberRequest{NodeId: "unknown"})
			return err
		},
		"transfer": func() error {
			_, err := c.cluster.TransferLeadership(t.Context(), &v1.TransferLeadershipRequest{NodeId: "unknown"})
			return err
		},
	} {
		if got := errorDetail(t, call()); got.GetField() != "node_id" {
			t.Errorf("%s of an unknown node: got %v, want an error for node_id", what, got)
		}
	}
}

// HF-10.1
func TestRestartPreservesAcknowledgedWrites(t *testing.T) {
	srv := holdfasttest.Start(t)
	c := newClient(t, srv.URL())
	session := c.openSession()
	before := c.mustAcquire(&v1.AcquireRequest{Name: "a", SessionId: session, RequestId: 1})
	for _, stop := range []func(){srv.Stop, srv.Kill} {
		stop()
		srv.Restart()
		again := c.mustAcquire(&v1.AcquireRequest{Name: "a", SessionId: session, RequestId: 1})
		if again.GetGrant().GetToken() != before.GetGrant().GetToken() || again.GetFirstIndex() == 0 {
			t.Errorf("before %v, after %v", before, again)
		}
	}
}

func TestStartErrorsHaveMessageAndHint(t *testing.T) {
	quiet := slog.New(slog.DiscardHandler)
	ok := serve.Config{
		Dir: t.TempDir(), ClientAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:0", Bootstrap: true, Logger: quiet,
	}
	running, err := serve.Start(t.Context(), ok)
	if err != nil {
		t.Fatal(err)
	}
	defer running.Kill()
	other := ok
	other.Dir = t.TempDir()
	foreign, err := serve.Start(t.Context(), other)
	if err != nil {
		t.Fatal(err)
	}
	foreign.Kill()
	with := func(change func(*serve.Config)) serve.Config {
		c := ok
		c.Dir = t.TempDir()
		change(&c)
		return c
	}
	for what, c := range map[string]serve.Config{
		"no data directory":              with(func(c *serve.Config) { c.Dir = "" }),
		"cannot be combined with --join": with(func(c *serve.Config) { c.Join = []string{"127.0.0.1:1"} }),
		"with --bootstrap-expect":        with(func(c *serve.Config) { c.BootstrapExpect = 3 }),
		"requires --join":                with(func(c *serve.Config) { c.Bootstrap, c.BootstrapExpect = false, 3 }),
		"must be at least 2":             with(func(c *serve.Config) { c.Bootstrap, c.BootstrapExpect = false, 1 }),
		"is not host:port":               with(func(c *serve.Config) { c.ClientAddr = "nowhere" }),
		"client port":                    with(func(c *serve.Config) { c.ClientAddr = running.ClientAddr() }),
		"admin port":                     with(func(c *serve.Config) { c.AdminAddr = running.ClientAddr() }),
		"peer port":                      with(func(c *serve.Config) { c.PeerAddr = running.PeerAddr() }),
		"is used for something else":     with(func(c *serve.Config) { c.Dir = "." }),
		"is in use by another process":   with(func(c *serve.Config) { c.Dir = ok.Dir }),
		"belongs to no cluster":          with(func(c *serve.Config) { c.Bootstrap = false }),
		"cannot advertise wildcard":      with(func(c *serve.Config) { c.PeerAddr = "0.0.0.0:0" }),
		"is not a URL":                   with(func(c *serve.Config) { c.AdvertiseClient = "h:1" }),
		`"app.example.com" is not an`:    with(func(c *serve.Config) { c.AllowOrigins = []string{"app.example.com"} }),
		`"https://a.example/" is not`:    with(func(c *serve.Config) { c.AllowOrigins = []string{"*", "https://a.example/"} }),
		"belongs to cluster " + foreign.ClusterID() + ", not to " + running.ClusterID(): with(func(c *serve.Config) {
			c.Dir, c.Bootstrap, c.Join = other.Dir, false, []string{running.PeerAddr()}
		}),
		"failed to join or bootstrap": with(func(c *serve.Config) {
			c.Bootstrap, c.Join = false, []string{running.ClientAddr()}
		}),
	} {
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		_, err := serve.Start(ctx, c)
		cancel()
		if err == nil || !strings.Contains(err.Error(), what) {
			t.Errorf("%s: got %v", what, err)
			continue
		}
		var hinter interface{ Hint() string }
		if !errors.As(err, &hinter) || hinter.Hint() == "" {
			t.Errorf("no hint: %v", err)
		}
	}
}

func TestAdminPort(t *testing.T) {
	srv := holdfasttest.Start(t)
	newClient(t, srv.URL()).mustAcquire(&v1.AcquireRequest{Name: "a"})
	for path, want := range map[string]string{
		"/healthz":      "ok",
		"/readyz":       "ok",
		"/metrics":      `holdfast_operations_total{kind="acquire",outcome="granted"} 1`,
		"/debug/pprof/": "goroutine",
	} {
		if status, body := get(t, srv.AdminURL()+path); status != http.StatusOK || !strings.Contains(body, want) {
			t.Errorf("%s: %d %.200s", path, status, body)
		}
	}
}

// A node that is waiting for a cluster must pass liveness probes and fail readiness probes.
func TestAdminPortDuringDiscovery(t *testing.T) {
	admin := ports.For(t)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() {
		_, err := serve.Start(ctx, serve.Config{
			Dir: t.TempDir(), ClientAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:0", AdminAddr: admin,
			Join: []string{"127.0.0.1:1"}, Logger: slog.New(slog.DiscardHandler),
		})
		ended <- err
	}()
	for deadline := time.Now().Add(10 * time.Second); ; time.Sleep(time.Millisecond) {
		c, err := net.Dial("tcp", admin)
		if err == nil {
			c.Close()
			break
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
	for path, want := range map[string]int{
		"/healthz": http.StatusOK, "/readyz": http.StatusServiceUnavailable, "/metrics": http.StatusServiceUnavailable,
	} {
		if status, body := get(t, "http://"+admin+path); status != want {
			t.Errorf("%s: %d %s", path, status, body)
		}
	}
	cancel()
	if err := <-ended; err == nil {
		t.Error("Start succeeded without a cluster to join")
	}
}

func get(t *testing.T, url string) (status int, body string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, string(text)
}

// With one of three nodes down, removing a healthy node would lose the quorum permanently.
func TestRemoveMemberPreservesQuorum(t *testing.T) {
	cluster := holdfasttest.StartCluster(t, 3)
	leader := cluster.Leader()
	c := newClient(t, leader.URL())
	var followers []*holdfasttest.Server
	for _, s := range cluster.Servers() {
		if s != leader {
			followers = append(followers, s)
		}
	}
	down, healthy := followers[0], followers[1]
	down.Kill()
	for _, s := range []*holdfasttest.Server{healthy, leader} {
		_, err := c.cluster.RemoveMember(t.Context(), &v1.RemoveMemberRequest{NodeId: s.NodeID()})
		if got := errorDetail(t, err); got.GetReason() != v1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT || got.GetField() != "node_id" {
			t.Errorf("got %v, want INVALID_ARGUMENT for node_id", got)
		}
	}
	if _, err := c.cluster.RemoveMember(t.Context(), &v1.RemoveMemberRequest{NodeId: down.NodeID()}); err != nil {
		t.Errorf("remove the dead node: %v", err)
	}
	c.mustAcquire(&v1.AcquireRequest{Name: "a"})
}

// HF-10.3: the leader transfers leadership and is removed by its successor. This works through any
// node, and also when only one node remains.
func TestRemoveLeader(t *testing.T) {
	cluster := holdfasttest.StartCluster(t, 3)
	remaining := cluster.Servers()
	for _, viaLeader := range []bool{true, false} {
		leader := remaining[slices.IndexFunc(remaining, (*holdfasttest.Server).IsLeader)]
		remaining = slices.DeleteFunc(slices.Clone(remaining), func(s *holdfasttest.Server) bool { return s == leader })
		via := remaining[0]
		if viaLeader {
			via = leader
		}
		_, err := newClient(t, via.URL()).cluster.RemoveMember(t.Context(), &v1.RemoveMemberRequest{NodeId: leader.NodeID()})
		if err != nil {
			t.Fatal(err)
		}
		if err := leader.Wait(); err != nil {
			t.Errorf("Wait() on the removed node = %v, want nil", err)
		}
		newClient(t, remaining[0].URL()).mustAcquire(&v1.AcquireRequest{Name: leader.NodeID()})
	}
}
