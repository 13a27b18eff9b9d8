package rpc

import (
	"context"
	"io"
	"log/slog"
	"time"

	"connectrpc.com/connect/v2"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/journal/audit"
	"github.com/holdfast-dev/holdfast/server/internal/journal/history"
	"github.com/holdfast-dev/holdfast/server/internal/journal/lockorder"
	"github.com/holdfast-dev/holdfast/server/internal/journal/stats"
	"github.com/holdfast-dev/holdfast/server/internal/journal/watch"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/admission"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/ratelimit"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/router"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/spread"
	"github.com/holdfast-dev/holdfast/server/internal/telemetry/tracing"
)

// Node is the local Raft node.
type Node interface {
	router.Node
	// View calls read with the local lock table. No log entry is applied until read returns.
	View(read func(locktable.Table))
}

// Members reports and changes the cluster's membership.
type Members interface {
	router.Members
	// Has reports whether a node is in the configuration that this node has applied.
	Has(nodeID string) bool
	// Status fills in the fields of resp that do not come from the lock table.
	Status(ctx context.Context, resp *v1.GetStatusResponse)
	// Describe records the calling node's address and returns this node's description.
	Describe(*peerv1.DescribeRequest) *peerv1.DescribeResponse
	// ExchangeHashes takes another member's recent state hashes and returns this node's, oldest first.
	ExchangeHashes([]*peerv1.Checkpoint) []*peerv1.Checkpoint
	// ClearRollback clears the rollback findings of all members, and ClearOwnRollback those of this node.
	ClearRollback(ctx context.Context) *v1.ClearRollbackResponse
	ClearOwnRollback() (cleared uint32, err error)
}

// Observer receives metrics. It must be safe for concurrent use.
type Observer interface {
	router.Observer
	// Called reports a finished client RPC with its Connect status code, or "ok".
	Called(method, code string, latency time.Duration)
	// Streams reports the start (+1) or end (-1) of an event stream.
	Streams(delta int)
}

// Config holds the dependencies of Services. Only Budget, Guard and Interceptors are optional.
type Config struct {
	NodeID   string
	Node     Node
	Proposer router.Proposer
	Waiters  router.Waiters
	Watch    *watch.Hub
	Peers    router.Peers
	Members  Members
	Observer Observer
	Logger   *slog.Logger
	// Budget bounds the memory spent on clients. The default is unlimited.
	Budget *admission.Budget
	// Backlog is described at router.Config.
	Backlog func() time.Duration
	// Spreader is described at router.Config.
	Spreader *spread.Spreader
	// Guard authenticates and authorizes callers. The default allows everything.
	Guard *guard.Guard
	// OIDCSignIn is nil unless users can sign in to the console with OIDC.
	OIDCSignIn *v1.OidcSignIn
	// Tracer is nil if tracing is off.
	Tracer *tracing.Tracer
	// Interceptors wrap every RPC on the client port except health checks. The first is outermost.
	// They run after authentication and before the request is decoded, and do not apply to the peer port.
	Interceptors []connect.ServerInterceptor
	// Cluster returns the cluster ID and epoch of the local lock table.
	Cluster func() (id string, epoch uint32)
	// History is nil if the lock history is disabled.
	History *history.Log
	// Audit is nil if the audit log is disabled.
	Audit *audit.Log
	// RecordActions commits a record of each administrative action that is not a command (HF-17.1).
	RecordActions bool
	// Ready reports whether the node knows a leader and has caught up with it.
	Ready func() bool
	// CheckClock, if set, returns the evidence that the node's clock is wrong, or nil.
	CheckClock func() error
	// CheckTokenDate, if set, returns the reason why the node's clock must not date a new API token, or nil.
	CheckTokenDate func() error
	// Encryption manages the keys for encryption at rest.
	Encryption Encryption
	// Doctor diagnoses the cluster.
	Doctor Doctor
	// Directory executes the requests that concern sharding.
	Directory Directory
	// Standby is nil unless this node is a standby.
	Standby Standby
	// WriteBackup writes a backup to dst, and reports the completed fraction to progress.
	WriteBackup func(ctx context.Context, dst io.Writer, progress func(float64)) error
	// Stats is nil if statistics are disabled.
	Stats *stats.Recorder
	// LockOrder is nil if statistics are disabled.
	LockOrder *lockorder.Recorder
	// Locate returns the home of a namespace that is in another cluster, or nil if it is not known. It is
	// called outside Node.View, and is nil without sharding settings.
	Locate func(namespace string) *v1.NamespaceHome
}

