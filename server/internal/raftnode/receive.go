package raftnode

import (
	"fmt"
	"io"

	"github.com/hashicorp/raft"
)

// Consumer gives Raft the requests of other nodes.
func (t *transport) Consumer() <-chan raft.RPC { return t.requests }

// receive passes requests on to Raft until the transport is closed.
func (t *transport) receive() {
	for {
		select {
		case rpc := <-t.NetworkTransport.Consumer():
			t.pass(rpc)
		case <-t.closed:
			return
		}
	}
}

// pass gives a request to Raft, unless a rule has the answer.
func (t *transport) pass(rpc raft.RPC) {
	rules := t.rules.Load()
	if rules == nil {
		t.give(rpc)
		return
	}
	if snapshot, ok := rpc.Command.(*raft.InstallSnapshotRequest); ok {
		t.give(raft.RPC{RespChan: make(chan raft.RPCResponse, 1)}) // Raft refuses this, once it is done with the request before
		if rules.hasAllOf(snapshot) {
			t.send(func() {
				_, err := io.Copy(io.Discard, rpc.Reader)
				rpc.Respond(&raft.InstallSnapshotResponse{Term: snapshot.Term, Success: true}, err)
			})
			return
		}
	}
	if err := rules.admit(rpc.Command); err != nil {
		rpc.Respond(nil, err)
		return
	}
	t.give(rpc)
}

func (t *transport) give(rpc raft.RPC) {
	select {
	case t.requests <- rpc:
	case <-t.closed:
	}
}

// admit makes a request of another node ready for Raft, or refuses it.
//
// A candidate is to be judged by its log alone. Raft also wants to find its id among the voters that it knows, and uses it for
// nothing else; but a node that has missed a promotion lacks an entry, and cannot be elected itself. One that was removed fails at
// its pre-vote, for its log. And a learner must not follow a call to lead, since it would be elected.
func (n *Node) admit(request any) error {
	switch r := request.(type) {
	case *raft.RequestPreVoteRequest:
		r.ID = n.someVoter()
	case *raft.RequestVoteRequest:
		r.ID = n.someVoter()
	case *raft.AppendEntriesRequest:
		if n.isOnlyInSnapshot(r.PrevLogEntry) {
			r.PrevLogEntry, r.PrevLogTerm = 0, 0
		}
	case *raft.TimeoutNowRequest:
		if !hasVote(n.configuration(), n.members.self) && n.raft.State() != raft.Candidate { // see forgetLeader
			return fmt.Errorf("node %s is no voter", n.ID())
		}
	}
	return nil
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
