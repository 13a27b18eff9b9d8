package serve

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/doctor"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/keyrotation"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/membership"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/membership/nodekeys"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/standby"
	"github.com/holdfast-dev/holdfast/server/internal/journal/audit"
	"github.com/holdfast-dev/holdfast/server/internal/journal/history"
	"github.com/holdfast-dev/holdfast/server/internal/journal/lockorder"
	"github.com/holdfast-dev/holdfast/server/internal/journal/stats"
	"github.com/holdfast-dev/holdfast/server/internal/journal/watch"
	"github.com/holdfast-dev/holdfast/server/internal/replication/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftlog"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/term"
	"github.com/holdfast-dev/holdfast/server/internal/rpc"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/admission"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/overload"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/spread"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/waiters"
	"github.com/holdfast-dev/holdfast/server/internal/security/auth/authn"
	"github.com/holdfast-dev/holdfast/server/internal/security/certstore"
	"github.com/holdfast-dev/holdfast/server/internal/telemetry/metrics"
	"github.com/holdfast-dev/holdfast/server/internal/telemetry/tracing"
	"github.com/holdfast-dev/holdfast/server/internal/wallclock"
)

// maxAdminConnections bounds the file descriptors that the admin port can use (HF-10.6).
const maxAdminConnections = 128

// adminMemory is the memory limit from which the admin port derives its budget, in bytes.
const adminMemory = 32 << 20

// Server is a running node. It is safe for concurrent use.
type Server struct {
	config  Config
	log     *slog.Logger
	started time.Time
	clock   *wallclock.Clock
	lastRan time.Time // when the previous process last ran with API tokens; zero if unknown

	// Listeners and access control.
	clientURL                     string
	clientListener, adminListener net.Listener // adminListener is nil if disabled
	port                          *peerport.Port
	clientTLS, peerTLS            *certstore.Store // nil without TLS
	clientTraffic, peerTraffic    metrics.Traffic
	httpServers                   []*http.Server // one for each enabled port
	budget                        *admission.Budget
	authenticator                 *authn.Authenticator // nil without authentication
	guard                         *guard.Guard

	// The path of a request.
	services *rpc.Services
	proposer *proposer.Proposer
	terms    *term.Opener
	reverts  chan uint64 // see graceReporter
	node     *raftnode.Node

	// Consumers of the log; see consumers.go.
	audit     atomic.Pointer[audit.Log] // nil until Raft opens, or if disabled
	authState guard.Publisher
	tracer    *tracing.Tracer // nil if tracing is off
	waiters   *waiters.Waiters
	hub       *watch.Hub
	announcer announcer
	stats     *stats.Recorder     // nil if statistics are disabled
	lockOrder *lockorder.Recorder // nil if statistics are disabled
	metrics   *metrics.Metrics
	history   *history.Log // nil if disabled

	// Cluster management.
	peers            *membership.Peers
	referee          atomic.Pointer[membership.Referee]   // nil until the data directory is open
	servingEarly     bool                                 // serveUntilOpen has started the HTTP servers
	discovery        atomic.Pointer[membership.Discovery] // nil if the node did not need it
	members          *membership.Manager
	nodeKeys         *nodekeys.Store  // nil without TLS
	standby          *standby.Standby // nil unless this node is a standby
	promotionFailure string           // see standby.Config.Failure
	rotator          *keyrotation.Rotator
	backups          *backup.Scheduler // nil without a backup store
	sharding         *sharding
	doctor           *doctor.Doctor

	// Lifecycle.
	opened           atomic.Bool     // handlers may use node and services only once this is set
	openedSignal     chan struct{}   // closed after opened is set
	background       context.Context // context of background tasks; cancelled when shutdown begins
	cancelBackground context.CancelFunc
	tasks            sync.WaitGroup // background tasks and accept loops
	failed           chan error     // receives the first fatal error
	stopping         atomic.Bool    // set by the first stop or abort, which shuts the node down
	finishOnce       sync.Once
	stopped          chan struct{} // closed after shutdown, once stopErr is set
	stopErr          error
}