// Services implements the client and peer APIs of one node. It is safe for concurrent use.
type Services struct {
	Config
	router          *router.Router
	limits          *ratelimit.Limiter
	connectionDelay func() time.Duration // of Budget.Throttle
	decodeLimiter   *admission.Limiter   // decoding of large requests
	watchLimiter    *admission.Limiter   // encoding of WatchLocks events
	burstLimiter    *admission.Limiter   // encoding of session events during a burst
	streams         streamGroup
}

// New returns the services of a node. The caller must also run WatchQuorum.
func New(config Config) *Services {
	if config.Budget == nil {
		config.Budget = admission.NewBudget(0)
	}
	if config.Guard == nil {
		config.Guard = guard.New(guard.Config{})
	}
	limits := ratelimit.New(config.Guard.Policy, func(read func(locktable.Table)) { config.Node.View(read) })
	s := &Services{
		Config: config,
		limits: limits,
		router: router.New(router.Config{
			NodeID:   config.NodeID,
			Node:     config.Node,
			Proposer: config.Proposer,
			Waiters:  config.Waiters,
			Peers:    config.Peers,
			Members:  config.Members,
			Observer: config.Observer,
			Logger:   config.Logger,
			Budget:   config.Budget,
			Guard:    config.Guard,
			Limits:   limits,
			Backlog:  config.Backlog,
			Spreader: config.Spreader,
			Tracer:   config.Tracer,
			Cluster:  config.Cluster,
			View:     config.Node.View,

			RecordActions: config.RecordActions,
		}),
		connectionDelay: config.Budget.Throttle.ConnectionDelay,
		decodeLimiter:   admission.NewLimiter(config.Budget, "large requests"),
		watchLimiter:    admission.NewLimiter(config.Budget, "watch events"),
		burstLimiter:    admission.NewLimiter(config.Budget, "session events"),
	}
	config.Budget.Throttle.OnQueuedInput(s.router.Load().Count)
	s.streams.ctx, s.streams.cancel = context.WithCancelCause(s.router.Stopping()) //nolint:fatcontext // runs once
	return s
}

// Stop ends all streams and forwarded blocking calls with an error that reports the shutdown.
func (s *Services) Stop() { s.router.Stop() }

// WaitLinearizable blocks until this node has applied every command committed before the call.
func (s *Services) WaitLinearizable(ctx context.Context) error {
	return apierror.ToConnect(s.router.WaitLinearizable(ctx))
}

// RecordOwnAction runs an administrative action that this node has decided on, and records it in the
// audit log (HF-17.1).
func (s *Services) RecordOwnAction(ctx context.Context, action, target string, run func() error) error {
	principal := guard.NodeIdentity(s.NodeID).GetPrincipal()
	return apierror.ToConnect(s.router.Recorded(ctx, principal, action, target, func() *v1.Error { return apierror.FromError(run()) }))
}

// route executes a call on the leader on behalf of the caller.
func (s *Services) route(ctx context.Context, call *peerv1.Call) (*peerv1.Reply, *v1.Error) {
	call.Identity = guard.Forward(ctx)
	return s.router.RouteToLeader(ctx, call)
}

// response is implemented by the response of every call that goes through the Raft log.
type response interface {
	GetCluster() *v1.ClusterRef
}

// grantResponse is implemented by the responses that contain a grant.
type grantResponse interface {
	GetGrant() *v1.Grant
	GetStamp() *v1.Stamp
}

// respond turns the router's result into the return values of a handler. It adds the leader hint
// and, if the response contains a grant, the grant's remaining time.
func respond[R response](s *Services, resp R, err *v1.Error) (R, error) {
	if err != nil {
		return resp, apierror.ToConnect(err)
	}
	s.router.SetLeaderHint(resp.GetCluster())
	if granted, ok := any(resp).(grantResponse); ok {
		protoconv.SetExpiresIn(granted.GetGrant(), granted.GetStamp().GetTimeMs())
	}
	return resp, nil
}

// runCheck runs an optional check.
func runCheck(check func() error) error {
	if check == nil {
		return nil
	}
	return check()
}
