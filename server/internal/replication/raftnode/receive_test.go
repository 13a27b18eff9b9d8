package raftnode

import (
	"sync"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logstore/wal"
)

// These tests deliver delayed and reordered requests to a real node. Reverting to an older
// configuration is unsafe: a node that believes in three voters can win with two votes of five
// while the other three have a leader.

// HF-10.1: the snapshot is followed only by configuration entries, so the FSM cannot tell that it
// is stale.
func TestDelayedSnapshotDoesNotRevertMembership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newScriptedNode(t, noElection)
		h.mustAppend(h.appendRequest(5, 0, 20, map[uint64]int{1: 3, 15: 4, 16: 5}))
		h.mustInstall(5, 10, h.configWithVoters(3))
		h.expectMembers(5)

		// Repeat with a request that is already waiting while the node starts.
		three := h.configWithVoters(3)
		h.kill()
		var sending sync.WaitGroup
		h.configure = func(c *Config) {
			c.OpenStore = func(dir string) (wal.Store, error) {
				sending.Go(func() { h.mustInstall(5, 10, three) })
				synctest.Wait() // until the request has arrived
				return openStore(dir)
			}
		}
		h.mustStart(false)
		sending.Wait()
		h.expectMembers(5)
	})
}

// HF-10.1: Raft treats entries beyond its log as new, even if a snapshot covers them.
func TestDelayedAppendDoesNotRevertMembership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newScriptedNode(t, noElection)
		h.mustInstall(5, 100, h.configWithVoters(4))
		h.mustAppend(h.appendRequest(5, 0, 10, map[uint64]int{1: 3}))
		h.expectMembers(4)

		// Repeat with an append that arrives during the install.
		late, five := h.appendRequest(5, 100, 110, map[uint64]int{105: 3}), h.configWithVoters(5)
		var sending sync.WaitGroup
		h.snapshots.OnCreate = func(uint64, raft.Configuration) {
			sending.Go(func() { h.mustAppend(late) })
			synctest.Wait() // until the request has arrived
		}
		h.mustInstall(5, 200, five)
		sending.Wait()
		h.expectMembers(5)

		// Entries beyond the snapshot are still accepted.
		h.mustAppend(h.appendRequest(5, 190, 210, map[uint64]int{195: 3, 205: 6}))
		h.expectMembers(6)
	})
}

// HF-10.1: uncommitted entries on both sides of the snapshot's index must be deleted. Those below
// it would otherwise pass for committed.
func TestInstallDropsConflictingLogThatExtendsPastSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const oldTerm, newTerm, end = 5, 6, 10
		h := newScriptedNode(t, noElection)
		h.mustAppend(h.appendRequest(oldTerm, 0, 2*end, nil))
		h.mustInstall(newTerm, end, h.configWithVoters(3))
		h.mustInstall(newTerm, end, h.configWithVoters(3)) // retry after a lost response
		for _, restarted := range []bool{false, true} {
			if restarted {
				h.kill()
				h.mustStart(false)
			}
			h.mustAppend(h.appendRequest(newTerm, end, end+1, nil))
			for i := range uint64(2*end + 1) {
				var l raft.Log
				if has := h.logs.GetLog(i, &l) == nil; has != (i == end+1) || has && l.Term != newTerm {
					t.Errorf("restarted %v: entry %d: present %v, term %d", restarted, i, has, l.Term)
				}
			}
		}
	})
}

// The chaos tests read the committed history from nodes configured to keep their whole log.
func TestInstallKeepsAppliedEntriesWithinTrailing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const applied, last, end = 10, 20, defaultTrailing
		h := newScriptedNode(t, noElection)
		request := h.appendRequest(5, 0, last, map[uint64]int{applied: 3})
		request.LeaderCommitIndex = applied
		h.mustAppend(request)
		h.mustInstall(6, end, h.configWithVoters(3))
		h.mustAppend(h.appendRequest(6, end, end+1, nil))
		h.kill()
		h.mustStart(false)
		for i := uint64(1); i <= end+1; i++ {
			if has := h.logs.GetLog(i, &raft.Log{}) == nil; has != (i <= applied || i > end) {
				t.Errorf("entry %d: present = %v", i, has)
			}
		}
	})
}

// Raft uses the snapshot that finishes last. If that is an older local one, the node as leader
// resends it forever and commits nothing.
func TestInstallWaitsForLocalSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newScriptedNode(t, noElection)
		h.mustInstall(5, 50, h.configWithVoters(3))
		var sending sync.WaitGroup
		h.snapshots.OnCreate = func(index uint64, _ raft.Configuration) {
			if index == 50 {
				sending.Go(func() { h.mustInstall(5, 100, h.configWithVoters(3)) })
				synctest.Wait() // until the request has arrived
			}
		}
		if err := h.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		sending.Wait()
		if got := h.raft.Stats()["last_snapshot_index"]; got != "100" {
			t.Errorf("last snapshot index = %s, want 100", got)
		}
	})
}

// After compaction the log holds only conflicting entries, so Raft cannot look up the append's
// previous entry.
func TestAppendContinuesFromLocalSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const oldTerm, newTerm, end = 5, 6, 100
		h := newScriptedNode(t, noElection)
		request := h.appendRequest(oldTerm, 0, end+defaultTrailing, map[uint64]int{end: 3})
		request.LeaderCommitIndex = end
		h.mustAppend(request)
		immediately(t, "applied", func() bool { return h.AppliedIndex() == end })
		for range 2 { // only the second snapshot compacts the log
			if err := h.Snapshot(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		if first, err := h.logs.FirstIndex(); first != end+1 {
			t.Fatalf("the log begins at %d: %v", first, err)
		}
		request = h.appendRequest(newTerm, end, end+1, nil)
		request.PrevLogTerm = oldTerm
		h.mustAppend(request)
	})
}