// Start starts a node and returns once it accepts requests. It may not have a leader yet; see
// Ready. A node without state blocks until discovery finds its cluster or ctx ends, and a recovered one
// until the old cluster is gone. The context has no effect after Start returns.
func Start(ctx context.Context, config Config) (*Server, error) {
	config = config.withDefaults()
	if err := config.validate(); err != nil {
		return nil, err
	}
	s := &Server{
		config:  config,
		log:     config.Logger,
		started: time.Now(),
		clock:   wallclock.New(time.Now),
		budget:  admission.NewBudget(config.MemoryLimit),
		stopped: make(chan struct{}),
		failed:  make(chan error, 1),

		openedSignal: make(chan struct{}),
	}
	if config.runsInsecure() {
		s.log.Warn("running with --insecure: anyone who can reach this node can control the cluster")
	}
	s.background, s.cancelBackground = context.WithCancel(context.Background())
	if err := s.open(ctx); err != nil {
		s.prepareRestart(err)
		s.abort(err)
		return nil, err
	}
	s.serve()
	s.startTasks()
	return s, nil
}

// open creates the node's components in dependency order. On error, the caller must call abort.
func (s *Server) open(ctx context.Context) error {
	var err error
	if err = cmp.Or(s.config.Auth.CheckFiles(), s.config.Sharding.CheckFiles()); err != nil { // before the data directory is created
		return err
	}
	if err = s.openTLS(); err != nil {
		return err
	}
	if s.clientListener, err = s.listen("client", s.config.ClientAddr); err != nil {
		return err
	}
	if s.config.AdminAddr != "" {
		if s.adminListener, err = s.listen("admin", s.config.AdminAddr); err != nil {
			return err
		}
		s.startHTTPServer(s.config.withHostCheck(s.config.AdminAddr, s.adminHandler()), s.withTLS(s.adminListener),
			admission.NewConnectionLimit("admin", func() int64 { return maxAdminConnections }, admission.NewBudget(adminMemory), s.log))
	}
	if err = s.openHealthPort(); err != nil {
		return err
	}
	if s.clientURL, err = s.config.advertisedURL(s.clientListener.Addr().String()); err != nil {
		return err
	}
	if p := s.config.promotion; p != nil {
		s.promotionFailure, err = p.Complete(ctx, s.config.Dir, s.config.EncryptionKey, s.log)
		if err != nil {
			return err
		}
	}
	opts := datadir.Options{Name: s.config.Name, Kind: s.config.Kind, Key: s.config.EncryptionKey}
	dir, err := membership.OpenDir(ctx, s.config.Dir, opts, s.config.Rejoin, s.config.follow, s.log)
	if err != nil {
		return err
	}
	if err := s.openPeerPort(dir); err != nil {
		return errors.Join(err, dir.Close())
	}
	if err := s.openGuard(); err != nil {
		return errors.Join(err, dir.Close())
	}
	if err := s.openTracing(dir.NodeID()); err != nil {
		return errors.Join(err, dir.Close())
	}
	s.peers = membership.NewPeers(s.port)
	restarted := dir.ClusterID() != ""
	if err := s.findCluster(ctx, dir); err != nil {
		return errors.Join(err, dir.Close())
	}
	if err := s.openNode(dir); err != nil {
		return err
	}
	return s.members.CheckIdentity(ctx, restarted, s.failed)
}

func (s *Server) openPeerPort(dir *datadir.Dir) error {
	if err := s.openNodeKeys(dir); err != nil {
		return err
	}
	referee := membership.NewReferee(dir)
	s.referee.Store(referee)
	port, err := peerport.Listen(peerport.Config{
		Listen:    s.config.PeerAddr,
		Advertise: s.config.AdvertisePeer,
		NodeID:    dir.NodeID(),
		ClusterID: dir.Incarnation().String(),
		Standing:  referee.Standing,
		OnForeign: s.onForeignPeer,
		WrapConn:  s.peerTraffic.Conn,
		Network:   s.config.Network,
		Logger:    s.log,

		TLS:                  s.peerTLS,
		AuthenticatesClients: s.config.Authenticate,
		DisableCompression:   s.config.DisableCompression,
	})
	if err != nil {
		return err
	}
	s.port = port
	_, err = advertisedAddr(s.config.AdvertisePeer, port.ListenAddr().String())
	return err
}

