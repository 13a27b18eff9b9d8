package raftnode

import (
	"time"

	"github.com/hashicorp/raft"
)

// runElectionTimer makes Raft check its heartbeat timeout soon after it expires. By itself Raft
// checks at random intervals of one to two timeouts. Nodes do not vote while they know a leader, so
// the last follower to check would determine the length of the outage.
func (n *Node) runElectionTimer() {
	if n.alone {
		if !n.guard.AwaitElection() {
			return
		}
		if err := n.forceTimeoutCheck(); err != nil {
			n.log.Warn("failed to trigger the heartbeat timeout", "error", err)
		}
	}
	timer := time.NewTimer(n.initialElectionDelay())
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
			timer.Reset(n.checkLeaderContact())
		case <-n.stopped:
			return
		}
	}
}

// initialElectionDelay returns how long to wait for an existing leader after startup. A sole voter
// does not wait.
func (n *Node) initialElectionDelay() time.Duration {
	rank, voter := n.electionRank("")
	if voter && n.voterCount() == 1 {
		return 0
	}
	return n.timing.Heartbeat/2 + time.Duration(rank)*n.timing.Heartbeat/8
}

// checkLeaderContact gives up on a leader that has been silent for too long, and returns the delay
// until the next check.
func (n *Node) checkLeaderContact() time.Duration {
	limit := n.timing.Heartbeat + n.timing.Heartbeat/4
	leader, _ := n.Leader()
	lastContact := n.raft.LastContact() // zero if there was none since startup
	expire := n.forceTimeoutCheck
	switch state := n.raft.State(); {
	case state == raft.Candidate && leader != "":
		expire = n.forgetLeader
	case state != raft.Follower, leader == "" && !lastContact.IsZero():
		return limit
	}
	rank, _ := n.electionRank(leader) // staggers the voters, to avoid a split vote
	remaining := limit + time.Duration(rank)*n.timing.Heartbeat/8 - time.Since(lastContact)
	if remaining > 0 {
		return remaining
	}
	if err := expire(); err != nil {
		n.log.Warn("failed to trigger the heartbeat timeout", "error", err)
	}
	return limit
}

// forgetLeader clears a candidate's known leader. A candidate has one if it received TimeoutNow and
// another node won that term. Raft never times that leader out, and the candidate would reject all
// vote requests. Another TimeoutNow clears the leader and has no other effect on a candidate.
func (n *Node) forgetLeader() error {
	return n.transport.SendTimeoutNow(n.members.self, n.transport.LocalAddr())
}

// forceTimeoutCheck raises the heartbeat timeout by 1µs and restores it. Raft checks the timeout
// whenever it is lowered.
func (n *Node) forceTimeoutCheck() error {
	for _, extra := range []time.Duration{time.Microsecond, 0} {
		err := n.reload(func(c *raft.ReloadableConfig) {
			c.HeartbeatTimeout, c.ElectionTimeout = n.timing.Heartbeat+extra, n.timing.Election+extra
		})
		if err != nil {
			return err
		}
	}
	return nil
}
