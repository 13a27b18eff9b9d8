package raftnode

import (
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/transport"
)

// slowTiming delays Raft's own election enough to tell it apart from a fast failover.
var slowTiming = Timing{Heartbeat: 6 * time.Second, Election: 6 * time.Second, Lease: 6 * time.Second}

// leaderTiming is used by the initial leader.
var leaderTiming = Timing{Heartbeat: time.Second, Election: time.Second, Lease: time.Second}

// startSlowCluster starts a leader and two followers with slowTiming.
func startSlowCluster(t *testing.T) ([]*testNode, map[*testNode]*faultyStreams) {
	t.Helper()
	return startFaultyCluster(t, slowTiming, slowTiming)
}

// startFaultyCluster starts a leader and one follower per timing. It returns the nodes, leader
// first, and each node's network.
func startFaultyCluster(t *testing.T, followers ...Timing) ([]*testNode, map[*testNode]*faultyStreams) {
	t.Helper()
	members, filters := []*testNode{}, map[*testNode]*faultyStreams{}
	for i, timing := range append([]Timing{leaderTiming}, followers...) {
		m, f := newTestNode(t), &faultyStreams{}
		members, filters[m] = append(members, m), f
		m.startTiming, m.configure = timing, func(c *Config) { f.Streams, c.Streams = c.Streams, f }
		if i == 0 {
			m.mustStart(true)
			m.waitLeading()
			continue
		}
		m.join(members[0])
	}
	if err := members[0].propose(1); err != nil {
		t.Fatal(err)
	}
	waitForConvergence(t, members)
	return members, filters
}

// faultyStreams injects faults into a node's outbound traffic.
type faultyStreams struct {
	transport.Streams
	failAsk     atomic.Bool            // disables fast failover on this node
	refuseDial  atomic.Pointer[string] // ID of a node whose port appears closed
	blockWrites sync.Map               // set of node IDs to which writes fail
}

func (f *faultyStreams) Ask(node, address, about string, timeout time.Duration) (bool, error) {
	if f.failAsk.Load() {
		return false, net.ErrClosed
	}
	return f.Streams.Ask(node, address, about, timeout)
}

func (f *faultyStreams) Dial(node, address string, timeout time.Duration) (net.Conn, error) {
	if to := f.refuseDial.Load(); to != nil && *to == node {
		return nil, &net.OpError{Op: "dial", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	}
	conn, err := f.Streams.Dial(node, address, timeout)
	if err != nil {
		return nil, err
	}
	return faultyConn{conn, f, node}, nil
}

// faultyConn enforces faultyStreams.blockWrites.
type faultyConn struct {
	net.Conn
	streams *faultyStreams
	to      string
}

func (c faultyConn) Write(b []byte) (int, error) {
	if _, isolated := c.streams.blockWrites.Load(c.to); isolated {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(b)
}

// exitProcess simulates a process exit by closing the port and all connections first.
func (m *testNode) exitProcess() {
	_ = m.port.Close()
	m.kill()
}

// HF-10.3: when the leader's process exits, followers do not wait for the heartbeat timeout.
func TestFastFailoverAfterLeaderExits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members, _ := startSlowCluster(t)
		start := time.Now()
		members[0].exitProcess()
		leader := waitForLeader(t, members[1:])
		if took := time.Since(start); took >= slowTiming.Heartbeat {
			t.Errorf("elected after %v", took)
		}
		if err := leader.propose(2); err != nil {
			t.Error(err)
		}
	})
}

// loseLeaderWithOneBehind kills the leader while the first-ranked voter lacks an entry. Fast
// failover is disabled on the other voters.
func loseLeaderWithOneBehind(t *testing.T, size int) (behind *testNode, others []*testNode) {
	t.Helper()
	members, filters := startFaultyCluster(t, slices.Repeat([]Timing{slowTiming}, size-1)...)
	leader, left := members[0], members[1:]
	slices.SortFunc(left, func(a, b *testNode) int { return strings.Compare(a.ID(), b.ID()) })
	behind, others = left[0], left[1:]
	filters[leader].blockWrites.Store(behind.ID(), true)
	if err := leader.propose(2); err != nil {
		t.Fatal(err)
	}
	waitForConvergence(t, append([]*testNode{leader}, others...))
	for _, m := range others {
		filters[m].failAsk.Store(true)
	}
	id := leader.ID()
	leader.exitProcess()
	behind.onStreamClosed(id)
	return behind, others
}

