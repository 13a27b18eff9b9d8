package raftnode

import (
	"fmt"
	"io"

	"github.com/hashicorp/raft"
)

// Requests of other nodes pass here one at a time before Raft gets them. One that has timed out may still be read, at any time
// later, and Raft believes some of those too much.

// Consumer gives Raft the requests of other nodes.
func (t *transport) Consumer() <-chan raft.RPC { return t.requests }

func (t *transport) give(rpc raft.RPC) {
	select {
	case t.requests <- rpc:
	case <-t.closed:
	}
}

// settle waits until Raft is done with the request before, by one that it refuses at once.
func (t *transport) settle() { t.give(raft.RPC{RespChan: make(chan raft.RPCResponse, 1)}) }

// receive passes requests on until the transport is closed.
func (n *Node) receive() {
	for {
		select {
		case rpc := <-n.trans.NetworkTransport.Consumer():
			n.pass(rpc)
		case <-n.trans.closed:
			return
		}
	}
}

// pass makes a request ready for Raft, or answers it.
//
// A candidate is to be judged by its log alone. Raft also wants to find its id among the voters that it knows, and uses it for
// nothing else; but a node that has missed a promotion lacks an entry, and cannot be elected itself. One that was removed fails at
// its pre-vote, for its log. And a learner must not follow a call to lead, since it would be elected.
func (n *Node) pass(rpc raft.RPC) {
	switch r := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		beyondApplied(r, n.raft.AppliedIndex())
	case *raft.InstallSnapshotRequest:
		n.install(rpc, r)
		return
	case *raft.RequestPreVoteRequest:
		r.ID = n.someVoter()
	case *raft.RequestVoteRequest:
		r.ID = n.someVoter()
	case *raft.TimeoutNowRequest:
		// The request before may make a candidate a follower.
		n.trans.settle()
		if !n.mayStand() && n.raft.State() != raft.Candidate { // see forgetLeader
			rpc.Respond(nil, fmt.Errorf("node %s is no voter", n.ID()))
			return
		}
	}
	n.trans.give(rpc)
}

// beyondApplied leaves of an append what has not been applied. All up to there is committed, so each leader has the same, and
// here it may be in a snapshot only. Raft would take entries below that for new, and their members for the newest; and it knows the
// term at the end of a snapshot only until an entry follows, and from then on refuses every append that goes on from there.
func beyondApplied(r *raft.AppendEntriesRequest, end uint64) {
	if r.PrevLogEntry <= end {
		r.Entries = r.Entries[min(end-r.PrevLogEntry, uint64(len(r.Entries))):]
		r.PrevLogEntry, r.PrevLogTerm = 0, 0
	}
}

// install has Raft install a snapshot, unless that is one of the present leader and brings nothing new. Raft would take its members
// for the newest although the log has later ones.
func (n *Node) install(rpc raft.RPC, r *raft.InstallSnapshotRequest) {
	n.trans.settle()
	var l raft.Log
	known := r.LastLogIndex <= n.raft.AppliedIndex() || n.logs.GetLog(r.LastLogIndex, &l) == nil && l.Term == r.LastLogTerm
	if known && r.Term == n.raft.CurrentTerm() {
		n.trans.send(func() {
			_, err := io.Copy(io.Discard, rpc.Reader)
			rpc.Respond(&raft.InstallSnapshotResponse{Term: r.Term, Success: true}, err)
		})
		return
	}
	n.alone(func() {
		n.trans.give(rpc)
		n.trans.settle() // the next append is cut to this snapshot
	})
}

// someVoter is any that this node knows; nil if it knows no members, and then Raft asks for none.
func (n *Node) someVoter() []byte {
	for _, s := range n.configuration().Servers {
		if isVoter(s) {
			return []byte(s.ID)
		}
	}
	return nil
}
