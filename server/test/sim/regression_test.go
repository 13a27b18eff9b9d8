package sim

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
)

// These are minimized regression tests for bugs found by random simulation runs.

// The leadership transfer in hashicorp/raft can block forever on an unresponsive target. The leader
// then keeps its followers but rejects every command, even after reelection.
func TestTransferToDeadNodeDoesNotBlockCommands(t *testing.T) {
	withCluster(t, nil, func(t *testing.T, sim *simulation) {
		leader := sim.leader()
		dead := sim.allHosts()[1]
		if dead == leader {
			dead = sim.allHosts()[2]
		}
		dead.kill()
		dead.awaitExit()
		p := leader.process()
		if _, err := p.submit(openSession("before"), time.Second); err != nil { // make the dead node lag
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		if err := p.node.TransferLeadership(ctx, dead.id()); err == nil {
			t.Error("transfer to a dead node succeeded")
		}
		if _, err := p.submit(openSession("after"), time.Second); err != nil {
			t.Errorf("submit after failed transfer: %v", err)
		}
	})
}

// Overlapping network faults can end in any order without leaving the network degraded.
func TestOverlappingNetworkFaultsAreReverted(t *testing.T) {
	n := newNetwork(newRand(1, 1))
	before := n.worst()
	endLatency := n.impair(impairment{latency: time.Second})
	endLoss := n.impair(impairment{lossPercent: 30})
	endLatency()
	if now := n.worst(); now != (impairment{before.latency, 30, 0}) {
		t.Errorf("impairment with only packet loss active = %+v", now)
	}
	endLoss()
	if now := n.worst(); now != before {
		t.Errorf("impairment after all faults = %+v, want %+v", now, before)
	}
}

// A write that stalls on a full disk must succeed if space is freed first. Otherwise the simulation
// would stop a node after the fault had ended.
func TestStalledWriteSucceedsAfterDiskFullEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDisk(newRand(1, 1))
		handle := &diskHandle{d, make(chan struct{})}
		d.owner = handle
		d.setWriteHook(func(string) error { return errDiskFull })
		resume, done := d.stallWrites(), make(chan error, 1)
		go func() { done <- handle.Set([]byte("key"), nil) }()
		synctest.Wait()
		d.setWriteHook(nil)
		resume()
		if err := <-done; err != nil {
			t.Errorf("write after space was freed: %v", err)
		}
	})
}

// HF-10.3: a transfer target that loses the election stays a candidate but records the winner as
// leader. If the winner fails, the candidate must forget it, or it would reject votes forever.
func TestCandidateForgetsLostLeader(t *testing.T) {
	const tries = 20 // another node must win before the candidate times out
	for range tries {
		reproduced := false
		withCluster(t, nil, func(t *testing.T, sim *simulation) {
			sim.waitFor(recoveryTimeout, sim.canCommit)
			target := sim.allHosts()[2]
			sim.net.block(func(from, _ string, message []byte) bool { return from == target.name && isVote(message) })
			sim.background.Go(func() { sim.transfer(target) })
			defer sim.background.Wait()
			node := target.process().node
			reproduced = sim.waitFor(3*time.Second, func() bool {
				id, _ := node.Leader()
				return node.State() == raftnode.Candidate && sim.leader() != nil && sim.leader().id() == id
			})
			if !reproduced {
				return
			}
			winner := sim.leader()
			sim.net.cutLinks([][2]string{{winner.name, target.name}})
			if _, err := winner.process().submit(openSession("the candidate falls behind"), time.Second); err != nil {
				t.Fatal(err)
			}
			sim.powerOff(winner)
			sim.net.block(nil)
			if !sim.waitFor(5*time.Second, sim.canCommit) {
				t.Error("no leader was elected")
			}
		})
		if reproduced {
			return
		}
	}
	t.Errorf("scenario not reproduced in %d tries", tries)
}