// HF-10.3: a candidate that cannot win asks a voter that rejected it to campaign.
func TestLaggingCandidateYields(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, size := range []int{3, 5} {
			behind, others := loseLeaderWithOneBehind(t, size)
			start, term := time.Now(), others[0].Term()
			leader := waitForLeader(t, others)
			if took := time.Since(start); took >= slowTiming.Heartbeat-time.Second {
				t.Errorf("%d voters: elected after %v", size, took)
			}
			if err := leader.propose(3); err != nil || leader.Term() > term+2 {
				t.Errorf("%d voters: term %d after %d: %v", size, leader.Term(), term, err)
			}
			waitForConvergence(t, append(others, behind))
		}
	})
}

// HF-10.3: the first follower to time out is rejected by the second, which still knows the leader
// and is too far behind to win later. The first must retry within the same election.
func TestCandidateRetriesPreVoteUntilPeerTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members, filters := startFaultyCluster(t,
			Timing{Heartbeat: time.Second, Election: time.Hour, Lease: time.Second},
			Timing{Heartbeat: 2 * time.Second, Election: time.Hour, Lease: time.Second})
		leader, first, behind := members[0], members[1], members[2]
		filters[leader].blockWrites.Store(behind.ID(), true)
		if err := leader.propose(2); err != nil {
			t.Fatal(err)
		}
		filters[first].failAsk.Store(true) // leave only the heartbeat timeout
		filters[behind].failAsk.Store(true)
		leader.exitProcess()
		first.waitLeading()
		if err := first.propose(3); err != nil {
			t.Error(err)
		}
	})
}

func TestSecondVoterCampaignsIfFirstDoesNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members, filters := startSlowCluster(t)
		first, second := members[1], members[2]
		if first.ID() > second.ID() {
			first, second = second, first
		}
		filters[first].failAsk.Store(true)
		members[0].exitProcess()
		eventually(t, "the second voter becomes leader", func() bool { return second.recorder.isLeading() })
	})
}

// To one follower, a rejecting firewall looks like a process exit. The other follower disagrees.
func TestFastFailoverRequiresMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members, filters := startSlowCluster(t)
		term := members[0].Term()
		isolated := members[1]
		leader := members[0].ID()
		filters[isolated].refuseDial.Store(&leader)
		for i := range uint64(3) {
			members[0].transport.CloseStreams()
			isolated.onStreamClosed(leader)
			immediately(t, "the closed stream is handled", func() bool { return len(isolated.closedStreams) == 0 })
			if isolated.majorityLostLeader(leader) {
				t.Error("a majority reported a healthy leader as lost")
			}
			if err := members[0].propose(i + 2); err != nil || members[0].Term() != term {
				t.Errorf("term = %d, want %d: %v", members[0].Term(), term, err)
			}
		}
	})
}

func TestFastFailoverIgnoresLeaderThatStillListens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members, _ := startSlowCluster(t)
		term := members[0].Term()
		for range 3 {
			members[0].transport.CloseStreams()
			eventually(t, "the leader reconnects", func() bool { return members[0].propose(2) == nil })
		}
		for _, m := range members[1:] {
			m.onStreamClosed(members[0].ID())
			m.onStreamClosed(members[2].ID())
			immediately(t, "the closed stream is handled", func() bool { return len(m.closedStreams) == 0 })
		}
		if err := members[0].propose(3); err != nil || members[0].Term() != term {
			t.Errorf("term = %d, want %d: %v", members[0].Term(), term, err)
		}
	})
}

func TestElectionRank(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := startCluster(t, nil)
		ids := []string{members[0].ID(), members[1].ID(), members[2].ID()}
		slices.Sort(ids)
		for _, m := range members {
			eventually(t, "all voters are known", func() bool { return m.voterCount() == len(members) })
			for _, gone := range ids {
				left := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return id == gone })
				rank, voter := m.electionRank(gone)
				if at := slices.Index(left, m.ID()); voter != (at >= 0) || voter && rank != at {
					t.Errorf("node %s: electionRank(%s) = %d, %v", m.ID(), gone, rank, voter)
				}
			}
		}
	})
}
