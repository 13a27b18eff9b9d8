package raftnode

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// snapshotTrigger counts the bytes of entries since the last snapshot.
type snapshotTrigger struct {
	least    int64
	limit    atomic.Int64
	due      chan struct{}
	bytes    atomic.Int64
	trailing uint64 // entries that stay in the log at least
	kept     retention

	turn chan struct{} // see Node.alone
	last uint64        // index of the last snapshot
}

// entryCost is what an entry costs besides its bytes, in the database and at a restart: without it a
// quiet cluster, whose entries are tiny, would replay millions of them.
const entryCost = 512

// commandCost is the same for a command: one of a batch may have ten bytes, and takes as long to apply as any.
const commandCost = 16

// follows sets how much log comes after a snapshot of this size: half as much. A restart reads both, and a byte of the
// log takes it as long as one of the snapshot, which is written in a fifth of that time.
//
// By chance it is up to a quarter more or less. All nodes count the same bytes, and would else write their snapshots
// together: a majority need not wait for one node that is busy, but it must for all.
func (t *snapshotTrigger) follows(snapshot int64) {
	t.kept.follows(snapshot)
	mean := min(max(snapshot/2, t.least), snapshotBytesMost*t.least)
	t.limit.Store(int64(float64(mean) * (0.75 + rand.Float64()/2))) //nolint:gosec // no secret
}

func (t *snapshotTrigger) grow(bytes int) {
	if t.bytes.Add(int64(bytes)+entryCost) < t.limit.Load() {
		return
	}
	select {
	case t.due <- struct{}{}:
	default:
	}
}

func (n *Node) runSnapshots() {
	for {
		select {
		case <-n.snapshots.due:
		case <-n.stopped:
			return
		}
		if n.snapshots.bytes.Load() < n.snapshots.limit.Load() {
			continue // one was taken meanwhile
		}
		if err := n.Snapshot(context.Background()); err != nil && !errors.Is(err, ErrStopped) {
			n.log.Warn("snapshot not taken", "error", err)
		}
	}
}

// Snapshot writes a snapshot and cuts the log. It leaves the entries since the snapshot before in
// the log, so that a follower that is not far behind needs no snapshot.
func (n *Node) Snapshot(ctx context.Context) error {
	done := make(chan error, 1)
	go n.alone(func() { done <- n.snapshot() })
	select {
	case err := <-done:
		return err
	case <-n.stopped:
		return ErrStopped
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// alone takes or installs a snapshot when no other one is, unless the node ends first. Raft goes by the one that was finished last,
// also if that is the older.
func (n *Node) alone(do func()) {
	select {
	case n.snapshots.turn <- struct{}{}:
		defer func() { <-n.snapshots.turn }()
		do()
	case <-n.stopped:
	}
}

func (n *Node) snapshot() error {
	taken := n.snapshots.bytes.Load()
	index := n.AppliedIndex()
	trailing := n.snapshots.trailing
	if last := n.raft.LastIndex(); last > n.snapshots.last {
		trailing = max(trailing, last-n.snapshots.last)
	}
	if err := n.reload(func(c *raft.ReloadableConfig) { c.TrailingLogs = trailing }); err != nil {
		return err
	}
	n.snapshots.kept.add(span{n.snapshots.last, taken})
	err := n.raft.Snapshot().Error()
	if errors.Is(err, raft.ErrRaftShutdown) {
		return ErrStopped
	}
	if err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return err
	}
	n.snapshots.bytes.Add(-taken)
	n.snapshots.last = index
	newest, err := n.snaps.List()
	if len(newest) > 0 {
		n.snapshots.follows(newest[0].Size)
	}
	return err
}

// installing makes the log fit the newest snapshot, which the leader has sent, while Raft waits for it to be
// restored. Raft leaves the log as it is, which may have lost to another leader's. Below the snapshot nobody would
// compare it any more, and this node, once it leads, would send it to a node that lacks these entries, as committed.
// What is beyond the snapshot stays, since Raft knows where the log ends; the leader's next append replaces it. Where
// the trailing entries reach back to the first one, those that were applied stay too: they are committed.
func (n *Node) installing() error {
	metas, err := n.snaps.List()
	if err != nil || len(metas) == 0 {
		return err
	}
	n.logChanges()
	end := metas[0].Index
	last, err := n.logs.LastIndex()
	if err != nil {
		return err
	}
	from := uint64(0)
	if last < end && end <= n.snapshots.trailing {
		from = n.AppliedIndex() + 1
	}
	return n.logs.DeleteRange(from, end)
}

// reload changes settings of Raft.
func (n *Node) reload(change func(*raft.ReloadableConfig)) error {
	n.reloading.Lock()
	defer n.reloading.Unlock()
	c := n.raft.ReloadableConfig()
	change(&c)
	return n.raft.ReloadConfig(c)
}

// SnapshotPause is the longest time for which a snapshot has kept entries from being applied since the
// node started.
func (n *Node) SnapshotPause() time.Duration { return n.fsm.pause.load() }
