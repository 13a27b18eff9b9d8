package router

import (
	"context"
	"log/slog"
	"time"

	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1/peerv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/admission"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/ratelimit"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/spread"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/waiters"
	"github.com/holdfast-dev/holdfast/server/internal/telemetry/tracing"
)

// Config holds the dependencies of a Router. All are required and must be safe for concurrent use.
type Config struct {
	NodeID   string
	Node     Node
	Proposer Proposer
	Waiters  Waiters
	Peers    Peers
	Members  Members
	Observer Observer
	Logger   *slog.Logger
	Budget   *admission.Budget
	Guard    *guard.Guard
	Limits   *ratelimit.Limiter
	// Backlog returns the time that a new command would wait for the log because of the commands before it.
	// It may be nil.
	Backlog func() time.Duration
	Tracer  *tracing.Tracer // nil if tracing is off
	// Spreader may be nil, which keeps all clients at the leader.
	Spreader *spread.Spreader
	// Cluster returns the cluster ID and epoch of the local lock table.
	Cluster func() (id string, epoch uint32)
	// View calls a function with the local lock table.
	View func(func(locktable.Table))
	// RecordActions makes Router.Recorded commit audit records.
	RecordActions bool
}

// Node is the local Raft node.
type Node interface {
	// WaitApplied blocks until the log entry at index has been applied locally.
	WaitApplied(ctx context.Context, index uint64) error
	// Announce sends the commit index to the followers immediately.
	Announce()
	// Leader returns the leader's ID and peer address, or empty strings if no leader is known.
	Leader() (id, addr string)
	// Term returns the current Raft term.
	Term() uint64
	// Leaderless returns how long the node has been without a leader, or 0 if it has one.
	Leaderless() time.Duration
	// LeaderChanged returns a channel that is closed when the known leader changes, or when this node starts
	// or stops leading.
	LeaderChanged() <-chan struct{}
}

// Proposer appends commands to the Raft log while this node is the leader.
type Proposer interface {
	Submit(ctx context.Context, batch proposer.Batch) (proposer.Response, error)
	IsLeader() bool
}

// Waiters runs blocking calls on the leader and returns their final outcome.
type Waiters interface {
	Await(ctx context.Context, call waiters.Call) (waiters.Response, error)
}

// Peers provides access to the other nodes.
type Peers interface {
	// Client returns a client for the node at a peer address. Its dial errors must wrap ErrNotSent.
	Client(addr string) peerv1connect.PeerServiceClient
	// ClientURL returns the base URL of a node's client port, or "" if it is unknown.
	ClientURL(nodeID string) string
}

// Members changes the cluster's membership. It is called only on the leader. Errors that were not
// made by apierror.Wrap are reported to the client as INTERNAL.
type Members interface {
	Add(ctx context.Context, nodeID, peerAddr string) error
	Move(ctx context.Context, nodeID, peerAddr string) error
	Promote(ctx context.Context, nodeID string) error
	Remove(ctx context.Context, nodeID string) error
	Readmit(ctx context.Context, nodeID string) error
	Transfer(ctx context.Context, nodeID string) (leaderID string, err error)
}

// Observer receives the router's metrics.
type Observer interface {
	// Operations reports, on the leader, n applied commands with the same kind and outcome.
	Operations(kind, outcome string, n int)
	// Committed reports, on the leader, the time from submitting a batch to receiving its results.
	Committed(latency time.Duration)
	// Parked reports the start (+1) or end (-1) of a blocking call on the leader.
	Parked(delta int)
	// Forwarded reports the number of calls in one Forward RPC.
	Forwarded(calls int)
}