// openNode opens the Raft node and creates the proposer, consumers and RPC services.
func (s *Server) openNode(dir *datadir.Dir) error {
	membersReady := make(chan struct{})
	s.terms, s.reverts = s.newTermOpener(membersReady), make(chan uint64, 1)
	s.proposer = proposer.New(proposer.Config{NodeID: dir.NodeID(), OpenTerm: s.openTerm})
	s.sharding = newSharding(s)
	s.waiters = waiters.New(s.clientProposer(), waiters.Config{})
	s.hub = watch.New(watch.Config{})
	s.metrics = metrics.New(dir.NodeID(), s.config.Version, s.metricsState)
	s.registerPortMetrics()
	s.announcer.hub = s.hub
	if err := s.openConsumers(dir); err != nil {
		return errors.Join(err, dir.Close())
	}
	node, err := raftnode.Open(raftnode.Config{
		Dir:           dir,
		Streams:       s.port.Raft(),
		Bootstrap:     s.config.Bootstrap,
		FirstCommands: s.firstCommands,
		Timing:        s.config.Timing,
		SnapshotBytes: s.config.SnapshotBytes,
		Trailing:      s.config.Trailing,
		Evidence:      s.evidenceSources(),
		Logger:        s.log,
		Observer:      leadership{s},
		Consumer:      s.consumers(),
		OnFatal:       s.fail,
		OnV0:          s.port.ExpectV0,
	})
	if err != nil {
		return err // Open has closed the directory
	}
	s.node, s.announcer.announce = node, node.Announce
	s.members, s.rotator = s.newMembers(dir), s.newRotator()
	close(membersReady)
	s.doctor = s.newDoctor(dir)
	s.referee.Load().Attach(s.members)
	s.registerNodeMetrics()
	s.port.SetClusterID(node.Incarnation().String())
	s.proposer.Start(s.config.Hooks.WrapLog(raftlog.New(node), node, s.proposer))
	cpuDelay := func() time.Duration { return s.config.cpuDelay(&s.budget.Throttle) }
	s.services = rpc.New(rpc.Config{
		NodeID:   node.ID(),
		Node:     node,
		Proposer: s.clientProposer(),
		Tracer:   s.tracer,
		Waiters:  s.waiters,
		Watch:    s.hub,
		Peers:    s.peers,
		Members:  s.members,
		Observer: s.metrics,
		Logger:   s.log,
		Budget:   s.budget,
		Backlog:  func() time.Duration { return s.config.backlog(s.proposer) },
		Spreader: spread.New(spread.Config{Delay: cpuDelay, Followers: s.members.FollowerURLs, Logger: s.log}),
		Guard:    s.guard,
		Cluster:  func() (string, uint32) { return node.ClusterID(), node.Incarnation().Epoch },
		Ready:    s.Ready,

		Interceptors:   s.config.Hooks.Interceptors(),
		CheckClock:     s.checkClock,
		CheckTokenDate: s.checkTokenDate,
		Encryption:     s.rotator,
		Doctor:         s.doctor,
		Directory:      s.sharding,
		Locate:         s.sharding.Locate,
		Standby:        s.openStandby(),
		OIDCSignIn:     s.config.oidcSignIn(),
		Stats:          s.stats,
		LockOrder:      s.lockOrder,

		History:       s.history,
		WriteBackup:   s.saveBackup,
		Audit:         s.audit.Load(),
		RecordActions: s.audit.Load() != nil || s.config.Authenticate, // other nodes may have a log
	})
	s.metrics.Registry().MustRegister(s.services.LimitMetrics(), overload.Collector(s.services.Load), standby.LagCollector(s.standby, s.started))
	s.metrics.Registry().MustRegister(s.sharding.Collectors()...)
	return s.openBackups()
}

// fail reports a fatal error, which stops the node (HF-10.4). It does not block.
func (s *Server) fail(err error) {
	select {
	case s.failed <- err:
	default: // an earlier error is already pending
	}
}

// ClientURL returns the advertised base URL for clients.
func (s *Server) ClientURL() string { return s.clientURL }

// ClientAddr returns the bound address of the client port.
func (s *Server) ClientAddr() string { return s.clientListener.Addr().String() }

// PeerAddr returns the advertised address of the peer port.
func (s *Server) PeerAddr() string { return s.port.Addr() }

// AdminURL returns the base URL of the admin port, or "" if it is disabled.
func (s *Server) AdminURL() string {
	if s.adminListener == nil {
		return ""
	}
	return s.config.scheme() + s.adminListener.Addr().String()
}

// NodeID returns the node's ID, which is stable across restarts.
func (s *Server) NodeID() string { return s.node.ID() }

// Kind returns the kind that the node was created with (HF-26.1).
func (s *Server) Kind() datadir.Kind { return datadir.KindOf(s.node.ID()) }

// ClusterID returns the ID of the node's cluster.
func (s *Server) ClusterID() string { return s.node.ClusterID() }

// IsLeader reports whether the node is the leader and accepts commands.
func (s *Server) IsLeader() bool { return s.proposer.IsLeader() }

// IsVoter reports whether the given node ID is a voter in this node's Raft configuration.
func (s *Server) IsVoter(node string) bool { return s.members.IsVoter(node) }
