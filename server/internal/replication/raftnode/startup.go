package raftnode

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
	bbolterrors "go.etcd.io/bbolt/errors"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logstore"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logstore/wal"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/snapshot"
)

// open verifies the data directory, restores the table and starts Raft.
func (n *Node) open(cfg Config) error {
	if err := checkIdentity(cfg); err != nil {
		return err
	}
	open := cfg.OpenStore
	if open == nil {
		open = func(dir string) (wal.Store, error) { return logstore.Open(dir, n.failStop.Report) }
	}
	store, err := open(n.dir.Path())
	if err != nil {
		return err
	}
	n.store = store
	stable := logstore.NewStableStore(store, n.failStop, n.watchdog)
	if err := stable.Load(n.dir.NodeID()); err != nil {
		return err
	}
	n.snapshots, err = snapshot.OpenStore(n.dir.Path(), n.dir.Cipher(), n.failStop, newHCLog(n.log), n.log)
	if err != nil {
		return err
	}
	n.snapshots.OnCreate = n.members.observe
	logs := logstore.New(store, n.dir.Cipher(), n.failStop, n.watchdog, hooks{n})
	snapIndex, err := n.load(logs)
	if err != nil {
		return err
	}
	if err := n.checkTerm(logs, stable.Term()); err != nil {
		return err
	}
	if err := n.loadGuard(logs, stable.Term()); err != nil {
		return err
	}
	// Raft acknowledges entries that it already has without rewriting them, so they must be
	// durable.
	if err := store.Sync(); err != nil {
		return err
	}
	if err := n.reportV0(logs, cfg.OnV0); err != nil {
		return err
	}
	conf := n.raftConfig()
	n.alone = n.startsAlone(logs)
	if n.alone {
		conf.HeartbeatTimeout, conf.ElectionTimeout = never, never // until runElectionTimer lowers them
	}
	if n.dir.Bootstrapping() {
		if err := n.bootstrap(conf, logs); err != nil {
			return err
		}
	}
	if err := n.dir.MarkStarted(); err != nil {
		return err
	}
	n.logs = logs
	n.trigger.lastIndex = snapIndex
	if err := n.trigger.archive.addStored(logs, snapIndex); err != nil {
		return err
	}
	n.raft, err = raft.NewRaft(conf, n.fsm, n.logs, stable, n.snapshots, n.transport)
	if err != nil {
		return err
	}
	n.raft.RegisterObserver(raft.NewObserver(nil, false, n.onObservation))
	n.shutdown = onceFunc(n.shutdownRaft)
	n.started.Store(true)
	cfg.Streams.OnExchange(n.guard.Respond)
	n.guard.Start()
	n.transport.Serve(hooks{n})
	cfg.Streams.Answer(n.hasLostLeader)
	return nil
}

func checkIdentity(cfg Config) error {
	d := cfg.Dir
	fail := func(f datadir.StartFailure, format string, args ...any) error {
		return &datadir.StartError{Failure: f, Dir: d.Path(), Problem: fmt.Sprintf(format, args...)}
	}
	if cfg.NodeID != "" && cfg.NodeID != d.NodeID() {
		return fail(datadir.WrongNode, "belongs to node %s, not to %s", d.NodeID(), cfg.NodeID)
	}
	if cfg.Bootstrap {
		if err := d.Bootstrap(); err != nil {
			return err
		}
	}
	if d.ClusterID() == "" {
		return fail(datadir.NotInitialized, "does not belong to a cluster yet")
	}
	if cfg.ClusterID != "" && cfg.ClusterID != d.ClusterID() {
		return fail(datadir.WrongCluster, "belongs to cluster %s, not to %s", d.ClusterID(), cfg.ClusterID)
	}
	return nil
}

// load verifies the log and restores the newest snapshot. The log is read first, so that the table
// can reuse that memory. A stale log is dropped only after the snapshot has proved intact.
func (n *Node) load(logs *logstore.LogStore) (snapIndex uint64, err error) {
	metas, err := n.snapshots.List()
	if err != nil {
		return 0, err
	}
	if len(metas) == 0 {
		_, err := logs.Verify(0, 0)
		return 0, err
	}
	m := metas[0]
	stale, err := logs.Verify(m.Index, m.Term)
	if err != nil {
		return 0, err
	}
	if err := n.restore(m); err != nil {
		return 0, err
	}
	n.trigger.setThreshold(m.Size)
	n.members.observe(m.ConfigurationIndex, m.Configuration)
	if stale {
		err = logs.DropStale(m.Index)
	}
	return m.Index, err
}

// restore loads a snapshot at startup. Raft's own restore is disabled because it reads the file
// twice, once for a checksum that the snapshot format makes redundant.
func (n *Node) restore(m *raft.SnapshotMeta) error {
	state, err := n.snapshots.OpenState(m.ID)
	if err != nil {
		return err
	}
	defer func() { _ = state.Close() }()
	return n.fsm.Restore(state)
}

// checkTerm rejects a log or snapshot with a term above the saved one: the node has lost its hard
// state and could vote twice. Entry 1 is exempt, because bootstrap saves no term.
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
	metas, err := n.snapshots.List()
	if err != nil {
		return err
	}
	newest := l.Term
	for _, m := range metas {
		newest = max(newest, m.Term)
	}
	if newest > saved {
		return datadir.Corruptionf("saved term %d is lower than the log's term %d", saved, newest)
	}
	return nil
}

// bootstrap writes the first configuration. Raft would save term 1 before that entry, and a crash
// in between would leave a node that looks bootstrapped but has no voters. Raft therefore gets a
// throwaway stable store here, and the first election saves the term.
func (n *Node) bootstrap(conf *raft.Config, logs raft.LogStore) error {
	if n.Incarnation().Epoch > 0 {
		return n.bootstrapRecovered(logs)
	}
	initial := n.InitialMembers()
	if len(initial) == 0 {
		initial = []datadir.InitialMember{{ID: n.ID(), Address: string(n.transport.LocalAddr())}}
	}
	var first raft.Configuration
	for _, f := range initial {
		first.Servers = append(first.Servers, raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(f.ID), Address: raft.ServerAddress(f.Address)})
	}
	err := raft.BootstrapCluster(conf, logs, raft.NewInmemStore(), n.snapshots, n.transport, first)
	if errors.Is(err, raft.ErrCantBootstrap) {
		return nil // an earlier start already wrote the entry
	}
	return err
}

// startError converts err to a *datadir.StartError.
func (n *Node) startError(err error) error {
	if start, ok := errors.AsType[*datadir.StartError](err); ok {
		return start
	}
	e := &datadir.StartError{Failure: datadir.Inaccessible, Dir: n.dir.Path(), Problem: "cannot be used", Err: err}
	var other datadir.WrongNodeError
	var unsupported datadir.UnsupportedVersionError
	switch {
	case errors.As(err, &other):
		e.Failure, e.Problem = datadir.WrongNode, fmt.Sprintf("belongs to node %s", n.dir.NodeID())
	case errors.Is(err, bbolterrors.ErrTimeout):
		e.Failure, e.Problem = datadir.InUse, "is in use by another process"
	case datadir.IsCorruption(err):
		e.Failure, e.Problem = datadir.Corrupt, "is corrupt"
	case errors.As(err, &unsupported):
		e.Failure, e.Problem = datadir.UnsupportedFormat, "was written by a newer version"
	}
	return e
}
