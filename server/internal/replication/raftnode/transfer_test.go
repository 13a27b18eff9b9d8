package raftnode

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func TestTransferLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := startCluster(t, nil)
		ctx, cancel := members[0].timeoutContext(testTimeout)
		defer cancel()
		if err := members[0].TransferLeadership(ctx, members[2].ID()); err != nil {
			t.Fatal(err)
		}
		members[2].waitLeading()
		eventually(t, "the old leader follows", func() bool { return !members[0].recorder.isLeading() })
		if err := members[2].TransferLeadership(ctx, "n-unknown"); !errors.Is(err, ErrNotMember) {
			t.Errorf("unexpected error value: %v", err)
		}
		if err := members[2].TransferLeadership(ctx, ""); err != nil {
			t.Fatal(err)
		}
		if waitForLeader(t, members) == members[2] {
			t.Error("leader did not change")
		}
	})
}

func TestSendCommitIndexLetsTargetApply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := newTestNodes(t)
		for i, m := range members {
			m.startTiming.Commit = time.Hour // Raft then sends the commit index only with the next entry
			if i == 0 {
				m.mustStart(true)
				m.waitLeading()
				continue
			}
			m.join(members[0])
		}
		leader, to := members[0], members[1]
		for i := range uint64(3) {
			if err := leader.propose(i); err != nil {
				t.Fatal(err)
			}
		}
		server, _ := leader.member(to.ID())
		term := leader.Term()
		immediately(t, "the target catches up", func() bool {
			return leader.transport.Progress(server.ID).Match(term) == leader.raft.LastIndex()
		})
		if err := leader.sendCommitIndex(server, term, testTimeout); err != nil {
			t.Fatal(err)
		}
		immediately(t, "the target applies all entries", func() bool { return to.AppliedIndex() == leader.AppliedIndex() })
		if to.raft.State() != raft.Follower || to.Term() != term {
			t.Error("there was an election")
		}
	})
}

func TestWaitForNewLeaderFailsIfStillLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := startCluster(t, nil)
		if err := members[0].waitForNewLeader(); !errors.Is(err, ErrUnknown) {
			t.Errorf("on the leader: got %v, want ErrUnknown", err)
		}
		eventually(t, "a follower knows the leader", func() bool { return members[1].waitForNewLeader() == nil })
	})
}

func TestLeaderChangedFiresOnNewLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := startCluster(t, nil)
		watched := members[1]
		changed := watched.LeaderChanged()
		ctx, cancel := members[0].timeoutContext(testTimeout)
		defer cancel()
		if err := members[0].TransferLeadership(ctx, watched.ID()); err != nil {
			t.Fatal(err)
		}
		for !watched.recorder.isLeading() {
			select {
			case <-changed:
				changed = watched.LeaderChanged()
			case <-ctx.Done():
				t.Fatal("LeaderChanged did not fire")
			}
		}
	})
}
