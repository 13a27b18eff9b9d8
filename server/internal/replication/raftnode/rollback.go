package raftnode

import (
	"strconv"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logstore"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logstore/wal"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/rollback"
)

// never is a timeout that does not expire.
const never = 10 * 365 * 24 * time.Hour

// Rollback returns the guard that decides whether this node has proved that it is current (HF-10.11).
func (n *Node) Rollback() *rollback.Guard { return n.guard }

// loadGuard shows the guard the state that the node starts with. It must precede the first write to the WAL,
// which erases a damaged block.
func (n *Node) loadGuard(logs *logstore.LogStore, term uint64) error {
	var last rollback.Position
	metas, err := n.snapshots.List()
	if err != nil {
		return err
	}
	if len(metas) > 0 {
		last = rollback.Position{Term: metas[0].Term, Index: metas[0].Index}
	}
	index, err := logs.LastIndex()
	if err != nil {
		return err
	}
	if index > last.Index {
		var l raft.Log
		if err := logs.GetLog(index, &l); err != nil {
			return err
		}
		last = rollback.Position{Term: l.Term, Index: l.Index}
	}
	w, isWAL := n.store.(*wal.WAL)
	return n.guard.Load(term, last, isWAL && w.Damaged())
}

// startsAlone reports whether the node will be the only voter when Raft starts. Such a node elects itself
// without a request that the transport could hold back.
func (n *Node) startsAlone(logs *logstore.LogStore) bool {
	if n.dir.Bootstrapping() {
		return len(n.InitialMembers()) <= 1
	}
	c := n.members.latest // of the snapshot
	if stored := logs.VerifiedConfiguration(); stored.Index > n.members.latestIndex {
		c = raft.DecodeConfiguration(stored.Data)
	}
	for _, s := range c.Servers {
		if isVoter(s) && s.ID != n.members.self {
			return false
		}
	}
	return hasVote(c, n.members.self)
}

// guardHost implements rollback.Host.
type guardHost struct{ node *Node }

func (h guardHost) Barrier() error { return h.node.barrier() }

func (h guardHost) State() rollback.State {
	stats := h.node.raft.Stats() // the only way to get the last term without reading the log
	position := func(name string) rollback.Position {
		term, _ := strconv.ParseUint(stats[name+"_term"], 10, 64)
		index, _ := strconv.ParseUint(stats[name+"_index"], 10, 64)
		return rollback.Position{Term: term, Index: index}
	}
	state := rollback.State{Term: h.node.Term(), Last: position("last_log"), Address: string(h.node.transport.LocalAddr())}
	if snapshot := position("last_snapshot"); snapshot.Index > state.Last.Index {
		state.Last = snapshot
	}
	state.Leader, _ = h.node.Leader()
	for _, s := range h.node.configuration().Servers {
		state.Members = append(state.Members, rollback.Member{ID: string(s.ID), Address: string(s.Address), Voter: isVoter(s)})
	}
	return state
}

// reportApplied tells the guard about a committed entry. Raft does not pass a leader's first entries to the
// FSM, so the start of a term is looked up in the log.
func (f *fsm) reportApplied(l *raft.Log) {
	start := l.Index
	if l.Term != f.reportedTerm {
		f.reportedTerm = l.Term
		for earlier := new(raft.Log); start > f.applied.load()+1 && f.getLog(start-1, earlier) == nil && earlier.Term == l.Term; {
			start--
		}
	}
	f.onCommitted(rollback.Position{Term: l.Term, Index: l.Index}, start, l.Type == raft.LogCommand)
}