// HF-10.3: a learner must not receive entries that no surviving voter has. Otherwise this sequence
// blocks elections:
//
//  1. Leader A starts promoting the learner, but no other node receives the change.
//  2. B is elected, replicates an entry only to the learner, and fails.
//  3. A needs the learner's vote but has an older log. C needs A's vote but has an older log too.
func TestLearnerLogDoesNotBlockElection(t *testing.T) {
	withCluster(t, nil, func(t *testing.T, sim *simulation) {
		learner := membershipChange{adds: true, prepare: addLearner}.setUp(t, sim)
		first := sim.allHosts()[0]
		heal := sim.net.cutLinks(linksBetween(sim.allHosts(), []*host{first}, true))
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if err := promote(ctx, sim, learner); !errors.Is(err, raftnode.ErrUnknown) {
			t.Fatalf("promotion on a partitioned leader returned %v, want ErrUnknown", err)
		}
		sim.net.block(func(_, to string, message []byte) bool { return to != learner.name && isAppend(message) })
		_, term := sim.latestLeader()
		if !sim.waitFor(recoveryTimeout, func() bool { return sim.latestTerm() > term }) {
			t.Fatal("remaining voters did not elect a leader")
		}
		time.Sleep(50 * time.Millisecond)
		second, _ := sim.latestLeader()
		sim.powerOff(second)
		for _, h := range sim.allHosts() {
			sim.net.resetConns(first.name, h.name)
		}
		heal()
		sim.net.block(nil)
		if !sim.waitFor(10*time.Second, sim.canCommit) {
			t.Error("no leader was elected")
		}
	})
}

// A leader with an uncommitted promotion can send TimeoutNow to the learner. The learner must
// reject it, because it could win the election but could not then promote itself.
func TestLearnerRejectsTimeoutNow(t *testing.T) {
	withCluster(t, nil, func(t *testing.T, sim *simulation) {
		learner := membershipChange{adds: true, prepare: addLearner}.setUp(t, sim)
		header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}
		err := newFakeCandidate(t, sim.newHost()).trans.TimeoutNow(raft.ServerID(learner.id()), raft.ServerAddress(learner.id()+"@"+learner.addr),
			&raft.TimeoutNowRequest{RPCHeader: header}, &raft.TimeoutNowResponse{})
		if sim.waitFor(time.Second, learner.isLeader) || err == nil || !strings.Contains(err.Error(), "not a voter") {
			t.Errorf("state = %s, error = %v; want TimeoutNow rejected by a non-voter", learner.process().node.State(), err)
		}
	})
}

// Notifying an unreachable node of its removal must not delay the response to the operator.
func TestUnreachableNodeIsRemovedPromptly(t *testing.T) {
	withCluster(t, nil, func(t *testing.T, sim *simulation) {
		sim.waitFor(recoveryTimeout, sim.canCommit)
		unreachable := sim.allHosts()[2]
		sim.powerOff(unreachable)
		start := time.Now()
		if err := removeMember(t.Context(), sim, unreachable); err != nil || time.Since(start) > 2*time.Second {
			t.Errorf("removal took %v and returned %v, want success within 2s", time.Since(start), err)
		}
	})
}

func TestLeaderRemovalFailsIfTransferFails(t *testing.T) {
	withCluster(t, nil, func(t *testing.T, sim *simulation) {
		sim.waitFor(recoveryTimeout, sim.canCommit)
		sim.net.block(func(_, _ string, message []byte) bool { return isAppend(message) })
		leader := sim.leader()
		_, _ = leader.process().submit(openSession("unreplicated"), 10*time.Millisecond)
		err := removeMember(t.Context(), sim, leader)
		if !errors.Is(err, raftnode.ErrStillLeader) || !strings.Contains(err.Error(), "has not caught up") {
			t.Errorf("got %v, want ErrStillLeader caused by a lagging follower", err)
		}
		if members := leader.process().node.Members(); len(members) != 3 {
			t.Errorf("members = %v, want 3", members)
		}
	})
}

// Promotion requires recent contact. Promoting a dead learner would permanently cost a single-voter
// cluster its quorum.
func TestDeadLearnerIsNotPromoted(t *testing.T) {
	withClusterOfSize(t, 1, nil, func(t *testing.T, sim *simulation) {
		learner := membershipChange{adds: true, prepare: addLearner}.setUp(t, sim)
		learner.kill()
		time.Sleep(time.Second)
		if err := promote(t.Context(), sim, learner); !errors.Is(err, raftnode.ErrUnresponsive) || !sim.canCommit() {
			t.Errorf("got %v, want ErrUnresponsive and an available cluster; %s", err, sim.describeHosts())
		}
	})
}
