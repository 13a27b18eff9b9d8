package transport

import (
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/rollback"
)

// Inbound requests pass through Deliver one at a time before Raft sees them. A request that timed
// out at its sender can still arrive arbitrarily late, and Raft mishandles some of those.

// Receiver is the view of the local node that inbound requests are checked against.
type Receiver interface {
	State() raft.RaftState
	Term() uint64
	// DispatchedIndex returns the last index that Raft has handed to the FSM.
	DispatchedIndex() uint64
	// HasEntry reports whether the log has an entry with this index and term.
	HasEntry(index, term uint64) bool
	// AnyVoter returns the ID of some voter, or nil if no members are known.
	AnyVoter() []byte
	// WithSnapshotLock runs f while no snapshot is being taken. It may skip f if the node stops.
	WithSnapshotLock(f func())
}

// Consumer implements raft.Transport.
func (t *Transport) Consumer() <-chan raft.RPC { return t.requests }

func (t *Transport) enqueue(rpc raft.RPC) {
	select {
	case t.requests <- rpc:
	case <-t.closed:
	}
}

// waitForMainLoop returns once Raft has finished the previous request. It sends an empty request,
// which Raft rejects, over the unbuffered channel.
func (t *Transport) waitForMainLoop() { t.enqueue(raft.RPC{RespChan: make(chan raft.RPCResponse, 1)}) }

// Serve starts delivering inbound requests until the transport closes. Call it once, after Raft has
// started.
func (t *Transport) Serve(local Receiver) {
	t.Go(func() {
		for {
			select {
			case rpc := <-t.NetworkTransport.Consumer():
				t.Deliver(local, rpc)
			case <-t.closed:
				return
			}
		}
	})
}

// Deliver adjusts one inbound request and passes it to Raft, or responds to it directly.
//
// A vote must depend only on the candidate's log. Raft also requires the candidate's ID to
// be a known voter, so a node that missed a promotion would reject the promoted node while being
// too far behind to win itself. Raft uses the ID for nothing else, so Deliver substitutes a known
// one. A removed node still fails its pre-vote because of its log. A learner could now win, so it
// must not act on TimeoutNow.
func (t *Transport) Deliver(local Receiver, rpc raft.RPC) {
	switch r := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		var err error
		if rpc, err = t.checkAppend(local, rpc, r); err != nil {
			rpc.Respond(&raft.AppendEntriesResponse{}, err)
			return
		}
		trimApplied(r, local.DispatchedIndex())
	case *raft.InstallSnapshotRequest:
		t.deliverSnapshot(local, rpc, r)
		return
	case *raft.RequestPreVoteRequest:
		t.deliverBallot(local, rpc, &r.RPCHeader, rollback.Ballot{Term: r.Term, Last: rollback.Position{Term: r.LastLogTerm, Index: r.LastLogIndex}})
		return
	case *raft.RequestVoteRequest:
		t.deliverBallot(local, rpc, &r.RPCHeader, rollback.Ballot{
			Term: r.Term, Last: rollback.Position{Term: r.LastLogTerm, Index: r.LastLogIndex}, Binding: true})
		return
	case *raft.TimeoutNowRequest:
		// The previous request may turn a candidate into a follower.
		t.waitForMainLoop()
		// On a candidate, TimeoutNow only clears the known leader, which is harmless.
		if !t.node.CanCampaign() && local.State() != raft.Candidate {
			rpc.Respond(nil, fmt.Errorf("node %s is not a voter", t.id))
			return
		}
		if err := t.guard.Objection(); err != nil && local.State() != raft.Candidate {
			rpc.Respond(nil, err)
			return
		}
	}
	t.enqueue(rpc)
}

// trimApplied removes already applied entries from an append and disables its consistency check.
// This is safe because applied entries are committed, and so are the same in every leader's log.
//
// For example, take a node with a snapshot at index 100 and an empty log. Raft would store a
// delayed append of entries 1 to 10 as new and adopt their obsolete configuration. And once entry
// 101 exists, Raft cannot look up the term of entry 100 and rejects every append that follows it.
func trimApplied(r *raft.AppendEntriesRequest, applied uint64) {
	if r.PrevLogEntry <= applied {
		r.Entries = r.Entries[min(applied-r.PrevLogEntry, uint64(len(r.Entries))):]
		r.PrevLogEntry, r.PrevLogTerm = 0, 0
	}
}

// deliverSnapshot passes a snapshot to Raft, unless it comes from the current leader and contains
// nothing new. Raft would adopt such a snapshot's configuration even if the log has a later one.
func (t *Transport) deliverSnapshot(local Receiver, rpc raft.RPC, r *raft.InstallSnapshotRequest) {
	if err := t.checkSnapshot(local, r); err != nil {
		t.Go(func() {
			_, _ = io.Copy(io.Discard, rpc.Reader) // the connection would read the rest as requests
			rpc.Respond(&raft.InstallSnapshotResponse{}, err)
		})
		return
	}
	t.waitForMainLoop()
	known := r.LastLogIndex <= local.DispatchedIndex() || local.HasEntry(r.LastLogIndex, r.LastLogTerm)
	if known && r.Term == local.Term() {
		t.Go(func() {
			_, err := io.Copy(io.Discard, rpc.Reader)
			rpc.Respond(&raft.InstallSnapshotResponse{Term: r.Term, Success: true}, err)
		})
		return
	}
	local.WithSnapshotLock(func() {
		t.enqueue(rpc)
		t.waitForMainLoop() // the next append must be trimmed against this snapshot
	})
}
