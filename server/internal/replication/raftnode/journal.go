package raftnode

import (
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// Journal keeps its own durable record of committed entries, such as the audit log. It may write in
// the background, because the node replays every entry that Sync has not confirmed (HF-17.3). After a
// restart, it must ignore the entries that it already has.
//
// All methods except Sync are called in log order from one goroutine, and possibly before Open
// returns.
type Journal interface {
	// Applied reports an entry of commands, before the Observer sees it. For a restored snapshot,
	// Effects.Index is its last entry of either commands or members.
	Applied(Applied)
	// Configured reports a membership entry. appended is zero for the first entry of the log.
	Configured(index uint64, appended time.Time, members []Member)
	// Sync makes all reported entries durable. The node saves no snapshot unless it succeeds.
	Sync() error
}

// journal adapts an optional Journal to the FSM.
type journal struct {
	to   Journal // nil if there is none
	node *Node

	beforeSnapshot func() // may be nil
}

func (j journal) applied(a Applied) {
	if j.to != nil {
		j.to.Applied(a)
	}
}

func (j journal) restored(a Applied) error {
	if j.to == nil {
		return nil
	}
	metas, err := j.node.snapshots.List()
	if err != nil {
		return err
	}
	for _, m := range metas {
		a.Effects.Index = max(a.Effects.Index, m.ConfigurationIndex)
	}
	j.to.Applied(a)
	return nil
}

func (j journal) configured(index uint64, c raft.Configuration) error {
	if j.to == nil {
		return nil
	}
	var l raft.Log // Raft does not pass the entry's time to the FSM
	if err := j.node.logs.GetLog(index, &l); err != nil {
		return fmt.Errorf("read membership entry %d: %w", index, err)
	}
	members := make([]Member, len(c.Servers))
	for i, s := range c.Servers {
		members[i] = Member{ID: string(s.ID), Address: string(s.Address), Voter: isVoter(s)}
	}
	j.to.Configured(index, l.AppendedAt, members)
	return nil
}

func (j journal) sync() error {
	if j.beforeSnapshot != nil {
		j.beforeSnapshot()
	}
	if j.to == nil {
		return nil
	}
	return j.to.Sync()
}
