package raftnode

import (
	"time"

	"github.com/hashicorp/raft"
)

// Timing holds a node's timeouts. All nodes of a cluster should use the same values.
type Timing struct {
	// Heartbeat is how long a leader may be silent. Followers start an election after about 1 to
	// 1.5 times this, or immediately if the leader's process exits.
	Heartbeat time.Duration
	// Election is how long a candidate waits for votes. It must be at least Heartbeat.
	Election time.Duration
	// Lease is how long a leader may lack contact with a quorum before it steps down. It must be at
	// most Heartbeat.
	Lease time.Duration
	// Commit is how long an idle leader waits before sending followers the commit index.
	Commit time.Duration
	// Propose is how long a proposal may take before its outcome is reported as unknown.
	Propose time.Duration
	// Stall is how long a partly received peer request may make no progress before it is dropped.
	Stall time.Duration
	// DiskSlow is how long a write may take before the node gives up leadership.
	DiskSlow time.Duration
	// DiskStuck is how long a write may take before the node stops.
	DiskStuck time.Duration
}

// LAN is the timing for nodes within a few milliseconds of each other.
var LAN = Timing{
	Heartbeat: 600 * time.Millisecond,
	Election:  600 * time.Millisecond,
	Lease:     600 * time.Millisecond,
	Commit:    15 * time.Millisecond,
	Propose:   2 * time.Second,
	Stall:     5 * time.Second,
	DiskSlow:  2 * time.Second,
	DiskStuck: 5 * time.Second,
}

// WAN is the timing for nodes in different regions.
var WAN = Timing{
	Heartbeat: 1500 * time.Millisecond,
	Election:  1500 * time.Millisecond,
	Lease:     time.Second,
	Commit:    50 * time.Millisecond,
	Propose:   5 * time.Second,
	Stall:     5 * time.Second,
	DiskSlow:  3 * time.Second,
	DiskStuck: 8 * time.Second,
}

// orDefault replaces zero fields with the values in LAN.
func (t Timing) orDefault() Timing {
	for _, f := range []struct{ to, from *time.Duration }{
		{&t.Heartbeat, &LAN.Heartbeat}, {&t.Election, &LAN.Election}, {&t.Lease, &LAN.Lease},
		{&t.Commit, &LAN.Commit}, {&t.Propose, &LAN.Propose}, {&t.Stall, &LAN.Stall},
		{&t.DiskSlow, &LAN.DiskSlow}, {&t.DiskStuck, &LAN.DiskStuck},
	} {
		if *f.to == 0 {
			*f.to = *f.from
		}
	}
	return t
}

const (
	// maxAppendEntries limits the entries per append. Entries are already batches, and larger
	// requests would delay the heartbeats queued behind them.
	maxAppendEntries = 64
	// retryInterval is the delay between attempts to commit the Bootstrap command.
	retryInterval = 50 * time.Millisecond
	// leadershipBuffer is the capacity of Node.leadershipCh. Raft blocks when the channel is full.
	leadershipBuffer = 64
	// raftSnapshotInterval disables Raft's own trigger in favor of snapshotTrigger. A high
	// SnapshotThreshold would not, because Raft's entry count underflows when the log is empty.
	raftSnapshotInterval = 100 * 365 * 24 * time.Hour
	defaultSnapshotBytes = 16 << 20
	maxThresholdFactor   = 4 // caps the threshold at this multiple of Config.SnapshotBytes
	// defaultTrailing is small because an entry can be 256 KiB. Lagging followers rely instead on
	// the entries kept since the previous snapshot.
	defaultTrailing = 256
)

func (n *Node) raftConfig() *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(n.dir.NodeID())
	c.HeartbeatTimeout = n.timing.Heartbeat
	c.ElectionTimeout = n.timing.Election
	c.LeaderLeaseTimeout = n.timing.Lease
	c.CommitTimeout = n.timing.Commit
	c.MaxAppendEntries = maxAppendEntries
	// Futures still buffered at shutdown would never resolve, and entries are already batches.
	c.BatchApplyCh = false
	c.ShutdownOnRemove = false        // see Node.Remove
	c.NoSnapshotRestoreOnStart = true // see Node.restore
	c.TrailingLogs = n.trigger.trailing
	c.SnapshotInterval = raftSnapshotInterval
	c.NotifyCh = n.leadershipCh
	c.Logger = newHCLog(n.log)
	c.NoLegacyTelemetry = true
	return c
}
