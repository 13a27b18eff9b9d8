package raftnode

import (
	"bytes"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
)

// DecodePeer implements raft.Transport, as those below. It gives the address, also where RequestVote has said more.
func (t *transport) DecodePeer(peer []byte) raft.ServerAddress {
	return raft.ServerAddress(peer[bytes.IndexByte(peer, '@')+1:])
}

// errLogChanged ends an election. Raft has worked out how many votes it needs before the pre-vote, and the members may be others now.
var errLogChanged = errors.New("the log has changed since the pre-vote")

// logChanges is called before entries or a snapshot are taken, while Raft's main loop waits. Raft lets a candidate do that, and stay one.
func (n *Node) logChanges() {
	if n.raft.State() == raft.Candidate {
		n.trans.forfeited.Store(n.Term() + 1)
	}
}

// RequestVote puts the id of the candidate before its address. That is all by which a voter remembers whom it has voted for,
// and another node that is started at the same address would get the same vote.
func (t *transport) RequestVote(
	id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse,
) error {
	failpoint.Reach("before-asking-for-vote")
	if args.Term <= t.forfeited.Load() {
		return errLogChanged
	}
	named := *args // Raft sends that to all voters
	named.Addr = []byte(at(raft.ServerID(args.ID), raft.ServerAddress(args.Addr)))
	err := t.again(id, func() error { return t.NetworkTransport.RequestVote(id, at(id, target), &named, resp) })
	if err == nil && !resp.Granted && resp.Term == args.Term {
		t.follower(id).refused.Store(args.Term)
	}
	return err
}

// errNoVoter keeps a node from being elected that a snapshot has made a learner while it was a candidate.
var errNoVoter = errors.New("this node is no voter")

func (n *Node) mayStand() bool { return hasVote(n.configuration(), n.members.self) }

// RequestPreVote implements raft.WithPreVote. A voter that still knows a leader refuses in its old term, and is asked
// again each turn of this election. It may miss that leader a moment later, and lack an entry to be elected itself;
// Raft would leave both waiting for an election timeout.
func (t *transport) RequestPreVote(
	id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse,
) error {
	failpoint.Reach("before-asking-for-pre-vote")
	if rules := t.rules.Load(); rules != nil && !rules.mayStand() {
		return errNoVoter
	}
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
