// Package raftnode replicates the lock table with hashicorp/raft. A Node accepts proposals, applies
// committed entries, and manages leadership, membership and snapshots. No package outside this tree
// imports the Raft library.
//
// DESIGN.md maps the subpackages and lists the library behaviors that they work around.
package raftnode

import (
	"cmp"
	"context"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logstore"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logstore/wal"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/rollback"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/snapshot"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/transport"
)

// Observer is notified of gaining and losing leadership. Its methods may be called before Open returns.
type Observer interface {
	// Leading is called once the node is the leader and has applied all earlier entries. Leading
	// and Following are called from one goroutine, which is not the FSM's.
	Leading(term uint64)
	// Following is called when the node loses leadership or stops, even if Leading was not called.
	Following()
}

// Config configures a Node. Dir and Streams are required.
type Config struct {
	// Dir is the data directory. The node takes ownership of it.
	Dir *datadir.Dir
	// Streams connects the node to its peers. The node takes ownership of it.
	Streams transport.Streams
	// Bootstrap creates a single-node cluster, unless the directory already belongs to a cluster.
	Bootstrap bool
	// FirstCommands returns the commands of a cluster's first entry. It may block, and may be called before Open
	// returns. By default, the entry has only the given command, with this node's clock as the token floor.
	FirstCommands func(*lockcmd.Bootstrap) []lockcmd.Command
	// OnV0, if set, is called before Raft starts if the directory has data of commit 9e9b5447 (HF-10.20).
	OnV0 func()
	// ClusterID and NodeID, if set, must match the directory.
	ClusterID string
	NodeID    string
	// Timing holds the timeouts. Zero fields default to the values in LAN.
	Timing Timing
	// SnapshotBytes is the average log size between snapshots, including entryCost and commandCost
	// (default: 16 MiB). It is raised up to fourfold when snapshots are large.
	SnapshotBytes int64
	// Trailing is the minimum number of entries kept after a snapshot (default: 256).
	Trailing uint64
	// Evidence lists what the node consults, besides the members, before its first election.
	Evidence rollback.Sources
	// Logger defaults to slog.Default().
	Logger *slog.Logger
	// Observer is optional.
	Observer Observer
	// Consumer receives the committed log. It is optional.
	Consumer journal.Consumer
	// OnFatal is called once after an unrecoverable error. The default exits the process.
	OnFatal func(error)
	// OpenStore replaces the database and the WAL. Tests use it to inject disk faults.
	OpenStore func(dir string) (wal.Store, error)
}

// Node is one member of the cluster. It is safe for concurrent use.
type Node struct {
	dir       *datadir.Dir
	timing    Timing
	log       *slog.Logger
	failStop  *datadir.FailStop
	watchdog  *datadir.Watchdog
	store     wal.Store
	logs      *logstore.LogStore
	snapshots *snapshot.Store
	transport *transport.Transport
	streams   transport.Streams
	guard     *rollback.Guard
	alone     bool // Raft started without timeouts; see startsAlone
	fsm       *fsm
	raft      *raft.Raft
	hashes    hashRing
	members   membership
	metrics   *metrics

	started      atomic.Bool               // set once the raft field is assigned; see hooks
	leaderLostAt atomic.Pointer[time.Time] // initially the start time

	gate           gate          // proposals and membership changes
	barriers       gate          // only counts; never closed
	transferLock   chan struct{} // held during a leadership transfer
	membershipLock chan struct{} // held during a membership change
	leaderTerm     atomic.Uint64 // last term in which establishLeadership succeeded
	leaderChanged  notifier
	reloadMu       sync.Mutex // serializes changes to Raft's configuration
	observer       Observer
	firstCommands  func(*lockcmd.Bootstrap) []lockcmd.Command
	trigger        snapshotTrigger
	proposals      chan *Future
	leadershipCh   chan bool
	closedStreams  chan string // IDs of peers whose inbound connection closed

	shutdown   func() error  // runs shutdownRaft once; every caller waits for it
	stopped    chan struct{} // closed when the node stops for any reason
	stopOnce   sync.Once
	stopErr    error
	closeOnce  sync.Once
	closeErr   error
	goroutines sync.WaitGroup
}

// Open starts a node. On failure it closes Dir and Streams and returns a *datadir.StartError.
func Open(cfg Config) (*Node, error) {
	n := newNode(cfg)
	err := n.open(cfg)
	if err != nil {
		err = n.startError(err)
		_ = n.closeResources()
		return nil, err
	}
	n.goroutines.Go(n.runLeadership)
	n.goroutines.Go(n.runProposals)
	n.goroutines.Go(n.runSnapshots)
	n.goroutines.Go(n.runFastFailover)
	n.goroutines.Go(n.runElectionTimer)
	n.goroutines.Go(n.shutdownWhenStopped)
	return n, nil
}

