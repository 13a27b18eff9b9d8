package raftnode

import (
	"bytes"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
)

// DecodePeer implements raft.Transport, as those below. It gives the address, also where RequestVote has said more.
func (t *transport) DecodePeer(peer []byte) raft.ServerAddress {
	return raft.ServerAddress(peer[bytes.IndexByte(peer, '@')+1:])
}

// RequestVote puts the id of the candidate before its address. That is all by which a voter remembers whom it has voted for,
// and another node that is started at the same address would get the same vote.
func (t *transport) RequestVote(
	id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse,
) error {
	failpoint.Reach("before-asking-for-vote")
	named := *args // Raft sends that to all voters
	named.Addr = []byte(at(raft.ServerID(args.ID), raft.ServerAddress(args.Addr)))
	err := t.again(id, func() error { return t.NetworkTransport.RequestVote(id, at(id, target), &named, resp) })
	if err == nil && !resp.Granted && resp.Term == args.Term {
		t.follower(id).refused.Store(args.Term)
	}
	return err
}

// RequestPreVote implements raft.WithPreVote. A voter that still knows a leader refuses in its old term, and is asked
// again each turn of this election. It may miss that leader a moment later, and lack an entry to be elected itself;
// Raft would leave both waiting for an election timeout.
func (t *transport) RequestPreVote(
	id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse,
) error {
	failpoint.Reach("before-asking-for-pre-vote")
	for left := t.timing.Election; ; {
		err := t.again(id, func() error { return t.NetworkTransport.RequestPreVote(id, at(id, target), args, resp) })
		if left -= t.timing.turn(); err != nil || resp.Granted || resp.Term >= args.Term || left <= 0 {
			return err
		}
		select {
		case <-time.After(t.timing.turn()):
		case <-t.stopped:
			return nil
		}
	}
}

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

func (t *transport) pass(rpc raft.RPC) {
	if rules := t.rules.Load(); rules != nil {
		if err := rules.admit(rpc.Command); err != nil {
			rpc.Respond(nil, err)
			return
		}
	}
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
	case *raft.TimeoutNowRequest:
		if !hasVote(n.configuration(), n.members.self) {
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
