// Package membership makes a node a member of a cluster, and keeps the cluster's membership correct.
//
// A node uses it in this order:
//
//  1. [OpenDir] opens the data directory, and [NewPeers] creates the clients for other nodes.
//  2. A node without a cluster runs [Discovery], or [CheckSafeToBootstrap] if it creates one alone.
//     A restored or recovered node runs [Referee.AwaitOldCluster] instead.
//  3. Once Raft is open, [Manager] checks the node's identity, and then runs until the node stops.
//
// See DESIGN.md.
package membership

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/autopilot"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/membership/nodekeys"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

// Intervals and timeouts of the background tasks.
const (
	pollInterval       = time.Second            // between polls of the other members
	pollTimeout        = 500 * time.Millisecond // for one member's response
	initialJoinBackoff = 100 * time.Millisecond // between discovery rounds and join attempts
	maxJoinBackoff     = 2 * time.Second
	probeTimeout       = 3 * time.Second // to dial a node and call Describe
	operationTimeout   = 3 * time.Second // for leadership transfers and the autopilot's changes
)

// Config holds the dependencies and settings of a Manager. All pointers and functions are required.
type Config struct {
	Node  *raftnode.Node
	Dir   *datadir.Dir
	Port  *peerport.Port
	Peers *Peers
	// Keys is the exception: it is nil without TLS.
	Keys *nodekeys.Store

	// Join lists the host:port peer addresses in --join, and LookupHost resolves their names.
	Join       []string
	LookupHost func(ctx context.Context, host string) ([]string, error)
	// Bootstrap is set if the node was started with --bootstrap.
	Bootstrap bool
	// Promoted is set if the node was started with --standby, but has become a regular node.
	Promoted bool
	// Autopilot configures the changes that this node makes as the leader.
	Autopilot autopilot.Config

	// ClientURL, Zone and Version describe this node to other members and to operators.
	ClientURL, Zone, Version string
	// Report returns the changing part of that description. It must not block.
	Report func() Report

	// IsLeader reports whether this node is the leader and accepts commands.
	IsLeader func() bool
	// Submit proposes a command on the node's own behalf and waits until it is applied.
	Submit func(context.Context, lockcmd.Command) error
	// RecordAction calls run, and records it in the audit log as an action of this node.
	RecordAction func(ctx context.Context, action, target string, run func() error) error
	// OnFatal receives an error because of which the node must stop. It must not block.
	OnFatal func(error)
	Logger  *slog.Logger
}

// Report is the state of the node's other components.
type Report struct {
	MembershipConfirmed bool // HF-31.16

	Health  *v1.MemberHealth
	Backup  *v1.BackupStatus
	Standby *v1.StandbyStatus // nil unless the node is a standby
}

// Manager registers the local node with the leader, polls the other members, and changes the membership
// while the node leads. It implements rpc.Members, and is safe for concurrent use.
type Manager struct {
	config Config
	node   *raftnode.Node
	port   *peerport.Port
	peers  *Peers
	log    *slog.Logger

	changes         *changeState
	caughtUp        atomic.Bool  // the node has been ready at least once
	shutdown        atomic.Int32 // a peerv1.Shutdown
	logForeignNodes bool         // checkCluster has left its search to Start
}

// New returns a Manager that contacts no node until CheckIdentity or Start is called.
func New(config Config) *Manager {
	return &Manager{config: config, node: config.Node, port: config.Port, peers: config.Peers, log: config.Logger, changes: newChangeState()}
}

// Start starts the background tasks in wg. They end when ctx is done.
func (m *Manager) Start(ctx context.Context, wg *sync.WaitGroup) {
	wg.Go(func() { m.pollMembers(ctx) })
	wg.Go(func() { m.searchMembers(ctx) })
	wg.Go(func() { m.joinLoop(ctx) })
	wg.Go(func() { m.watchRemoval(ctx) })
	wg.Go(func() { m.watchIncarnations(ctx) })
	wg.Go(func() { m.runAutopilot(ctx) })
	wg.Go(func() { m.node.CheckHashes(ctx, hashCheckInterval, m.fetchHashes) })
	if m.config.Keys != nil {
		wg.Go(func() { m.trackKeys(ctx) })
		wg.Go(func() { m.enforceKeys(ctx) })
	}
	if m.logForeignNodes {
		wg.Go(func() { m.findForeignNodes(ctx) })
	}
}
