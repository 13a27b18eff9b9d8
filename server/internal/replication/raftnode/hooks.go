package raftnode

import (
	"math"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logstore"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/transport"
)

// hooks implements the callbacks of the transport and the log store.
//
// raft.NewRaft needs both and starts its goroutines before it returns, so a callback can arrive
// before Node.raft is assigned. Methods that can be called that early check Node.started.
type hooks struct{ *Node }

var (
	_ transport.Node     = hooks{}
	_ transport.Receiver = hooks{}
	_ logstore.Hooks     = hooks{}
)

func (h hooks) Leads(term uint64, id raft.ServerID, address raft.ServerAddress) bool {
	if !h.started.Load() {
		return false
	}
	s, ok := h.member(string(id))
	return ok && s.Address == address && h.raft.State() == raft.Leader && h.raft.CurrentTerm() == term
}

func (h hooks) TermEnded(term uint64) bool { return h.started.Load() && h.Term() != term }

// MustWithhold keeps uncommitted entries from non-voters, including a member's own removal. A
// non-voter never campaigns, but nodes with another configuration may need its vote. With a longer
// log than theirs it would reject them all, and no leader could be elected.
func (h hooks) MustWithhold(term uint64, id raft.ServerID, index uint64) bool {
	if !h.started.Load() {
		return false
	}
	members := h.configuration()
	if pending, ok := h.transport.PendingConfig(term); ok {
		members = pending
	}
	return index > h.raft.CommitIndex() && !hasVote(members, id)
}

func (h hooks) CanCampaign() bool {
	return !h.started.Load() || hasVote(h.configuration(), h.members.self)
}

func (h hooks) CommitIndex() uint64       { return h.raft.CommitIndex() }
func (h hooks) State() raft.RaftState     { return h.raft.State() }
func (h hooks) DispatchedIndex() uint64   { return h.raft.AppliedIndex() }
func (h hooks) WithSnapshotLock(f func()) { h.withSnapshotLock(f) }

func (h hooks) HasEntry(index, term uint64) bool {
	var l raft.Log
	return h.logs.GetLog(index, &l) == nil && l.Term == term
}

func (h hooks) AnyVoter() []byte {
	for _, s := range h.configuration().Servers {
		if isVoter(s) {
			return []byte(s.ID)
		}
	}
	return nil
}

func (h hooks) BeforeStore() {
	if h.started.Load() {
		h.abandonElection()
	}
}

// BeforeAppend starts a parallel append on the leader. Only commands are sent early, and only to
// voters. Configuration changes, no-ops and barriers are replicated after the write, as usual.
func (h hooks) BeforeAppend(prevTerm uint64, logs []*raft.Log) {
	if !h.started.Load() || h.raft.State() != raft.Leader {
		return
	}
	for _, l := range logs {
		if l.Type == raft.LogConfiguration { // Raft never batches these with other entries
			h.transport.SetPendingConfig(l.Term, raft.DecodeConfiguration(l.Data))
		}
		if l.Type != raft.LogCommand {
			return
		}
	}
	prev := transport.Position{Index: logs[0].Index - 1, Term: prevTerm}
	for _, s := range h.configuration().Servers {
		if s.ID != h.members.self && isVoter(s) {
			h.transport.SendEarly(s, prev, logs)
		}
	}
}

func (h hooks) FirstNeededIndex() uint64 {
	if !h.started.Load() {
		return math.MaxUint64
	}
	return h.firstNeededIndex()
}

// abandonElection is called before the node accepts entries or a snapshot, while Raft's main loop
// is blocked. See transport.Transport.AbandonElection.
func (n *Node) abandonElection() {
	if n.raft.State() == raft.Candidate {
		n.transport.AbandonElection(n.Term() + 1)
	}
}
