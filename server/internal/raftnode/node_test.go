package raftnode

import (
	"bytes"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

func TestOneNodeKeepsWhatItAcknowledged(t *testing.T) {
	m := newMember(t)
	m.mustStart(true)
	m.waitLeading()
	const entries = 200
	for i := uint64(1); i <= entries; i++ {
		if err := m.propose(i); err != nil {
			t.Fatal(err)
		}
		if _, ok := m.seen.find(i); !ok {
			t.Fatalf("proposal %d is answered before its results", i)
		}
	}
	before := m.StateHash()
	m.kill()
	m.mustStart(true)
	m.waitLeading()
	if after := m.StateHash(); after != before {
		t.Fatalf("state %+v after the restart, %+v before", after, before)
	}
	m.View(func(table *locktable.Table) {
		if table.ClusterID() != m.ClusterID() {
			t.Errorf("table is of cluster %q, node of %q", table.ClusterID(), m.ClusterID())
		}
	})
}

// A node that is alone never steps down, so nobody but itself could try again.
func TestNewClusterServesHoweverSlowItsFirstCommandWas(t *testing.T) {
	m := newMember(t)
	m.time.Propose = 100 * time.Millisecond
	faults := faulty(m)
	inner, failed := m.cfg, make(chan struct{})
	warned := sync.OnceFunc(func() { close(failed) })
	m.cfg = func(c *Config) {
		inner(c)
		c.Logger = slog.New(slog.NewTextHandler(writerFunc(func(line []byte) (int, error) {
			if bytes.Contains(line, []byte("cannot begin the history")) {
				warned()
			}
			return len(line), nil
		}), nil))
	}
	faults.on(func(f *faultStore) {
		f.store = func(logs []*raft.Log) error {
			if logs[0].Type == raft.LogCommand {
				<-failed
			}
			return nil
		}
	})
	m.mustStart(true)
	m.waitLeading()
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }

func TestFollowerRefusesProposals(t *testing.T) {
	members := threeNodes(t, nil)
	err := members[1].propose(7)
	if !errors.Is(err, ErrNotLeader) || !errors.Is(err, ErrNotDone) {
		t.Fatalf("got %v", err)
	}
}

func TestFailOverAndRestart(t *testing.T) {
	members := threeNodes(t, nil)
	next := uint64(1)
	write := func(n int) {
		t.Helper()
		for range n {
			next++
			eventually(t, "proposal", func() bool { return leaderOf(t, members).propose(next) == nil })
		}
	}
	write(50)
	agree(t, members)
	for range 3 {
		old := leaderOf(t, members)
		old.kill()
		write(20)
		old.mustStart(false)
		write(20)
		agree(t, members)
	}
}

// Raft reports the same shutdown whether the node was closed or removed as the leader.
func TestClosedNodeWasNotRemoved(t *testing.T) {
	m := newMember(t)
	m.mustStart(true)
	for range 5 {
		m.waitLeading()
		m.halt()
		m.mustStart(false)
	}
}

func TestShutdownAfterCloseIsNoRemoval(t *testing.T) {
	m := newMember(t)
	m.mustStart(true)
	m.waitLeading()
	m.end(nil)
	m.leaveForGood()
	m.halt()
	m.mustStart(false)
}
