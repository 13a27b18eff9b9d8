package raftnode

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

func (m *testNode) timeoutContext(d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(m.t.Context(), d)
}

func TestAllNodesReportMembersAndLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := startCluster(t, nil)
		for _, m := range members {
			eventually(t, "members known", func() bool {
				voters, leaders := 0, 0
				for _, k := range m.Members() {
					if k.Voter && k.Address != "" && k.ID != "" {
						voters++
					}
					if k.Leader && k.ID == members[0].ID() {
						leaders++
					}
				}
				return voters == 3 && leaders == 1
			})
			id, addr := m.Leader()
			if id != members[0].ID() || addr != members[0].addr {
				t.Errorf("leader is %s at %s", id, addr)
			}
		}
	})
}

func TestLearnerIsNotPromotedBeforeItHasCaughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := newTestNode(t)
		leader.mustStart(true)
		leader.waitLeading()
		ctx, cancel := leader.timeoutContext(testTimeout)
		defer cancel()
		if err := leader.AddLearner(ctx, "n-offline", "127.0.0.1:1"); err != nil {
			t.Fatal(err)
		}
		for i := range uint64(maxPromotionLag) {
			if err := leader.propose(i + 1); err != nil {
				t.Fatal(err)
			}
		}
		var behind *NotCaughtUpError
		if err := leader.Promote(ctx, "n-offline"); !errors.As(err, &behind) || behind.Behind < maxPromotionLag {
			t.Errorf("unexpected error value: %v", err)
		}
		if err := leader.Promote(ctx, "n-unknown"); !errors.Is(err, ErrNotMember) {
			t.Errorf("unexpected error value: %v", err)
		}
		if err := leader.Promote(ctx, leader.ID()); err != nil {
			t.Errorf("promoting a voter: %v", err)
		}
		if err := leader.Remove(ctx, "n-offline"); err != nil {
			t.Error(err)
		}
		if err := leader.TransferLeadership(ctx, ""); !errors.Is(err, ErrNotDone) {
			t.Errorf("transfer without another voter: got %v, want ErrNotDone", err)
		}
		if err := leader.Remove(ctx, leader.ID()); !errors.Is(err, ErrLastVoter) {
			t.Errorf("unexpected error value: %v", err)
		}
	})
}

// expectRemoved checks that the node stops with ErrRemoved and cannot restart.
func (m *testNode) expectRemoved() {
	m.t.Helper()
	select {
	case <-m.Done():
	case <-time.After(testTimeout):
		m.t.Fatal("removed node is still running")
	}
	if !errors.Is(m.Err(), ErrRemoved) {
		m.t.Errorf("unexpected Node.Err: %v", m.Err())
	}
	m.kill()
	var start *datadir.StartError
	if err := m.start(false); !errors.As(err, &start) || start.Failure != datadir.Removed {
		m.t.Errorf("restart was not rejected as expected: %v", err)
	}
}

func TestLeaderCanBeRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := startCluster(t, nil)
		ctx, cancel := members[0].timeoutContext(testTimeout)
		defer cancel()
		rest := members[1:]
		if err := members[0].Remove(ctx, members[0].ID()); !errors.Is(err, ErrNotLeader) {
			t.Fatalf("got %v, want ErrNotLeader after a leadership transfer", err)
		}
		if err := waitForLeader(t, rest).Remove(ctx, members[0].ID()); err != nil {
			t.Fatal(err)
		}
		members[0].expectRemoved()
		eventually(t, "the remaining nodes commit an entry", func() bool { return waitForLeader(t, rest).propose(1) == nil })
		waitForConvergence(t, rest)
		if n := len(rest[0].Members()); n != 2 {
			t.Errorf("%d members are left", n)
		}
	})
}

func TestRemoveFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := startCluster(t, nil)
		ctx, cancel := members[0].timeoutContext(testTimeout)
		defer cancel()
		if err := members[0].Remove(ctx, members[1].ID()); err != nil {
			t.Fatal(err)
		}
		members[1].expectRemoved()
		if err := members[0].propose(1); err != nil {
			t.Error(err)
		}
	})
}

func TestOnlyTheLeaderChangesMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := startCluster(t, nil)
		ctx, cancel := members[1].timeoutContext(testTimeout)
		defer cancel()
		for name, err := range map[string]error{
			"add":      members[1].AddLearner(ctx, "n-x", "127.0.0.1:1"),
			"remove":   members[1].Remove(ctx, members[2].ID()),
			"transfer": members[1].TransferLeadership(ctx, ""),
		} {
			if !errors.Is(err, ErrNotLeader) {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

func TestMemberRestartsAtNewAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := startCluster(t, nil)
		moved := members[2]
		moved.kill()
		moved.addr = network.FreeAddr()
		moved.mustStart(false)
		ctx, cancel := members[0].timeoutContext(testTimeout)
		defer cancel()
		if err := waitForLeader(t, members).AddLearner(ctx, moved.ID(), moved.addr); err != nil {
			t.Fatal(err)
		}
		if err := waitForLeader(t, members).propose(1); err != nil {
			t.Fatal(err)
		}
		waitForConvergence(t, members)
		for _, k := range members[0].Members() {
			if k.ID == moved.ID() && (!k.Voter || k.Address != moved.addr) {
				t.Errorf("the moved node is %+v", k)
			}
		}
	})
}

func TestConcurrentMoveDoesNotUndoRemove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := waitForLeader(t, startCluster(t, nil))
		for range 20 {
			if err := leader.AddLearner(t.Context(), "n-offline", "127.0.0.1:1"); err != nil {
				t.Fatal(err)
			}
			var moving sync.WaitGroup
			for range 4 {
				moving.Go(func() {
					for range 3 {
						_ = leader.Move(t.Context(), "n-offline", "127.0.0.1:2") // fails once the member is removed
					}
				})
			}
			ctx, stop := context.WithCancel(t.Context())
			var removing sync.WaitGroup
			removing.Go(func() { _ = leader.Remove(ctx, "n-offline") }) // blocks in notifyRemoved until canceled
			moving.Wait()
			eventually(t, "the member is removed", func() bool { _, is := leader.member("n-offline"); return !is })
			stop()
			removing.Wait()
		}
	})
}

func TestSingleNodeRestartsAtNewAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestNode(t)
		m.mustStart(true)
		m.waitLeading()
		m.kill()
		m.addr = network.FreeAddr()
		m.mustStart(false)
		m.waitLeading()
		eventually(t, "the new address is known", func() bool { return m.Members()[0].Address == m.addr })
	})
}

// A node that forgot its membership would ask to be added again after being removed.
func TestAddedSurvivesRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader, m := newTestNode(t), newTestNode(t)
		leader.mustStart(true)
		leader.waitLeading()
		dir, err := datadir.Open(m.path)
		if err == nil {
			err = errors.Join(dir.Join(leader.ClusterID()), dir.Close())
		}
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			m.mustStart(false)
			if m.Added() {
				t.Error("Added = true before AddLearner")
			}
			m.kill()
		}
		m.mustStart(false)
		ctx, cancel := m.timeoutContext(testTimeout)
		defer cancel()
		if err := leader.AddLearner(ctx, m.ID(), m.addr); err != nil {
			t.Fatal(err)
		}
		eventually(t, "Added returns true", func() bool { return m.Added() })
		leader.kill()
		m.kill()
		m.mustStart(false)
		if !m.Added() {
			t.Error("Added = false after a restart")
		}
	})
}

// A new node can see a snapshot that includes it before it applies older configurations that do
// not.
func TestOlderConfigurationIsNotRemoval(t *testing.T) {
	with := raft.Configuration{Servers: []raft.Server{{ID: "n-1"}, {ID: "n-2"}}}
	without := raft.Configuration{Servers: with.Servers[:1]}
	m := membership{self: "n-2"}
	if m.detectRemoval(5, without) {
		t.Error("removed before it has joined")
	}
	m.observe(10, with)
	if m.detectRemoval(7, without) {
		t.Error("removed by a configuration from before it joined")
	}
	if !m.detectRemoval(12, without) {
		t.Error("not removed")
	}
}
