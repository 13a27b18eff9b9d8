package tenants

import (
	"context"
	"crypto/tls"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
	"github.com/holdfast-dev/holdfast/server/test/testbinary"
)

var executable string

func TestMain(m *testing.M) { testbinary.Main(m, &executable) }

// The two tenants. Each is a namespace and, in a secured cluster, an API token of the same name.
const (
	quiet = "billing"
	noisy = "crawler"
)

// quietTTL is shorter than any attack, so the quiet tenant must renew its session during it.
const quietTTL = 4 * time.Second

func check(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

type cluster struct {
	*devcluster.Cluster
	tb     testing.TB
	tls    *tls.Config       // nil in an open cluster
	tokens map[string]string // by tenant
}

func startCluster(tb testing.TB, config devcluster.Config) *cluster {
	config.Binary, config.Dir, config.Env = executable, tb.TempDir(), append(os.Environ(), config.Env...)
	nodes, err := devcluster.New(config)
	check(tb, err)
	tb.Cleanup(func() {
		for _, node := range nodes.Nodes {
			node.Kill()
		}
	})
	ctx, cancel := context.WithTimeout(tb.Context(), time.Minute)
	defer cancel()
	check(tb, nodes.Start(ctx))
	c := &cluster{Cluster: nodes, tb: tb, tokens: map[string]string{}}
	if config.Secure {
		c.createTenants()
	}
	return c
}

func (c *cluster) admin() holdfastv1connect.AuthServiceClient {
	return holdfastv1connect.NewAuthServiceClient(rpcclient.New(c.AdminClient(), c.Nodes[0].ClientURL))
}

func (c *cluster) createTenants() {
	c.tls = c.Credentials.TLSConfig()
	for _, tenant := range []string{quiet, noisy} {
		created, err := c.admin().CreateToken(c.tb.Context(), &v1.CreateTokenRequest{Name: tenant})
		check(c.tb, err)
		c.tokens[tenant] = created.GetSecret()
	}
	c.setQuotas()
}

// setQuotas applies a policy that confines each tenant to its namespace.
func (c *cluster) setQuotas(quotas ...*v1.Quota) {
	policy := &v1.Policy{Quotas: quotas}
	for _, tenant := range []string{quiet, noisy} {
		policy.Roles = append(policy.Roles, &v1.Role{
			Name: tenant, Subjects: []string{"token:" + tenant}, Rules: []*v1.Rule{{Actions: []string{"lock"}, Namespace: tenant}},
		})
	}
	_, err := c.admin().SetPolicy(c.tb.Context(), &v1.SetPolicyRequest{Policy: policy})
	check(c.tb, err)
}

// bearer is an HTTP client that sends a token.
type bearer struct {
	transport *http.Transport
	token     string
}

func (b bearer) Do(r *http.Request) (*http.Response, error) {
	if b.token != "" {
		r.Header.Set("Authorization", "Bearer "+b.token)
	}
	return b.transport.RoundTrip(r)
}

func (c *cluster) httpClient(tenant string) bearer {
	transport := &http.Transport{TLSClientConfig: c.tls.Clone(), Protocols: new(http.Protocols), MaxConnsPerHost: 1}
	transport.Protocols.SetHTTP2(true)
	transport.Protocols.SetUnencryptedHTTP2(true)
	c.tb.Cleanup(transport.CloseIdleConnections)
	return bearer{transport, c.tokens[tenant]}
}

// rawClient calls one node as the noisy tenant, without an SDK's retries and backoff.
type rawClient struct {
	holdfastv1connect.LockServiceClient
	holdfastv1connect.SessionServiceClient
}

func (c *cluster) noisyClient(node *devcluster.Node) rawClient {
	client := c.httpClient(noisy)
	return rawClient{
		holdfastv1connect.NewLockServiceClient(rpcclient.New(client, node.ClientURL)),
		holdfastv1connect.NewSessionServiceClient(rpcclient.New(client, node.ClientURL)),
	}
}

func (r rawClient) openSession(ctx context.Context) (uint64, error) {
	opened, err := r.OpenSession(ctx, &v1.OpenSessionRequest{Namespace: noisy, Ttl: durationpb.New(time.Hour)})
	return opened.GetSessionId(), err
}

// sdkClient returns a well-behaved client of the given endpoints.
func (c *cluster) sdkClient(tenant string, endpoints ...string) *holdfast.Client {
	options := []holdfast.Option{
		holdfast.Endpoints(endpoints...), holdfast.WithNamespace(tenant), holdfast.WithTTL(quietTTL),
	}
	if c.tls != nil {
		options = append(options, holdfast.WithTLS(c.tls.Clone()), holdfast.WithAuthToken(c.tokens[tenant]))
	}
	client, err := holdfast.New(options...)
	check(c.tb, err)
	c.tb.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = client.Close(ctx, holdfast.ReleaseLocks())
	})
	return client
}

// holdLock acquires a lock for the quiet tenant. The result verifies that it was never lost.
func (c *cluster) holdLock() (verify func()) {
	handle, err := c.sdkClient(quiet, c.Endpoints()...).Lock("ledger").Acquire(c.tb.Context())
	check(c.tb, err)
	return func() {
		c.tb.Helper()
		check(c.tb, handle.Check())
		check(c.tb, handle.Release(c.tb.Context()))
	}
}

// target is the attacked node. In a new cluster of several nodes, it is a follower.
func (c *cluster) target() *devcluster.Node { return c.Nodes[len(c.Nodes)-1] }

// repeat calls step the given number of times, concurrently, and counts the successes.
func repeat(ctx context.Context, times, workers int, step func() error) int {
	var started, succeeded atomic.Int64
	var wg sync.WaitGroup
	for range workers {
		wg.Go(func() {
			for started.Add(1) <= int64(times) && ctx.Err() == nil {
				if step() == nil {
					succeeded.Add(1)
				}
			}
		})
	}
	wg.Wait()
	return int(succeeded.Load())
}
