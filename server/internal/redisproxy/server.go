package redisproxy

import (
	"context"
	"crypto/sha256"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/sdk-go/credentials"
)

// Defaults for Config.
const (
	// DefaultTimeout is below the read timeouts of go-redis (3 s) and redis-py (5 s), after which they send a
	// command again. A repeated acquire would find its own lock, and report that it was not acquired.
	DefaultTimeout        = 2500 * time.Millisecond
	DefaultMaxExtension   = time.Hour
	DefaultMaxConnections = 10_000
)

const acceptRetryInterval = 100 * time.Millisecond

// ConnectionsWithin returns a Config.MaxConnections that suits a memory limit. Even a client without a credential
// can make each connection hold 100 KiB, by leaving a command unfinished.
func ConnectionsWithin(memoryBytes int64) int {
	const connectionsPerMiB = 5
	return int(min(max(memoryBytes>>20*connectionsPerMiB, 1), DefaultMaxConnections))
}

// Config configures a Server.
type Config struct {
	// Cluster selects the endpoints and their CA. It must contain no client certificate, which would
	// authenticate every Redis client that has no password.
	Cluster   []holdfast.Option
	Namespace string // empty for the default namespace
	// RequireAuth rejects all clients if the cluster has no authentication.
	RequireAuth bool
	// Timeout limits each command, including the retries of its RPCs. AUTH and HELLO get at least 10 s.
	Timeout time.Duration
	// DefaultTTL is the TTL of a lock whose client specifies none. If it is 0, such locks are refused.
	DefaultTTL time.Duration
	// MaxExtension is the longest TTL to which a lock can be extended, unless twice its first TTL is longer.
	// A recovery blocks the locks of Redis clients for the same time (HF-23.2).
	MaxExtension   time.Duration
	MaxConnections int
	// AllowTestCommands enables FLUSHDB, FLUSHALL and overwriting a lock.
	AllowTestCommands bool
	Version           string
	Logger            *slog.Logger
}

// Server is a proxy. It is safe for concurrent use.
type Server struct {
	config         Config
	metrics        *metrics
	newCredentials chan struct{} // see maxNewCredentials
	warnings       rate.Sometimes
	clusterID      atomic.Pointer[string] // of the endpoints; set once, by verifyCluster
	epochs         epochTracker

	mu          sync.Mutex
	connections int
	anonymous   tenant             // has the connections that have not authenticated
	tenants     map[string]*tenant // by principal; each has a backend
	backends    map[[sha256.Size]byte]*backend
	idle        []*backend // those without users, least recently used first
	verifiers   map[credentials.TokenSource]*holdfast.RPCClient
}

// New returns a Server. It does not connect to the cluster.
func New(config Config) *Server {
	return &Server{
		config: config, metrics: newMetrics(), newCredentials: make(chan struct{}, maxNewCredentials),
		warnings: rate.Sometimes{Interval: 10 * time.Second}, anonymous: tenant{turn: new(sync.Mutex)},
		tenants: map[string]*tenant{}, backends: map[[sha256.Size]byte]*backend{},
		verifiers: map[credentials.TokenSource]*holdfast.RPCClient{},
	}
}

// Serve accepts connections until ctx is done. It then closes l, and returns when the commands in progress have
// been answered. Locks are not affected.
func (s *Server) Serve(ctx context.Context, l net.Listener) {
	stop := context.AfterFunc(ctx, func() { l.Close() })
	defer stop()
	var handlers sync.WaitGroup
	for {
		socket, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			break
		}
		if err != nil {
			s.warnings.Do(func() { s.config.Logger.Warn("cannot accept a connection", "error", err) })
			time.Sleep(acceptRetryInterval)
			continue
		}
		c := s.admit(socket)
		handlers.Go(func() {
			defer s.remove(c)
			c.serve(ctx)
		})
	}
	handlers.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closeIdleLocked(0)
	for _, client := range s.verifiers {
		client.Close()
	}
}

// admit adds a connection. At the limit, it evicts the oldest connection of the principal that has the most.
// A refusal would let one principal lock out the others, whereas an evicted client keeps its locks.
func (s *Server) admit(socket net.Conn) *conn {
	c := &conn{Server: s, socket: socket, address: socket.RemoteAddr().String(), protocol: 2}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.connections >= s.config.MaxConnections {
		largest := &s.anonymous
		for _, t := range s.tenants {
			if t.conns.Len() > largest.conns.Len() {
				largest = t
			}
		}
		victim := largest.conns.Front().Value.(*conn)
		victim.cancel()
		s.moveLocked(victim, nil)
		s.metrics.evictions.Inc()
		s.warnings.Do(func() {
			s.config.Logger.Warn("closing connections to stay within --max-connections", "principal", largest.principal)
		})
	}
	s.moveLocked(c, &s.anonymous)
	return c
}

// moveLocked makes a connection count against a tenant, or against none if to is nil.
func (s *Server) moveLocked(c *conn, to *tenant) {
	if c.counted != nil {
		c.counted.conns.Remove(c.element)
		s.connections--
	}
	c.counted = to
	if to != nil {
		c.element = to.conns.PushBack(c)
		s.connections++
	}
	s.metrics.connections.Set(float64(s.connections))
}

func (s *Server) remove(c *conn) {
	c.cancel()
	s.mu.Lock()
	s.moveLocked(c, nil)
	s.mu.Unlock()
	if c.backend != nil {
		s.releaseBackend(c.backend)
	}
}
