// Package raftnode replicates the lock table: it owns hashicorp/raft, which no other package
// imports, the log and the snapshots on the disk, and the table they lead to.
//
// DESIGN.md tells what is wrapped around Raft and why.
package raftnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	bbolterrors "go.etcd.io/bbolt/errors"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

// Observer learns what happens. Its methods may be called before Open has returned.
type Observer interface {
	// Applied is called for every entry, in the order of the log, on every node, on the goroutine
	// that applies entries; nobody holds the table's lock meanwhile.
	Applied(Applied)
	// Leading is called when the node has become the leader and has applied all that was committed
	// before; Following when it has ceased to be, or lost it before it could begin, or ends. Both are
	// called on one other goroutine.
	Leading(term uint64)
	Following()
}

// Config of a Node.
type Config struct {
	// Dir is the data directory, locked by OpenDir. Close closes it.
	Dir *Dir
	// Streams carries Raft to the other nodes. Close closes it.
	Streams Streams
	// Bootstrap makes the first node of a new cluster. On a node that has a cluster it does nothing.
	Bootstrap bool
	// ClusterID and NodeID, if given, must be those of the directory.
	ClusterID string
	NodeID    string
	// Timing; the zero value means LAN.
	Timing Timing
	// SnapshotBytes of entries lie between two snapshots on average, and up to four times as many if these are much
	// larger; 0 means 16 MiB. See entryCost and commandCost for what counts besides.
	SnapshotBytes int64
	// Trailing entries at least stay in the log after a snapshot; 0 means 256.
	Trailing uint64
	// Logger; nil means slog.Default().
	Logger *slog.Logger
	// Observer; nil means nobody looks.
	Observer Observer
	// OnFatal is called once if the node cannot go on; nil means that the process exits.
	OnFatal func(error)
	// Seams are for tests.
	Seams Seams
}

// Node is one member of the cluster. It is safe for concurrent use.
type Node struct {
	dir     *Dir
	timing  Timing
	log     *slog.Logger
	stop    *failStop
	disk    *diskClock
	store   Store
	logs    raft.LogStore
	snaps   *snapshotStore
	trans   *transport
	fsm     *fsm
	raft    *raft.Raft
	hashes  hashRing
	members membership

	leaderLost atomic.Pointer[time.Time] // when the leader was last lost, or the node started

	gate      gate          // before Raft
	handing   chan struct{} // full while leadership is handed over
	changing  chan struct{} // full while the members are changed
	reign     atomic.Uint64 // term in which this node last took over
	news      news          // who leads, and whether that is this node
	reloading sync.Mutex    // held while settings of Raft are changed
	observer  Observer
	snapshots snapshotTrigger
	proposals chan *Future
	notify    chan bool
	ends      chan string // nodes whose streams to this one have ended

	shutdown  func() error  // stops Raft, and waits for it whoever calls; Raft itself lets only the first wait
	stopped   chan struct{} // closed when the node ends, for whatever reason
	endOnce   sync.Once
	endErr    error
	closeOnce sync.Once
	closeErr  error
	running   sync.WaitGroup
}

// Open starts a node on its data directory. On an error it has closed Dir and Streams.
func Open(cfg Config) (*Node, error) {
	n := newNode(cfg)
	err := n.open(cfg)
	if err != nil {
		err = n.startError(err)
		_ = n.release()
		return nil, err
	}
	n.running.Go(n.runLeadership)
	n.running.Go(n.runProposals)
	n.running.Go(n.runSnapshots)
	n.running.Go(n.runSuccession)
	n.running.Go(n.runPatience)
	n.running.Go(n.watchEnd)
	return n, nil
}

