// The nodes make thousands of TLS handshakes. These settings select X25519, the cheapest key exchange.
//go:debug tlsmlkem=0
//go:debug tlsdemote256ecc=0

package serve_test

import (
	"errors"
	"net/http"
	"runtime/debug"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"connectrpc.com/connect/v2/connectproto"
	"go.uber.org/goleak"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/holdfasttest"
	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // the heap is small, and collections would take a tenth of the time
	goleak.VerifyTestMain(m)
}

// inMemory is the option that lets a server of holdfasttest run in a bubble.
func inMemory(t *testing.T) holdfasttest.Option {
	return func(c *serve.Config) {
		c.Network, c.Dir = serve.TestNetwork, memdir.New(t)
		c.ClientAddr, c.PeerAddr, c.AdminAddr = serve.TestNetwork.FreeAddr(), serve.TestNetwork.FreeAddr(), serve.TestNetwork.FreeAddr()
	}
}

func startServer(t *testing.T) *holdfasttest.Server {
	t.Helper()
	return holdfasttest.Start(t, inMemory(t))
}

// startCluster starts three voters.
func startCluster(t *testing.T) *holdfasttest.Cluster {
	t.Helper()
	return holdfasttest.StartCluster(t, 3, inMemory(t))
}

// client bundles the RPC clients for one node. Each client has its own connection pool.
type client struct {
	t testing.TB
	holdfastv1connect.LockServiceClient
	sessions holdfastv1connect.SessionServiceClient
	cluster  holdfastv1connect.ClusterServiceClient
	admin    holdfastv1connect.AdminServiceClient
}

func newClient(t testing.TB, url string, options ...connecthttp.Option) *client {
	t.Helper()
	return newClientOn(t, serve.TestNetwork, url, options...)
}

func newClientOn(t testing.TB, network peerport.Network, url string, options ...connecthttp.Option) *client {
	t.Helper()
	protocols := &http.Protocols{}
	protocols.SetUnencryptedHTTP2(true)
	transport := &http.Transport{Protocols: protocols, DialContext: network.DialContext}
	t.Cleanup(transport.CloseIdleConnections)
	c := &http.Client{Transport: transport}
	return &client{
		t:                 t,
		LockServiceClient: holdfastv1connect.NewLockServiceClient(rpcclient.New(c, url, options...)),
		sessions:          holdfastv1connect.NewSessionServiceClient(rpcclient.New(c, url, options...)),
		cluster:           holdfastv1connect.NewClusterServiceClient(rpcclient.New(c, url, options...)),
		admin:             holdfastv1connect.NewAdminServiceClient(rpcclient.New(c, url, options...)),
	}
}

func (c *client) openSession() uint64 {
	c.t.Helper()
	r, err := c.sessions.OpenSession(c.t.Context(), &v1.OpenSessionRequest{})
	if err != nil {
		c.t.Fatal(err)
	}
	return r.GetSessionId()
}

// wantOutcome calls Acquire and fails the test unless the outcome is want.
func (c *client) wantOutcome(r *v1.AcquireRequest, want v1.Outcome) *v1.AcquireResponse {
	c.t.Helper()
	got, err := c.Acquire(c.t.Context(), r)
	if err != nil {
		c.t.Fatalf("acquire %v: %v", r, err)
	}
	if got.GetOutcome() != want {
		c.t.Fatalf("acquire %v: got %v, want %v", r, got, want)
	}
	return got
}

func (c *client) mustAcquire(r *v1.AcquireRequest) *v1.AcquireResponse {
	c.t.Helper()
	return c.wantOutcome(r, v1.Outcome_OUTCOME_GRANTED)
}

// errorDetail extracts the v1.Error from a Connect error.
func errorDetail(t testing.TB, err error) *v1.Error {
	t.Helper()
	failed := new(connect.Error)
	if !errors.As(err, &failed) || len(failed.Details()) != 1 {
		t.Fatalf("got %v, want a Connect error with one detail", err)
	}
	value, err := connectproto.UnmarshalErrorDetail(failed.Details()[0])
	if err != nil {
		t.Fatal(err)
	}
	return value.(*v1.Error)
}

