// Package holdfasttest runs an in-process Holdfast server or cluster for tests.
//
//	func TestTransfer(t *testing.T) {
//		srv := holdfasttest.Start(t)
//		client, err := holdfast.New(holdfast.Endpoints(srv.URL()))
//		...
//	}
//
// The servers run the production code, including the on-disk log. Each has its own loopback ports
// and temporary directory, so tests can run in parallel. They are killed when the test ends.
//
// Package holdfasttest of the Go SDK runs the holdfast executable instead. It needs none of the server's
// modules, and can cut clients off and advance time.
//
// Functions that wait for readiness or a leader call t.Fatal after 20s, so they must be called from
// the test's goroutine.
package holdfasttest

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/dev/ports"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

const (
	startTimeout = 20 * time.Second
	stopTimeout  = 10 * time.Second
)

// Option configures Start and StartCluster.
type Option func(*options)

// options is an alias, so that the server's own tests can write options that move a node to virtual time.
type options = serve.Config

// WithLog writes server logs at or above level to w. By default, logs are discarded. The servers of
// a cluster write to w concurrently.
func WithLog(w io.Writer, level slog.Level) Option {
	return func(o *options) {
		if w != nil {
			o.Logger = slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: level}))
		}
	}
}

// Server is one node. Restart must not be called concurrently with other methods.
type Server struct {
	t      testing.TB
	config serve.Config
	server *serve.Server
}

// Start starts a single-node cluster and waits until it is ready.
func Start(t testing.TB, opts ...Option) *Server {
	t.Helper()
	config := newConfig(t, opts)
	config.Bootstrap = true
	s := start(t, config)
	s.waitReady()
	return s
}

// Cluster is a group of servers that form one Raft cluster.
type Cluster struct {
	t       testing.TB
	servers []*Server
}

// StartCluster starts a cluster with the given number of nodes and waits until all are ready
// voters.
func StartCluster(t testing.TB, nodes int, opts ...Option) *Cluster {
	t.Helper()
	c := &Cluster{t: t}
	for i := range nodes {
		config := newConfig(t, opts)
		config.Bootstrap = i == 0
		config.Timing = clusterTiming
		if i > 0 {
			config.Join = []string{c.servers[0].server.PeerAddr()}
		}
		c.servers = append(c.servers, start(t, config))
		if i == 0 {
			c.servers[0].waitReady()
		}
	}
	c.WaitReady()
	return c
}

func newConfig(t testing.TB, opts []Option) serve.Config {
	var config options
	for _, set := range opts {
		set(&config)
	}
	if config.Network == nil {
		config.Dir, config.ClientAddr, config.PeerAddr, config.AdminAddr = t.TempDir(), ports.For(t), ports.For(t), ports.For(t)
	}
	config.Timing, config.Version = singleNodeTiming, "test"
	config.Logger = cmp.Or(config.Logger, slog.New(slog.DiscardHandler))
	return config
}

// singleNodeTiming uses short timeouts, so that a single node elects itself quickly.
var singleNodeTiming = raftnode.Timing{
	Heartbeat: 100 * time.Millisecond,
	Election:  100 * time.Millisecond,
	Lease:     100 * time.Millisecond,
}

// clusterTiming uses the production timeouts, because shorter ones cause spurious elections on a
// busy machine. Failover after Kill is still fast, since peers detect the closed connections.
var clusterTiming = raftnode.LAN

func start(t testing.TB, config serve.Config) *Server {
	t.Helper()
	s := &Server{t: t, config: config}
	s.start()
	t.Cleanup(s.Kill) // the data is discarded, so a graceful stop is unnecessary
	return s
}

func (s *Server) start() {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	server, err := serve.Start(ctx, s.config)
	if err != nil {
		s.t.Fatalf("holdfasttest: %v", err)
	}
	s.server = server
}

// URL returns the base URL for clients.
func (s *Server) URL() string { return s.server.ClientURL() }

// AdminURL returns the base URL for /healthz, /readyz and /metrics.
func (s *Server) AdminURL() string { return s.server.AdminURL() }

// NodeID returns the node's ID, which is stable across restarts.
func (s *Server) NodeID() string { return s.server.NodeID() }

// IsLeader reports whether the node is currently the leader.
func (s *Server) IsLeader() bool { return s.server.IsLeader() }

// Stop shuts the server down gracefully, like SIGTERM, and waits up to 10s for in-flight requests.
// It fails the test if the server stopped with an error. It may be called on a stopped server.
func (s *Server) Stop() {
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	s.server.Stop(ctx)
	if err := s.server.Wait(); err != nil {
		s.t.Errorf("holdfasttest: %v", err)
	}
}

// Kill simulates a crash: it stops the server without draining requests or transferring leadership.
func (s *Server) Kill() { s.server.Kill() }

// Wait blocks until the server has stopped and returns its fatal error, if any.
func (s *Server) Wait() error { return s.server.Wait() }

// Restart starts a stopped server with its previous data and addresses, and waits until it is
// ready. Readiness requires a quorum; if there would be none, use [Cluster.Restart].
func (s *Server) Restart() {
	s.t.Helper()
	s.start()
	s.waitReady()
}

func (s *Server) waitReady() {
	s.t.Helper()
	waitUntil(s.t, s.NodeID()+" is not ready", s.server.Ready)
}

// URLs returns the client URLs of all servers.
func (c *Cluster) URLs() []string {
	urls := make([]string, len(c.servers))
	for i, s := range c.servers {
		urls[i] = s.URL()
	}
	return urls
}

// Servers returns all servers in start order, including stopped ones.
func (c *Cluster) Servers() []*Server { return c.servers }

// Leader waits until the cluster has a leader and returns it.
func (c *Cluster) Leader() *Server {
	c.t.Helper()
	return c.await("no leader", (*Server).IsLeader)
}

// Follower waits for a ready server other than the leader and returns it.
func (c *Cluster) Follower() *Server {
	c.t.Helper()
	leader := c.Leader()
	return c.await("no ready follower", func(s *Server) bool { return s != leader && s.server.Ready() })
}

// await returns the first server that satisfies cond, waiting if necessary.
func (c *Cluster) await(message string, cond func(*Server) bool) *Server {
	c.t.Helper()
	var found int
	waitUntil(c.t, message, func() bool {
		found = slices.IndexFunc(c.servers, cond)
		return found >= 0
	})
	return c.servers[found]
}

// Restart kills any running servers, restarts all of them, and waits until they are ready.
func (c *Cluster) Restart() {
	c.t.Helper()
	for _, s := range c.servers {
		s.Kill()
	}
	for _, s := range c.servers {
		s.start()
	}
	c.WaitReady()
}

// WaitReady waits until every server is ready and sees all servers as voters.
func (c *Cluster) WaitReady() {
	c.t.Helper()
	for _, s := range c.servers {
		waitUntil(c.t, s.NodeID()+" is not ready", func() bool {
			for _, other := range c.servers {
				if !s.server.IsVoter(other.NodeID()) {
					return false
				}
			}
			return s.server.Ready()
		})
	}
}

// waitUntil polls cond, and fails the test with message after startTimeout.
func waitUntil(t testing.TB, message string, cond func() bool) {
	t.Helper()
	for deadline := time.Now().Add(startTimeout); !cond(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("holdfasttest: %s after %v", message, startTimeout)
		}
	}
}
