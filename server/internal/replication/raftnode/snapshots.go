package raftnode

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// snapshotTrigger schedules snapshots by log size. Counting entries would not work, since they
// range from 50 bytes to 256 KiB.
type snapshotTrigger struct {
	minBytes  int64
	threshold atomic.Int64
	due       chan struct{}
	bytes     atomic.Int64
	trailing  uint64 // see Config.Trailing
	retention retention
	archive   archiveHold

	lock      chan struct{} // see Node.withSnapshotLock
	lastIndex uint64        // index of the last snapshot; guarded by lock
}

// entryCost is the fixed cost of storing and replaying an entry, in bytes. Without it, a quiet
// cluster would accumulate millions of tiny entries between snapshots.
const entryCost = 512

// snapshotRetryInterval keeps a lasting failure, such as the journal's, from repeating at every entry.
const snapshotRetryInterval = time.Second

// commandCost is the fixed cost of applying a command, in bytes.
const commandCost = 16

// setThreshold schedules the next snapshot after a log of half the given size, within bounds. At a
// restart, a byte of log costs about as much as a byte of snapshot, while writing the snapshot
// takes a fifth of that time.
//
// The threshold has 25% jitter. All nodes count the same bytes, and commits would slow down if a
// majority wrote snapshots at the same time.
func (t *snapshotTrigger) setThreshold(snapshotSize int64) {
	t.retention.setSnapshotSize(snapshotSize)
	mean := min(max(snapshotSize/2, t.minBytes), maxThresholdFactor*t.minBytes)
	t.threshold.Store(int64(float64(mean) * (0.75 + rand.Float64()/2))) //nolint:gosec // jitter
}

func (t *snapshotTrigger) addEntry(bytes int) {
	if t.bytes.Add(int64(bytes)+entryCost) < t.threshold.Load() {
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
		case <-n.trigger.due:
		case <-n.stopped:
			return
		}
		if n.trigger.bytes.Load() < n.trigger.threshold.Load() {
			continue // a snapshot was taken since the signal
		}
		if err := n.Snapshot(context.Background()); err != nil && !errors.Is(err, ErrStopped) {
			n.log.Warn("failed to take a snapshot", "error", err)
			n.sleep(snapshotRetryInterval)
		}
	}
}

// Snapshot writes a snapshot and compacts the log. It keeps the entries since the previous
// snapshot, so that a slightly lagging follower can catch up from the log.
func (n *Node) Snapshot(ctx context.Context) error {
	return n.runWithSnapshotLock(ctx, func() error { return n.takeSnapshot(0) })
}

// CheckSnapshot returns an error if the snapshot that a restart would load has been deleted or truncated.
func (n *Node) CheckSnapshot() error { return n.snapshots.CheckFiles() }

// runWithSnapshotLock returns the result of do. It stops waiting if ctx is done or the node stops.
func (n *Node) runWithSnapshotLock(ctx context.Context, do func() error) error {
	done := make(chan error, 1)
	go n.withSnapshotLock(func() { done <- do() })
	select {
	case err := <-done:
		return err
	case <-n.stopped:
		return ErrStopped
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// withSnapshotLock serializes taking and installing snapshots, because Raft treats the one that
// finishes last as the newest even if it is older. It may skip do if the node stops.
func (n *Node) withSnapshotLock(do func()) {
	select {
	case n.trigger.lock <- struct{}{}:
		defer func() { <-n.trigger.lock }()
		do()
	case <-n.stopped:
	}
}

// takeSnapshot compacts the log up to the previous snapshot or compactTo, whichever is later.
func (n *Node) takeSnapshot(compactTo uint64) error {
	compactTo = max(compactTo, n.trigger.lastIndex)
	logBytes := n.trigger.bytes.Load()
	index := n.AppliedIndex()
	trailing := n.trigger.trailing
	if last := n.raft.LastIndex(); last > compactTo {
		trailing = max(trailing, last-compactTo)
	}
	if err := n.reload(func(c *raft.ReloadableConfig) { c.TrailingLogs = trailing }); err != nil {
		return err
	}
	n.trigger.retention.add(span{n.trigger.lastIndex, logBytes})
	n.trigger.archive.add(span{n.trigger.lastIndex, logBytes})
	start := time.Now()
	err := n.raft.Snapshot().Error()
	if errors.Is(err, raft.ErrRaftShutdown) {
		return ErrStopped
	}
	if err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		n.metrics.snapshotFailures.Inc()
		return err
	}
	if err == nil {
		n.metrics.snapshots.Observe(time.Since(start).Seconds())
	}
	n.trigger.bytes.Add(-logBytes)
	n.trigger.lastIndex = index
	newest, err := n.snapshots.List()
	if len(newest) > 0 {
		n.trigger.setThreshold(newest[0].Size)
	}
	return err
}

// truncateForInstall deletes the entries covered by a snapshot from the leader. It runs while
// Raft's main loop waits for the restore.
//
// Raft would keep them, although they may never have been committed. For example, a follower has
// entries 1 to 20 of term 5, of which 10 are committed, and installs a snapshot at index 30 of term
// 6. No append compares entries 11 to 20 again, so as a later leader this node would replicate them
// as committed.
//
// Entries after the snapshot stay, because Raft caches the last index; the next append replaces
// them. If Config.Trailing covers the whole log, the applied entries stay too.
func (n *Node) truncateForInstall() error {
	metas, err := n.snapshots.List()
	if err != nil || len(metas) == 0 {
		return err
	}
	n.abandonElection()
	end := metas[0].Index
	last, err := n.logs.LastIndex()
	if err != nil {
		return err
	}
	from := uint64(0)
	if last < end && end <= n.trigger.trailing {
		from = n.AppliedIndex() + 1
	}
	return n.logs.DeleteRange(from, end)
}

// reload updates Raft's runtime configuration.
func (n *Node) reload(change func(*raft.ReloadableConfig)) error {
	n.reloadMu.Lock()
	defer n.reloadMu.Unlock()
	c := n.raft.ReloadableConfig()
	change(&c)
	return n.raft.ReloadConfig(c)
}

// SnapshotPause returns the longest time that a snapshot has blocked Apply since startup.
func (n *Node) SnapshotPause() time.Duration { return n.fsm.pause.load() }