func TestAllProtocolsAndEncodings(t *testing.T) {
	for name, options := range map[string][]connecthttp.Option{
		"connect":       nil,
		"connect json":  {connecthttp.WithProtoJSON()},
		"grpc":          {connecthttp.WithGRPC()},
		"grpc json":     {connecthttp.WithGRPC(), connecthttp.WithProtoJSON()},
		"grpc-web":      {connecthttp.WithGRPCWeb()},
		"grpc-web json": {connecthttp.WithGRPCWeb(), connecthttp.WithProtoJSON()},
	} {
		t.Run(name, func(t *testing.T) {
			serve.InBubble(t, func(t *testing.T) {
				c := newClient(t, startServer(t).URL(), options...)
				session := c.openSession()
				got := c.mustAcquire(&v1.AcquireRequest{Name: "a", SessionId: session, RequestId: 1})
				released, err := c.Release(t.Context(), &v1.ReleaseRequest{
					GrantId: got.GetGrant().GetId(), SessionId: session, RequestId: 2,
				})
				if err != nil || released.GetDepth() != 0 {
					t.Errorf("release: %v, %v", released, err)
				}
				_, err = c.Release(t.Context(), &v1.ReleaseRequest{GrantId: got.GetGrant().GetId(), SessionId: session})
				if got := errorDetail(t, err); got.GetReason() != v1.ErrorReason_ERROR_REASON_NOT_HOLDER {
					t.Errorf("second release: got %v, want NOT_HOLDER", got)
				}
				if _, err := c.sessions.CloseSession(t.Context(), &v1.CloseSessionRequest{SessionId: session}); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// HF-2.1: after a cluster is recreated, an old client's session ID must not match a new session,
// even if each was the first session of its cluster.
func TestSessionOfAnotherClusterIsNotFound(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		stale := newClient(t, startServer(t).URL()).openSession()
		c := newClient(t, startServer(t).URL())
		c.mustAcquire(&v1.AcquireRequest{Name: "a", SessionId: c.openSession(), RequestId: 1})

		_, err := c.sessions.CloseSession(t.Context(), &v1.CloseSessionRequest{SessionId: stale, Abandon: true})

		c.wantOutcome(&v1.AcquireRequest{Name: "a"}, v1.Outcome_OUTCOME_HELD)
		if got := errorDetail(t, err); got.GetReason() != v1.ErrorReason_ERROR_REASON_SESSION_NOT_FOUND {
			t.Errorf("closing a session of another cluster: %v", got)
		}
	})
}

// HF-2.1: a session ID that is slightly off does not close another session.
func TestMistypedSessionIsNotFound(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		c := newClient(t, startServer(t).URL())
		_, mine, _ := c.openSession(), c.openSession(), c.openSession()
		for _, typo := range []uint64{mine - 1, mine + 1} {
			_, err := c.sessions.CloseSession(t.Context(), &v1.CloseSessionRequest{SessionId: typo})
			if got := errorDetail(t, err); got.GetReason() != v1.ErrorReason_ERROR_REASON_SESSION_NOT_FOUND {
				t.Errorf("closing %d instead of %d: %v", typo, mine, got)
			}
		}
	})
}

// Acquires block on all three nodes, and a release through one node unblocks them in sequence.
func TestEveryNodeServesBlockingAcquires(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		cluster := startCluster(t)
		var clients []*client
		for _, url := range cluster.URLs() {
			clients = append(clients, newClient(t, url))
		}
		session := clients[0].openSession()
		held := clients[0].mustAcquire(&v1.AcquireRequest{Name: "a", SessionId: session, RequestId: 1})
		var waits sync.WaitGroup
		for i, c := range clients {
			waits.Go(func() {
				got, err := c.Acquire(t.Context(), &v1.AcquireRequest{Name: "a", Wait: durationpb.New(time.Minute)})
				if err != nil || got.GetOutcome() != v1.Outcome_OUTCOME_GRANTED {
					t.Errorf("wait at node %d: %v, %v", i, got, err)
					return
				}
				if got.GetGrant().GetToken() <= held.GetGrant().GetToken() {
					t.Errorf("token %d is not above %d", got.GetGrant().GetToken(), held.GetGrant().GetToken())
				}
				if _, err := c.Release(t.Context(), &v1.ReleaseRequest{GrantId: got.GetGrant().GetId(), SessionId: got.GetSessionId()}); err != nil {
					t.Error(err)
				}
			})
		}
		waitFor(t, "three waiters", func() bool {
			status, err := clients[1].cluster.GetStatus(t.Context(), &v1.GetStatusRequest{})
			return err == nil && status.GetWaiting() == 3
		})
		if _, err := clients[2].Release(t.Context(), &v1.ReleaseRequest{
			GrantId: held.GetGrant().GetId(), SessionId: session, RequestId: 2,
		}); err != nil {
			t.Error(err)
		}
		waits.Wait()
	})
}

var waitFor = serve.WaitFor
