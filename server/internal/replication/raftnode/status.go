package raftnode

import (
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

// State is a node's role in its cluster.
type State string

// The values of State.
const (
	Leader    State = "leader"
	Follower  State = "follower"
	Candidate State = "candidate"
	Stopped   State = "stopped"
)

// Member describes a node in the cluster's configuration.
type Member struct {
	ID      string
	Address string // host:port of the peer port
	Voter   bool   // false for a learner, which replicates the log but does not vote
	Leader  bool
}

// State returns the node's current role.
func (n *Node) State() State {
	switch n.raft.State() {
	case raft.Leader:
		return Leader
	case raft.Candidate:
		return Candidate
	case raft.Shutdown:
		return Stopped
	}
	return Follower
}

// Term returns the current Raft term.
func (n *Node) Term() uint64 { return n.raft.CurrentTerm() }

// Leader returns the last known leader, or empty strings if none is known.
func (n *Node) Leader() (nodeID, peerAddr string) {
	addr, id := n.raft.LeaderWithID()
	return string(id), string(addr)
}

// Leaderless returns how long this node has been without a leader, counting from startup if it
// never had one. It returns 0 while a leader is known.
func (n *Node) Leaderless() time.Duration {
	if id, _ := n.Leader(); id != "" {
		return 0
	}
	return time.Since(*n.leaderLostAt.Load())
}

// onObservation is a raft.FilterFn, used as a synchronous callback from Raft's main loop.
func (n *Node) onObservation(o *raft.Observation) bool {
	if _, changed := o.Data.(raft.RaftState); changed {
		n.transport.AbandonElection(0)
	}
	if seen, ok := o.Data.(raft.LeaderObservation); ok {
		if seen.LeaderID == "" {
			n.recordLeaderLost()
		}
		n.metrics.observeLeader(seen.LeaderID != "", n.Term())
		n.leaderChanged.broadcast()
	}
	return false // the observer has no channel
}

// LeaderChanged returns a channel that is closed when the result of Leader next changes, or when
// this node starts or stops serving as leader.
func (n *Node) LeaderChanged() <-chan struct{} { return n.leaderChanged.wait() }

func (n *Node) recordLeaderLost() { n.leaderLostAt.Store(new(time.Now())) }

// Members returns the latest known configuration, which may not be committed yet.
func (n *Node) Members() []Member {
	leader, _ := n.Leader()
	servers := n.configuration().Servers
	members := make([]Member, len(servers))
	for i, s := range servers {
		members[i] = Member{
			ID: string(s.ID), Address: string(s.Address), Voter: s.Suffrage == raft.Voter, Leader: string(s.ID) == leader}
	}
	return members
}

func (n *Node) configuration() raft.Configuration { return n.raft.GetConfiguration().Configuration() }

func (n *Node) member(id string) (raft.Server, bool) {
	for _, s := range n.configuration().Servers {
		if string(s.ID) == id {
			return s, true
		}
	}
	return raft.Server{}, false
}

// VerifyLeader exposes Raft's leadership check for the test that shows it to be unsafe: a delayed
// response can satisfy it on a deposed leader. Production code must not call it.
func VerifyLeader(n *Node) error { return n.raft.VerifyLeader().Error() }

// Name returns the member's name, which is its ID without the random suffix. Names need not be unique.
func (m Member) Name() string { return m.ID[:max(strings.LastIndexByte(m.ID, '-'), 0)] }

// Kind returns the member's kind. Only regular members can be voters (HF-26.1).
func (m Member) Kind() datadir.Kind { return datadir.KindOf(m.ID) }