func newNode(cfg Config) *Node {
	n := &Node{
		dir:       cfg.Dir,
		timing:    cfg.Timing.orDefault(),
		log:       cfg.Logger,
		observer:  cfg.Observer,
		proposals: make(chan *Future, proposalsMax),
		notify:    make(chan bool, notifyBuffer),
		handing:   make(chan struct{}, 1),
		changing:  make(chan struct{}, 1),
		ends:      make(chan string, endsMax),
		stopped:   make(chan struct{}),
	}
	if n.log == nil {
		n.log = slog.Default()
	}
	if n.observer == nil {
		n.observer = nobody{}
	}
	n.log = n.log.With("node", cfg.Dir.NodeID())
	n.loseLeader()
	onFatal := cfg.OnFatal
	if onFatal == nil {
		onFatal = func(error) { os.Exit(1) }
	}
	n.stop = newFailStop(cfg.Dir, n.log, onFatal)
	n.disk = &diskClock{
		slow: n.timing.DiskSlow, stuck: n.timing.DiskStuck,
		onSlow: n.diskIsSlow, onStuck: n.stop.fatal,
	}
	if cfg.Seams.DiskMayHang {
		n.disk.slow, n.disk.stuck = math.MaxInt64, math.MaxInt64
	}
	n.snapshots.least, n.snapshots.due = cmp.Or(cfg.SnapshotBytes, defaultSnapshotBytes), make(chan struct{}, 1)
	n.snapshots.turn = make(chan struct{}, 1)
	n.snapshots.follows(0)
	n.snapshots.trailing = cmp.Or(cfg.Trailing, trailingMin)
	streams := streamLayer{Streams: cfg.Streams, ended: n.streamEnded, stall: n.timing.Stall}
	n.trans = newTransport(streams, n.disk, n.stop, newHCLog(n.log))
	n.trans.timing, n.trans.stopped = n.timing, n.stopped
	n.trans.aside, n.trans.ahead = cfg.Seams.HeartbeatsAside, cfg.Seams.CommitsAhead
	n.members.self, n.members.added = raft.ServerID(cfg.Dir.NodeID()), cfg.Dir.id.Arrival != joining
	n.fsm = &fsm{
		stop: n.stop, stopped: n.stopped, observer: n.observer, table: locktable.New(),
		checkpoint: n.hashes.add, grown: n.snapshots.grow, configured: n.configured,
		installing: n.installing,
	}
	return n
}

// open goes through the checks in the order in which a reader of the directory would.
func (n *Node) open(cfg Config) error {
	if err := checkIdentity(cfg); err != nil {
		return err
	}
	open := cfg.Seams.Store
	if open == nil {
		open = func(dir string) (Store, error) { return openStore(dir, n.stop.note) }
	}
	store, err := open(n.dir.Path())
	if err != nil {
		return err
	}
	n.store = store
	stable := &stableStore{store: store, stop: n.stop, disk: n.disk, inTwo: cfg.Seams.VotesInTwo}
	if err := stable.load(n.dir.NodeID()); err != nil {
		return err
	}
	n.snaps, err = openSnapshots(n.dir.Path(), n.stop, newHCLog(n.log), n.log)
	if err != nil {
		return err
	}
	n.snaps.created = n.members.saw
	logs := &logStore{store: store, stop: n.stop, disk: n.disk}
	snapIndex, err := n.load(logs)
	if err != nil {
		return err
	}
	if err := n.checkTerm(logs, stable.saved.term); err != nil {
		return err
	}
	if err := store.Sync(); err != nil { // Raft confirms what it has, and does not write it again
		return err
	}
	conf := n.raftConfig()
	if n.dir.id.Arrival == founding {
		if err := n.bootstrap(conf, logs); err != nil {
			return err
		}
	}
	if err := n.dir.started(); err != nil {
		return err
	}
	if n.logs, err = raft.NewLogCache(logCacheEntries, logs); err != nil {
		return err
	}
	n.snapshots.last = snapIndex
	n.raft, err = raft.NewRaft(conf, n.fsm, n.logs, stable, n.snaps, n.trans)
	if err != nil {
		return err
	}
	n.raft.RegisterObserver(raft.NewObserver(nil, false, n.sawLeader))
	n.shutdown = once(n.shutdownRaft)
	leads, changes, early, needed := n.leads, n.logChanges, n.sendEarly, n.needed
	n.trans.leads.Store(&leads)
	n.trans.rules.Store(&rules{n.withholds, n.Term, n.mayStand})
	logs.changes.Store(&changes)
	logs.early.Store(&early)
	logs.needed.Store(&needed)
	n.trans.send(n.receive)
	cfg.Streams.Answer(n.hasLost)
	return nil
}

func checkIdentity(cfg Config) error {
	d := cfg.Dir
	fail := func(f StartFailure, what string, args ...any) error {
		return &StartError{Failure: f, Dir: d.Path(), What: fmt.Sprintf(what, args...)}
	}
	if cfg.NodeID != "" && cfg.NodeID != d.NodeID() {
		return fail(WrongNode, "belongs to node %s, not to %s", d.NodeID(), cfg.NodeID)
	}
	if cfg.Bootstrap {
		if err := d.Bootstrap(); err != nil {
			return err
		}
	}
	if d.ClusterID() == "" {
		return fail(NotInitialised, "belongs to no cluster yet")
	}
	if cfg.ClusterID != "" && cfg.ClusterID != d.ClusterID() {
		return fail(ForeignCluster, "belongs to cluster %s, not to %s", d.ClusterID(), cfg.ClusterID)
	}
	return nil
}

