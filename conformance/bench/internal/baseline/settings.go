package baseline

import (
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
)

// These are the settings of server/internal/raftnode, which cannot be imported from here. A test
// compares them with its source. The log cache, the map freelist and the initial mmap size are
// exceptions: the server's WAL makes them unnecessary, but the baseline can run without a WAL.
const (
	heartbeatTimeout   = 600 * time.Millisecond
	electionTimeout    = 600 * time.Millisecond
	leaderLeaseTimeout = 600 * time.Millisecond
	commitTimeout      = 15 * time.Millisecond
	maxAppendEntries   = 64
	logCacheEntries    = 128
	transportTimeout   = 2 * time.Second
	transportPool      = 3
	maxRPCsInFlight    = 1
	boltLockTimeout    = time.Second
	boltInitialMmap    = 256 << 20
)

func boltOptions() *bbolt.Options {
	return &bbolt.Options{
		Timeout:         boltLockTimeout,
		NoFreelistSync:  true,
		FreelistType:    bbolt.FreelistMapType,
		InitialMmapSize: boltInitialMmap,
	}
}

func raftConfig(id string) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(id)
	c.HeartbeatTimeout = heartbeatTimeout
	c.ElectionTimeout = electionTimeout
	c.LeaderLeaseTimeout = leaderLeaseTimeout
	c.CommitTimeout = commitTimeout
	c.MaxAppendEntries = maxAppendEntries
	c.BatchApplyCh = false
	c.SnapshotInterval = 24 * time.Hour
	c.SnapshotThreshold = 1 << 40
	c.Logger = hclog.NewNullLogger()
	c.NoLegacyTelemetry = true
	return c
}