func newNode(cfg Config) *Node {
	n := &Node{
		dir:            cfg.Dir,
		streams:        cfg.Streams,
		timing:         cfg.Timing.orDefault(),
		log:            cmp.Or(cfg.Logger, slog.Default()).With("node", cfg.Dir.NodeID()),
		observer:       cfg.Observer,
		firstCommands:  cfg.FirstCommands,
		metrics:        newMetrics(),
		proposals:      make(chan *Future, maxQueuedProposals),
		leadershipCh:   make(chan bool, leadershipBuffer),
		transferLock:   make(chan struct{}, 1),
		membershipLock: make(chan struct{}, 1),
		closedStreams:  make(chan string, maxClosedStreams),
		stopped:        make(chan struct{}),
	}
	if n.observer == nil {
		n.observer = nopObserver{}
	}
	n.recordLeaderLost()
	onFatal := cfg.OnFatal
	if onFatal == nil {
		onFatal = func(error) { os.Exit(1) }
	}
	n.failStop = datadir.NewFailStop(cfg.Dir, n.log, onFatal)
	n.watchdog = &datadir.Watchdog{
		SlowAfter: n.timing.DiskSlow, StuckAfter: n.timing.DiskStuck,
		OnSlow: n.onSlowDisk, OnStuck: n.failStop.Fatal,
		OnDone: n.metrics.observeWrite,
	}
	n.trigger.minBytes, n.trigger.due = cmp.Or(cfg.SnapshotBytes, defaultSnapshotBytes), make(chan struct{}, 1)
	n.trigger.lock = make(chan struct{}, 1)
	n.trigger.setThreshold(0)
	n.trigger.trailing = cmp.Or(cfg.Trailing, defaultTrailing)
	n.members.self, n.members.added = raft.ServerID(cfg.Dir.NodeID()), !cfg.Dir.Joining()
	n.guard = rollback.New(rollback.Config{
		Sources: cfg.Evidence, Dir: cfg.Dir, Host: guardHost{n}, Exchange: cfg.Streams.Exchange,
		SurveyTimeout: n.timing.Heartbeat / 2, Stopped: n.stopped, OnFatal: n.failStop.Fatal, Logger: n.log,
	})
	n.transport = transport.New(transport.Config{
		ID:              n.members.self,
		Node:            hooks{n},
		Streams:         cfg.Streams,
		Watchdog:        n.watchdog,
		FailStop:        n.failStop,
		Logger:          newHCLog(n.log),
		Guard:           n.guard,
		Stopped:         n.stopped,
		OnStreamClosed:  n.onStreamClosed,
		StallTimeout:    n.timing.Stall,
		ElectionTimeout: n.timing.Election,
		PreVoteInterval: n.timing.electionSlot(),
	})
	n.fsm = &fsm{
		failStop: n.failStop, stopped: n.stopped, consumer: cfg.Consumer, table: locktable.New(),
		checkpoint: n.hashes.add, onApplied: n.trigger.addEntry, onConfiguration: n.onConfiguration,
		onEntryError: n.onEntryError, beforeInstall: n.truncateForInstall, onCommitted: n.guard.Applied,
		// The stores are opened later.
		getLog:        func(index uint64, l *raft.Log) error { return n.logs.GetLog(index, l) },
		listSnapshots: func() ([]*raft.SnapshotMeta, error) { return n.snapshots.List() },
	}
	if cfg.Consumer == nil {
		n.fsm.consumer = journal.NopConsumer{}
	}
	return n
}

// ID returns the node's ID.
func (n *Node) ID() string { return n.dir.NodeID() }

// ClusterID returns the ID of the node's cluster.
func (n *Node) ClusterID() string { return n.dir.ClusterID() }

// InitialMembers returns the first voters if this node bootstrapped the cluster with others.
// Callers must not modify them.
func (n *Node) InitialMembers() []datadir.InitialMember { return n.dir.InitialMembers() }

// View calls f with the table read-locked, which blocks Apply. f must not retain or modify the
// table. Note that Table.Hash and Table.Snapshot modify it.
func (n *Node) View(f func(locktable.Table)) {
	n.fsm.mu.RLock()
	defer n.fsm.mu.RUnlock()
	f(n.fsm.table)
}

// AppliedIndex returns the last index that was applied and reported to the consumer.
func (n *Node) AppliedIndex() uint64 { return n.fsm.applied.load() }

// WaitApplied blocks until index is applied, ctx is done or the node stops (ErrStopped).
func (n *Node) WaitApplied(ctx context.Context, index uint64) error {
	return n.fsm.applied.wait(ctx, index, n.stopped)
}

type nopObserver struct{}

func (nopObserver) Leading(uint64) {}
func (nopObserver) Following()     {}
