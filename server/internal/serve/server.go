package serve

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/metrics"
	"github.com/holdfast-dev/holdfast/server/internal/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/rpc"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/admission"
	"github.com/holdfast-dev/holdfast/server/internal/waiters"
	"github.com/holdfast-dev/holdfast/server/internal/watch"
)

// maxAdminConnections bounds the file descriptors that the admin port can use (HF-10.6).
const maxAdminConnections = 128

// Server is one running node.
type Server struct {
	config    Config
	log       *slog.Logger
	started   time.Time
	clientURL string

	clients, admin net.Listener // admin is nil if there is no admin port
	port           *peerport.Port
	node           *raftnode.Node
	proposer       *proposer.Proposer
	waiters        *waiters.Waiters
	hub            *watch.Hub
	metrics        *metrics.Metrics
	observers      *observers
	peers          *peers
	budget         *admission.Budget
	services       *rpc.Services

	clientHTTP, peerHTTP, adminHTTP *http.Server
	serving                         sync.WaitGroup
	opened                          atomic.Bool // everything above is there; the admin port is served before
	caughtUp                        atomic.Bool // the node has had all that its leader had, once

	openedSignal chan struct{}                  // closed after opened is set
	discovery    atomic.Pointer[discoveryState] // nil unless the node is waiting for a cluster

	background context.Context // of what the node does by itself; ends when it stops
	halt       context.CancelFunc
	tasks      sync.WaitGroup
	pollNow    chan struct{}

	stopOnce sync.Once
	ended    chan struct{} // closed when the node has stopped, for whatever reason
	endErr   error
	failed   chan error // gets the first reason for which the node cannot go on
}

// Start starts a node and returns once it can be called. It may not have a leader yet: see Ready.
// The context bounds the start only, which is long only while the node waits for a cluster.
func Start(ctx context.Context, config Config) (*Server, error) {
	config = config.withDefaults()
	if err := config.check(); err != nil {
		return nil, err
	}
	s := &Server{
		config:  config,
		log:     config.Logger,
		started: time.Now(),
		budget:  admission.NewBudget(config.MemoryLimit),
		pollNow: make(chan struct{}, 1),
		ended:   make(chan struct{}),
		failed:  make(chan error, 1),

		openedSignal: make(chan struct{}),
	}
	s.background, s.halt = context.WithCancel(context.Background())
	if err := s.open(ctx); err != nil {
		s.abort(err)
		return nil, err
	}
	s.serve()
	s.runTasks()
	return s, nil
}

// open opens everything from the bottom up.
func (s *Server) open(ctx context.Context) error {
	var err error
	if s.clients, err = listen("client", s.config.ClientAddr); err != nil {
		return err
	}
	if s.config.AdminAddr != "" {
		if s.admin, err = listen("admin", s.config.AdminAddr); err != nil {
			return err
		}
		s.adminHTTP = s.run(s.adminHandler(), s.admin,
			admission.NewConnectionLimit("admin", func() int64 { return maxAdminConnections }, admission.NewBudget(0), s.log))
	}
	if s.clientURL, err = advertisedURL(s.config.AdvertiseClient, s.clients.Addr()); err != nil {
		return err
	}
	dir, err := datadir.OpenNamed(s.config.Dir, s.config.Name)
	if err != nil {
		return err
	}
	if err := s.openPeerPort(dir); err != nil {
		return errors.Join(err, dir.Close())
	}
	s.peers = newPeers(s.port)
	restarted := dir.ClusterID() != ""
	if err := s.findCluster(ctx, dir); err != nil {
		return errors.Join(err, dir.Close())
	}
	if err := s.openNode(dir); err != nil {
		return err
	}
	if err := s.checkNoCopy(ctx); err != nil || !restarted {
		return err
	}
	return s.checkCluster(ctx, dir)
}

