package raftnode

import (
	"errors"
	"slices"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
)

// Fast failover
//
// Raft detects a dead leader only by a heartbeat timeout. But when a process exits, its connections
// close and its port refuses new ones, which followers notice immediately. For example,
// with voters A, B and C, where the leader A is killed:
//
//  1. B and C see A's connections close, dial A, and get ECONNREFUSED.
//  2. Each asks the other whether it has lost A too. A majority must agree, so that a firewall
//     between A and one follower does not depose a healthy leader.
//  3. B has the lowest ID and sends itself TimeoutNow, as in a leadership transfer. C waits for one
//     election slot, to avoid a split vote.
//  4. If C rejects B because B lacks an entry, B sends TimeoutNow to C.
//
// Only liveness depends on this, since Raft is safe whenever an election starts. A frozen leader, a
// dead machine and a network partition are left to the timeout; see election_timer.go.

const (
	// probeInterval is the delay between dials of a suspected leader. A dying process may close its
	// connections shortly before its listener.
	probeInterval = 5 * time.Millisecond
	// maxClosedStreams bounds the queue of notifications. A leader has only a few connections to
	// each node.
	maxClosedStreams = 16
)

// onStreamClosed is called by the transport when an inbound connection from node closes.
func (n *Node) onStreamClosed(node string) {
	select {
	case n.closedStreams <- node:
	default:
	}
}

func (n *Node) runFastFailover() {
	for {
		select {
		case node := <-n.closedStreams:
			n.tryFastFailover(node)
		case <-n.stopped:
			return
		}
	}
}

// tryFastFailover starts an election if the given node is the leader and its process has exited.
func (n *Node) tryFastFailover(leader string) {
	id, address := n.Leader()
	rank, voter := n.electionRank(leader)
	if id != leader || !voter || n.raft.State() != raft.Follower || !n.refusesConnections(id, address) {
		return
	}
	if !n.majorityLostLeader(leader) || !n.waitForSlot(leader, rank) {
		return
	}
	n.log.Warn("leader process exited; starting an election", "leader", leader)
	term := n.raft.CurrentTerm() + 1
	if err := n.transport.SendTimeoutNow(n.members.self, n.transport.LocalAddr()); err != nil {
		n.log.Warn("failed to start an election", "error", err)
		return
	}
	n.yieldCandidacy(term)
}

// yieldCandidacy asks a voter that rejected this candidate to campaign, once so many have rejected
// it that it cannot win. Doing so earlier could depose this node just as it wins.
func (n *Node) yieldCandidacy(term uint64) {
	voters := n.voterCount()
	spare := max(0, voters-1-(voters/2+1)) // rejections that still leave a majority
	electionOver := func() bool { return n.raft.State() != raft.Candidate || n.raft.CurrentTerm() > term }
	n.waitFor(n.timing.electionSlot(), func() bool { return electionOver() || len(n.voteRejections(term)) > spare })
	rejected := n.voteRejections(term)
	if electionOver() || len(rejected) <= spare {
		return
	}
	n.log.Info("cannot win the election; asking another voter to campaign", "voter", rejected[0].ID)
	if err := n.sendTimeoutNow(rejected[0], n.timing.electionSlot()); err != nil {
		n.log.Warn("failed to ask another voter to campaign", "error", err)
	}
}

// voteRejections returns the members that denied this node their vote in term.
func (n *Node) voteRejections(term uint64) (rejected []raft.Server) {
	for _, s := range n.configuration().Servers {
		if s.ID != n.members.self && n.transport.Progress(s.ID).RejectedVote(term) {
			rejected = append(rejected, s)
		}
	}
	return rejected
}

// majorityLostLeader reports whether a majority of voters, including this one, has lost leader.
func (n *Node) majorityLostLeader(leader string) bool {
	voters, agree := 0, 1
	var peers []raft.Server
	for _, s := range n.configuration().Servers {
		if !isVoter(s) {
			continue
		}
		voters++
		if s.ID != n.members.self && string(s.ID) != leader {
			peers = append(peers, s)
		}
	}
	responses := make(chan bool, len(peers))
	for _, s := range peers {
		go func() {
			gone, err := n.streams.Ask(string(s.ID), string(s.Address), leader, 2*n.timing.electionSlot())
			responses <- gone && err == nil
		}()
	}
	for range peers {
		if <-responses {
			agree++
		}
		if agree > voters/2 {
			return true
		}
	}
	return false
}

// hasLostLeader responds to another voter's majorityLostLeader.
func (n *Node) hasLostLeader(leader string) bool {
	id, address := n.Leader()
	return id == "" || id == leader && id != n.ID() && n.refusesConnections(id, address)
}

// waitForSlot waits for rank election slots and reports whether an election is still needed.
// Granting a vote updates LastContact, which restarts the wait and gives that candidate time to
// win.
func (n *Node) waitForSlot(leader string, rank int) bool {
	start := time.Now()
	for {
		if id, _ := n.Leader(); id != "" && id != leader || n.raft.State() != raft.Follower {
			return false
		}
		wait := time.Duration(rank)*n.timing.electionSlot() - time.Since(later(start, n.raft.LastContact()))
		if wait <= 0 {
			return true
		}
		if !n.sleep(wait) {
			return false
		}
	}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// electionRank returns this node's position, by ID, among the voters other than leader.
func (n *Node) electionRank(leader string) (rank int, voter bool) {
	var voters []string
	for _, s := range n.configuration().Servers {
		if isVoter(s) && string(s.ID) != leader {
			voters = append(voters, string(s.ID))
		}
	}
	slices.Sort(voters)
	return slices.BinarySearch(voters, n.ID())
}

// refusesConnections reports whether dialing the node fails with ECONNREFUSED within one election
// slot. A timeout does not count.
func (n *Node) refusesConnections(id, address string) bool {
	for deadline := time.Now().Add(n.timing.electionSlot()); time.Now().Before(deadline); {
		conn, err := n.streams.Dial(id, address, n.timing.electionSlot())
		if err == nil {
			_ = conn.Close()
			return false
		}
		if errors.Is(err, syscall.ECONNREFUSED) {
			return true
		}
		if !n.sleep(probeInterval) {
			return false
		}
	}
	return false
}

// electionSlot is how long each voter has to win before the next one campaigns.
func (t Timing) electionSlot() time.Duration { return t.Heartbeat / 3 }
