package raftnode

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

func TestSingleNodeKeepsAcknowledgedEntriesAcrossRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestNode(t)
		m.mustStart(true)
		m.waitLeading()
		const entries = 200
		for i := uint64(1); i <= entries; i++ {
			if err := m.propose(i); err != nil {
				t.Fatal(err)
			}
			if _, ok := m.recorder.find(i); !ok {
				t.Fatalf("proposal %d resolved before the observer saw it", i)
			}
		}
		before := m.StateHash()
		m.kill()
		m.mustStart(true)
		m.waitLeading()
		if after := m.StateHash(); after != before {
			t.Fatalf("state %+v after the restart, %+v before", after, before)
		}
		m.View(func(table locktable.Table) {
			if table.ClusterID() != m.ClusterID() {
				t.Errorf("table has cluster ID %q, want %q", table.ClusterID(), m.ClusterID())
			}
		})
	})
}

func TestFollowerRejectsProposals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := startCluster(t, nil)
		err := members[1].propose(7)
		if !errors.Is(err, ErrNotLeader) || !errors.Is(err, ErrNotDone) {
			t.Fatalf("unexpected error value: %v", err)
		}
	})
}

func TestFailoverAndRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := startCluster(t, nil)
		next := uint64(1)
		write := func(n int) {
			t.Helper()
			for range n {
				next++
				eventually(t, "proposal", func() bool { return waitForLeader(t, members).propose(next) == nil })
			}
		}
		write(50)
		waitForConvergence(t, members)
		for range 3 {
			old := waitForLeader(t, members)
			old.kill()
			write(20)
			old.mustStart(false)
			write(20)
			waitForConvergence(t, members)
		}
	})
}

// Raft reports the same shutdown for a closed leader and a removed one.
func TestCloseDoesNotMarkNodeRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestNode(t)
		m.mustStart(true)
		for range 5 {
			m.waitLeading()
			m.mustClose()
			m.mustStart(false)
		}
	})
}

func TestRemovalAfterStopIsIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestNode(t)
		m.mustStart(true)
		m.waitLeading()
		m.stop(nil)
		m.Removed()
		m.mustClose()
		m.mustStart(false)
	})
}