func (s *Server) openPeerPort(dir *datadir.Dir) error {
	port, err := peerport.Listen(peerport.Config{
		Listen:    s.config.PeerAddr,
		Advertise: s.config.AdvertisePeer,
		NodeID:    dir.NodeID(),
		ClusterID: dir.ClusterID(),
		Logger:    s.log,
	})
	if err != nil {
		return err
	}
	s.port = port
	_, err = advertised(s.config.AdvertisePeer, port.ListenAddr())
	return err
}

// openNode opens the Raft node and puts on top of it what turns it into a lock service.
func (s *Server) openNode(dir *datadir.Dir) error {
	s.proposer = proposer.New(proposer.Config{NodeID: dir.NodeID()})
	s.waiters = waiters.New(s.proposer, waiters.Config{})
	s.hub = watch.New(watch.Config{})
	s.metrics = metrics.New(dir.NodeID(), s.config.Version, s.state)
	s.observers = &observers{
		proposer: s.proposer, waiters: s.waiters, hub: s.hub, metrics: s.metrics, leading: s.leading,
	}
	node, err := raftnode.Open(raftnode.Config{
		Dir:           dir,
		Streams:       s.port.Raft(),
		Bootstrap:     s.config.Bootstrap,
		Timing:        s.config.Timing,
		SnapshotBytes: s.config.SnapshotBytes,
		Trailing:      s.config.Trailing,
		Logger:        s.log,
		Observer:      s.observers,
		OnFatal:       s.fail,
	})
	if err != nil {
		return err // Open has closed the directory
	}
	s.node, s.observers.announce = node, node.Announce
	s.port.SetClusterID(node.ClusterID())
	s.proposer.Start(raftLog{node})
	s.services = rpc.New(rpc.Config{
		NodeID:   node.ID(),
		Node:     node,
		Proposer: s.proposer,
		Waiters:  s.waiters,
		Watch:    s.hub,
		Peers:    s.peers,
		Members:  members{s},
		Observer: s.metrics,
		Logger:   s.log,
		Budget:   s.budget,
		Cluster:  func() (string, uint32) { return node.ClusterID(), s.observers.epoch.Load() },
		Ready:    s.Ready,
	})
	return nil
}

// ListenError says that a port could not be opened.
type ListenError struct {
	What, Addr string
	InUse      bool
	Err        error
}

func (e *ListenError) Error() string {
	if e.InUse {
		return fmt.Sprintf("%s port %s is taken by another process", e.What, e.Addr)
	}
	return fmt.Sprintf("cannot listen on %s port %s: %v", e.What, e.Addr, e.Err)
}

func (e *ListenError) Unwrap() error { return e.Err }

// Hint says what to do about it.
func (e *ListenError) Hint() string {
	if e.InUse {
		return "stop the other process (is this node running already?) or choose another port"
	}
	return "check the address"
}

func listen(what, addr string) (net.Listener, error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, &ListenError{What: what, Addr: addr, InUse: errors.Is(err, syscall.EADDRINUSE), Err: err}
	}
	return l, nil
}

// serve begins to answer clients and other nodes.
func (s *Server) serve() {
	s.opened.Store(true)
	close(s.openedSignal)
	if s.clientHTTP == nil { // otherwise discovery has started the servers
		s.serveHTTP(s.services.Handler(), s.services.PeerHandler())
	}
}

func (s *Server) serveHTTP(clients, peers http.Handler) {
	s.clientHTTP = s.run(allowOrigins(s.config.AllowOrigins, clients), admission.ThrottledListener(s.clients),
		admission.NewConnectionLimit("client", admission.MaxClientConnections, s.budget, s.log))
	s.peerHTTP = s.run(peers, s.peerListener(), nil)
}

func (s *Server) run(handler http.Handler, on net.Listener, limit *admission.ConnectionLimit) *http.Server {
	server := rpc.NewHTTPServer(handler)
	if limit != nil {
		limit.Install(server)
	}
	server.ErrorLog = slog.NewLogLogger(s.log.Handler(), slog.LevelDebug) // broken connections and the like
	s.serving.Go(func() {
		if err := server.Serve(on); !errors.Is(err, http.ErrServerClosed) {
			s.fail(fmt.Errorf("serve %s: %w", on.Addr(), err))
		}
	})
	return server
}

