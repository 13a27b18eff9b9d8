package raftnode

import (
	"errors"
	"io"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/snapshot"
)

// HF-24.1, HF-24.5
func TestExportAndHoldSurviveCompaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestNode(t)
		m.mustStart(true)
		m.waitLeading()
		n := m.Node
		n.trigger.trailing = 1
		var proposal uint64
		compact := func() {
			for range snapshot.Retained + 1 {
				proposal++
				if err := errors.Join(m.propose(proposal), n.Snapshot(t.Context())); err != nil {
					t.Fatal(err)
				}
			}
		}
		compact()
		want := n.StateHash()
		n.HoldLog(want.Index + 1)
		err := n.ExportSnapshot(t.Context(), func(index uint64, _ int64, state io.Reader) error {
			compact() // prunes the snapshot that is being read
			header, _, err := snapshot.ReadTable(state)
			if got := (Checkpoint{index, header.Hash}); got != want {
				t.Errorf("exported %v, want %v", got, want)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		if entries, err := n.ReadCommitted(want.Index+1, 1<<20); err != nil || len(entries) != snapshot.Retained+1 {
			t.Fatalf("got %d entries and %v, want all held entries", len(entries), err)
		}

		n.trigger.archive.add(span{n.AppliedIndex(), maxArchiveHoldBytes})
		compact()
		if _, err := n.ReadCommitted(want.Index+1, 1); !errors.Is(err, ErrCompacted) {
			t.Errorf("beyond the limit of the hold: got %v, want %v", err, ErrCompacted)
		}
		m.mustClose()
		if _, err := n.ReadCommitted(1, 1); !errors.Is(err, ErrStopped) {
			t.Errorf("after Close: got %v, want %v", err, ErrStopped)
		}
	})
}

// HF-24.5
func TestFollowerHoldsTheLogAcrossARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := startCluster(t, func(c *Config) { c.Trailing = 1 })
		leader, follower := members[0], members[2]
		var proposal uint64
		compact := func() {
			for range 3 {
				proposal++
				if err := leader.propose(proposal); err != nil {
					t.Fatal(err)
				}
				waitForConvergence(t, members)
				if err := follower.Snapshot(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
		}
		from := leader.AppliedIndex()
		follower.HoldLog(from)
		compact()
		follower.mustClose()
		follower.mustStart(false)
		follower.HoldLog(from)
		compact()
		own, err := follower.ReadCommitted(from, 1<<20)
		want, leaderErr := leader.ReadCommitted(from, 1<<20)
		if err := errors.Join(err, leaderErr); err != nil || !slices.EqualFunc(own, want, func(a, b CommittedEntry) bool { return a.Appended.Equal(b.Appended) }) {
			t.Fatalf("got %v and %v, want the leader's entries %v", own, err, want)
		}
	})
}
