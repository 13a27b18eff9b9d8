package access

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/config"
	"github.com/holdfast-dev/holdfast/server/internal/hang"
	"github.com/holdfast-dev/holdfast/server/internal/poll"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/security/auth/authn"
	"github.com/holdfast-dev/holdfast/server/internal/security/pki/pkitest"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

const testTimeout = hang.Limit

// cluster is three secured nodes in this process. Only the third has public metrics.
type cluster struct {
	t          *testing.T
	ca         *pkitest.CA
	issuer     *issuer
	root       *credential // the admin token
	memoryFull atomic.Bool

	leader, follower, third *serve.Server
}

// startCluster starts a cluster with testPolicy("billing").
func startCluster(t *testing.T) *cluster {
	t.Helper()
	c := &cluster{t: t, ca: pkitest.NewCA(t), issuer: newIssuer()}
	c.root = c.newCredential("admin token", authn.GenerateAdminToken(), nil)
	c.leader = c.startNode(1)
	c.follower, c.third = c.startNode(2), c.startNode(3)
	eventually(t, "three voters", func() bool {
		return c.leader.IsVoter(c.follower.NodeID()) && c.leader.IsVoter(c.third.NodeID()) && c.follower.Ready() && c.third.Ready()
	})
	c.setPolicy(testPolicy("billing"))
	return c
}

func (c *cluster) startNode(n int) *serve.Server {
	name := fmt.Sprint("n", n)
	timing := raftnode.LAN // with long timeouts, so that the first node stays the leader on a busy machine
	timing.Heartbeat, timing.Election, timing.Lease = 2*time.Second, 2*time.Second, 2*time.Second
	settings := serve.Config{
		Dir: c.t.TempDir(), Name: name, Bootstrap: n == 1, Timing: timing,
		ClientAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:0", AdminAddr: "127.0.0.1:0",
		// Closing the connection of an expired certificate (HF-13.8) would race with the errors under test.
		TLS:           config.TLS{Dir: c.ca.Dir(c.ca.Node(name)), ReloadInterval: time.Hour},
		Authenticate:  true,
		Auth:          config.Auth{AdminToken: c.root.bearer, OIDC: []config.OIDCProvider{c.issuer.provider(c.t)}},
		History:       config.History{Enabled: true, MaxSizeMiB: 64, MaxAge: time.Hour},
		Audit:         &config.Audit{MaxSizeMiB: 64, MaxAge: time.Hour},
		Pprof:         true,
		PublicMetrics: n == 3,
		MemoryInUse:   c.memoryInUse,
		Logger:        slog.New(slog.DiscardHandler),
	}
	if n > 1 {
		settings.Join = []string{c.leader.PeerAddr()}
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), testTimeout)
	defer cancel()
	node, err := serve.Start(ctx, settings)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(node.Kill)
	eventually(c.t, "a leader", func() bool { return n > 1 || node.Ready() })
	return node
}

func (c *cluster) memoryInUse() float64 {
	if c.memoryFull.Load() {
		return 1
	}
	return 0
}

func (c *cluster) targets() map[string]*serve.Server {
	return map[string]*serve.Server{"leader": c.leader, "follower": c.follower}
}

// Each role but the last has the one action that it is named after. The neighbor has all lock actions,
// but on a similar prefix and in another namespace.
var roles = []string{"lock", "read", "revoke", "monitor", "operate", "audit", "admin", "neighbor"}

// testPolicy grants the lock actions on the given prefixes. JWTs get their roles through a group.
func testPolicy(prefixes ...string) *v1.Policy {
	p, lockActions := &v1.Policy{}, roles[:3]
	for _, name := range roles {
		role := &v1.Role{Name: name, Subjects: []string{"token:" + name, "cert:" + name, "group:ci:" + name}}
		switch {
		case slices.Contains(lockActions, name):
			for _, prefix := range prefixes {
				role.Rules = append(role.Rules, &v1.Rule{Actions: []string{name}, Namespace: "default", Prefix: prefix})
			}
		case name == "neighbor":
			role.Rules = []*v1.Rule{{Actions: lockActions, Namespace: "default", Prefix: "bill"}, {Actions: lockActions, Namespace: "other"}}
		default:
			role.Rules = []*v1.Rule{{Actions: []string{name}}}
		}
		p.Roles = append(p.Roles, role)
	}
	return p
}

func (c *cluster) setPolicy(p *v1.Policy) {
	must(c.root.at(c.leader).SetPolicy(c.t.Context(), &v1.SetPolicyRequest{Policy: p}))
}

// must unwraps the result of a setup step. It panics, because some steps run on other goroutines.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

var eventually = poll.Poller{Interval: 20 * time.Millisecond, Timeout: testTimeout}.Until