// leading is called when the node has begun or ceased to lead.
func (s *Server) leading(leads bool) {
	what := "this node has ceased to lead"
	if leads {
		what = "this node leads now"
	}
	s.log.Info(what)
	s.pollSoon()
}

// fail makes the node stop because it cannot go on (HF-10.4).
func (s *Server) fail(err error) {
	select {
	case s.failed <- err:
	default: // it is about to stop already
	}
}

// ClientURL is the base URL at which clients reach the node.
func (s *Server) ClientURL() string { return s.clientURL }

// ClientAddr is the host:port that it listens on for clients.
func (s *Server) ClientAddr() string { return s.clients.Addr().String() }

// PeerAddr is the host:port at which other nodes reach it.
func (s *Server) PeerAddr() string { return s.port.Addr() }

// AdminURL is the base URL of its admin port; empty if it has none.
func (s *Server) AdminURL() string {
	if s.admin == nil {
		return ""
	}
	return "http://" + s.admin.Addr().String()
}

// NodeID is the node's id, which lives in its data directory.
func (s *Server) NodeID() string { return s.node.ID() }

// ClusterID is the id of its cluster.
func (s *Server) ClusterID() string { return s.node.ClusterID() }

// IsLeader tells whether the node leads.
func (s *Server) IsLeader() bool { return s.proposer.IsLeader() }

// Operations counts the commands that the node has applied since its start, without the renewals of sessions.
func (s *Server) Operations() uint64 { return s.observers.operations.Load() }

// IsVoter tells whether a node is a voter of the cluster, as far as this one knows.
func (s *Server) IsVoter(node string) bool { return members{s}.isVoter(node) }

// Ready tells whether the node can serve: it knows a leader that serves, and its own state is not far behind.
func (s *Server) Ready() bool { return s.unready() == "" }

// unready says why the node is not ready.
func (s *Server) unready() string {
	if state := s.discovery.Load(); state != nil {
		return "waiting for a cluster: " + state.waitingFor.Error()
	}
	switch {
	case s.background.Err() != nil:
		return "the node is stopping"
	case !s.opened.Load():
		return "the node is starting"
	}
	leader, _ := s.node.Leader()
	switch {
	case leader == "":
		return "no leader is known"
	case leader == s.node.ID():
		if !s.proposer.IsLeader() {
			return "the node is taking over as the leader"
		}
		s.caughtUp.Store(true)
		return ""
	}
	mayLag := int64(0)
	if s.caughtUp.Load() {
		mayLag = readyBehind
	}
	known, _ := s.peers.get(leader)
	why := known.unready(s.node.AppliedIndex(), mayLag)
	if why == "" {
		s.caughtUp.Store(true)
	}
	return why
}

// state is what the gauges show.
func (s *Server) state() metrics.State {
	if s.node == nil {
		return metrics.State{}
	}
	p := s.proposer.Stats()
	leader, _ := s.node.Leader()
	out := metrics.State{
		Leader:              p.IsLeader,
		HasLeader:           leader != "",
		Term:                s.node.Term(),
		AppliedIndex:        s.node.AppliedIndex(),
		SnapshotPause:       s.node.SnapshotPause(),
		ProposerQueued:      p.QueuedCommands,
		ProposerQueuedBytes: p.QueuedBytes,
		ProposerInFlight:    p.EntriesInFlight,
		ProposerEntries:     p.Entries,
		ProposerTicks:       p.Ticks,
		ProposerStalls:      p.Stalls,
		ProposerRateLimited: p.RateLimited,
		RequestsShed:        s.budget.Stats().Shed,
	}
	s.node.View(func(t *locktable.Table) {
		status := t.Status()
		out.Sessions, out.Grants, out.Waiting = uint64(status.Sessions), uint64(status.Grants), uint64(status.Waiting)
		out.Full = status.MemoryFull
		out.SemanticsVersion = t.SemanticsVersion()
		out.ClusterTime = time.Duration(t.Time()) * time.Millisecond
	})
	return out
}