// load checks the log and restores the newest snapshot, so that damage is a clear refusal to start. The log comes first,
// so that the table can have the memory that reading it took. Nothing is dropped before the snapshot has proved whole.
func (n *Node) load(logs *logStore) (snapIndex uint64, err error) {
	metas, err := n.snaps.List()
	if err != nil {
		return 0, err
	}
	if len(metas) == 0 {
		_, err := logs.verifyLog(0, 0)
		return 0, err
	}
	m := metas[0]
	stale, err := logs.verifyLog(m.Index, m.Term)
	if err != nil {
		return 0, err
	}
	if err := n.restore(m); err != nil {
		return 0, err
	}
	n.snapshots.follows(m.Size)
	n.members.saw(m.ConfigurationIndex, m.Configuration)
	if stale {
		err = logs.dropStale(m.Index)
	}
	return m.Index, err
}

// restore makes the table that of a snapshot. Raft is told not to: it would read all of it once more before, for a
// checksum besides those within.
func (n *Node) restore(m *raft.SnapshotMeta) error {
	state, err := n.snaps.openState(m.ID)
	if err != nil {
		return err
	}
	defer func() { _ = state.Close() }() // it was only read
	return n.fsm.Restore(state)
}

// checkTerm refuses what was written in a later term than the node has saved: it has forgotten that term, and for whom it
// voted. The first entry of a cluster comes before its first term.
func (n *Node) checkTerm(logs raft.LogStore, saved uint64) error {
	last, err := logs.LastIndex()
	if err != nil {
		return err
	}
	var l raft.Log
	if last > 1 {
		if err := logs.GetLog(last, &l); err != nil {
			return err
		}
	}
	metas, err := n.snaps.List()
	if err != nil {
		return err
	}
	newest := l.Term
	for _, m := range metas {
		newest = max(newest, m.Term)
	}
	if newest > saved {
		return damagef("the node has saved term %d, and what it has is of term %d", saved, newest)
	}
	return nil
}

// bootstrap writes the first configuration, with the founders as voters. Raft would save the first term before it:
// a crash in between would leave a node that looks bootstrapped and has no voter. The term is saved by the election.
func (n *Node) bootstrap(conf *raft.Config, logs raft.LogStore) error {
	founders := n.Founders()
	if len(founders) == 0 {
		founders = []Founder{{ID: n.ID(), Address: string(n.trans.LocalAddr())}}
	}
	var first raft.Configuration
	for _, f := range founders {
		first.Servers = append(first.Servers, raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(f.ID), Address: raft.ServerAddress(f.Address)})
	}
	err := raft.BootstrapCluster(conf, logs, raft.NewInmemStore(), n.snaps, n.trans, first)
	if errors.Is(err, raft.ErrCantBootstrap) {
		return nil // the start before has come so far
	}
	return err
}

// startError turns whatever went wrong into one of the ways in which a start can fail.
func (n *Node) startError(err error) error {
	var start *StartError
	if errors.As(err, &start) {
		return start
	}
	e := &StartError{Failure: BadDirectory, Dir: n.dir.Path(), What: "cannot be used", Err: err}
	var other errOtherNode
	var nw newer
	switch {
	case errors.As(err, &other):
		e.Failure, e.What = WrongNode, fmt.Sprintf("belongs to node %s", n.dir.NodeID())
	case errors.Is(err, bbolterrors.ErrTimeout):
		e.Failure, e.What = DirectoryInUse, "is in use by another process"
	case isDamage(err):
		e.Failure, e.What = Damaged, "is damaged"
	case errors.As(err, &nw):
		e.Failure, e.What = UnknownFormat, "was written by a newer version"
	}
	return e
}

// ID of the node.
func (n *Node) ID() string { return n.dir.NodeID() }

// ClusterID of the cluster it belongs to.
func (n *Node) ClusterID() string { return n.dir.ClusterID() }

// Founders returns the initial voters if this node is one of several. Callers must not modify them.
func (n *Node) Founders() []Founder { return n.dir.id.Founders }

// View calls f with the table, which f must only read and not keep; Hash and Snapshot are no reads.
func (n *Node) View(f func(*locktable.Table)) {
	n.fsm.mu.RLock()
	defer n.fsm.mu.RUnlock()
	f(n.fsm.table)
}

// AppliedIndex is the index of the last entry that was applied and told to the observer.
func (n *Node) AppliedIndex() uint64 { return n.fsm.applied.load() }

// WaitApplied waits until an index has been applied.
func (n *Node) WaitApplied(ctx context.Context, index uint64) error {
	return n.fsm.applied.wait(ctx, index, n.stopped)
}

// nobody is the observer that does not look.
type nobody struct{}

func (nobody) Applied(Applied) {}
func (nobody) Leading(uint64)  {}
func (nobody) Following()      {}
