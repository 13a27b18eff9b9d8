package raftnode

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/transport"
)

// runLeadership reports leadership changes to the observer. Raft's main loop blocks when
// leadershipCh is full, so this goroutine must not wait for Raft across several changes. Waiting
// for a barrier is safe, because losing leadership fails it.
func (n *Node) runLeadership() {
	leading := false
	for {
		select {
		case won := <-n.leadershipCh:
			switch {
			case won && !leading && n.establishLeadership():
				leading = true
			case !won:
				leading = false
				n.observer.Following()
				n.leaderChanged.broadcast()
			}
		case <-n.stopped:
			n.observer.Following()
			return
		}
	}
}

// establishLeadership prepares a newly elected leader to serve: it waits until all earlier entries
// are applied and the table is bootstrapped. It returns false if leadership is lost first.
func (n *Node) establishLeadership() bool {
	term := n.raft.CurrentTerm()
	failpoint.Reach("before-barrier")
	if err := n.barrier(); err != nil {
		n.log.Debug("lost leadership before it was established", "error", err)
		return false
	}
	failpoint.Reach("after-barrier")
	n.guard.CaughtUp(guardHost{n}.State().Last)
	// Retry here, because a single node never steps down and would get no second chance.
	for !n.ensureBootstrapped() || !n.ensureMigrated() {
		if !n.sleep(retryInterval) {
			return false
		}
		if n.raft.State() != raft.Leader || n.raft.CurrentTerm() != term {
			return false
		}
	}
	n.updateOwnAddress()
	failpoint.Reach("before-leading")
	n.observer.Leading(term)
	n.leaderTerm.Store(term)
	n.leaderChanged.broadcast()
	return true
}

// barrier waits until the whole log is applied or the node stops.
//
// Raft futures cannot be canceled, so a separate goroutine waits for this one. That goroutine leaks
// if Raft drops the barrier at shutdown, which shutdownRaft avoids unless the node failed or hangs.
func (n *Node) barrier() error {
	if !n.barriers.enter(n.stopped) {
		return ErrStopped
	}
	err := n.await(context.Background(), func() error {
		defer n.barriers.leave()
		return n.raft.Barrier(0).Error()
	})
	if n.fsm.halted.Load() {
		return ErrStopped // the FSM may have skipped entries before the barrier
	}
	return err
}

// ensureBootstrapped proposes the Bootstrap command if the table has no cluster ID yet. A duplicate
// Bootstrap has no effect.
func (n *Node) ensureBootstrapped() bool {
	bootstrapped := false
	n.View(func(t locktable.Table) { bootstrapped = t.ClusterID() != "" })
	if bootstrapped {
		return true
	}
	floor, _ := lockcmd.BootstrapFloor(time.Now().UnixMicro())
	first := &lockcmd.Bootstrap{ClusterID: n.ClusterID(), SessionKey: newSessionKey(), TokenFloor: floor}
	entry := logcodec.Entry{Commands: []lockcmd.Command{first}}
	if n.firstCommands != nil {
		entry.Commands = n.firstCommands(first)
	}
	for _, c := range entry.Commands {
		entry.Version = max(entry.Version, c.MinVersion())
	}
	err := n.Propose(entry).Err()
	if err != nil {
		n.log.Warn("failed to commit the bootstrap command", "error", err)
	}
	return err == nil
}

// newSessionKey returns the random, nonzero key from which a new cluster derives its session IDs (HF-2.1).
func newSessionKey() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return binary.BigEndian.Uint64(b[:]) | 1
}

// updateOwnAddress proposes a configuration change if this node restarted at a new address.
func (n *Node) updateOwnAddress() {
	s, ok := n.member(n.ID())
	if !ok || s.Address == n.transport.LocalAddr() || s.Suffrage != raft.Voter {
		return
	}
	n.log.Warn("peer address changed", "from", s.Address, "to", n.transport.LocalAddr())
	n.raft.AddVoter(s.ID, n.transport.LocalAddr(), 0, membershipTimeout)
}

// onSlowDisk tries to transfer leadership away from a node whose disk hangs.
func (n *Node) onSlowDisk() {
	n.log.Error("disk write is stalled", "for", n.timing.DiskSlow)
	if !n.started.Load() {
		return
	}
	if err := n.TransferLeadership(context.Background(), ""); err != nil {
		n.log.Warn("failed to transfer leadership", "error", err)
	}
}

// Announce sends the commit index to all followers now, instead of with the next entry or after
// Timing.Commit. Call it when a client is waiting on a follower. It does not block, and does
// nothing unless this node is the leader.
func (n *Node) Announce() {
	// Load the term first: once it is set, the last committed entry belongs to that term.
	term := n.leaderTerm.Load()
	committed := transport.Position{Index: n.raft.CommitIndex(), Term: term}
	if n.raft.State() != raft.Leader || n.raft.CurrentTerm() != term {
		return
	}
	for _, s := range n.configuration().Servers {
		if s.ID != n.members.self {
			n.transport.SendCommit(s, committed)
		}
	}
}
