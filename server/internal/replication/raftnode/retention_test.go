package raftnode

import (
	"testing"
	"testing/synctest"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/transport"
)

// If the log after a snapshot were compacted during its transfer, a follower on a slow link would
// never catch up.
func TestCompactionRetainsLogForSnapshotInTransit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := startCluster(t, func(c *Config) { c.Trailing = 1 })
		leader, lagging := members[0], members[2]
		next := uint64(0)
		write := func(entries, sessions int) {
			t.Helper()
			for range entries {
				e := logcodec.Entry{Proposal: next + 1, Version: lockcmd.MaxSemanticsVersion, Stamp: 1}
				for range sessions {
					next++
					e.Commands = append(e.Commands, openSessionCommands(next)...)
				}
				if err := leader.Propose(e).Err(); err != nil {
					t.Fatal(err)
				}
			}
		}
		compact := func() (first uint64) {
			t.Helper()
			if err := leader.Snapshot(t.Context()); err != nil {
				t.Fatal(err)
			}
			first, err := leader.store.FirstIndex()
			if err != nil {
				t.Fatal(err)
			}
			return first
		}
		write(1, 500) // makes the snapshot as large as a few dozen entries
		compact()
		end := transport.Position{Index: leader.AppliedIndex(), Term: leader.raft.CurrentTerm()}
		f := leader.transport.Progress(lagging.members.self)
		lagging.kill()
		rounds := 0
		for first := uint64(0); first <= end.Index; rounds++ {
			if rounds == 100 {
				t.Fatal("log retention is unbounded")
			}
			write(10, 1)
			f.SetSnapshot(end)
			first = compact()
		}
		if rounds < 5 {
			t.Errorf("log was compacted after %d snapshots, want at least 5", rounds)
		}
	})
}
