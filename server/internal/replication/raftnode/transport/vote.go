package transport

import (
	"bytes"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/rollback"
)

// DecodePeer implements raft.Transport. It strips the node ID that RequestVote adds.
func (t *Transport) DecodePeer(peer []byte) raft.ServerAddress {
	return raft.ServerAddress(peer[bytes.IndexByte(peer, '@')+1:])
}

var errLogChanged = errors.New("the log has changed since the pre-vote")

// AbandonElection fails this node's vote requests up to and including term. Zero allows them again.
//
// Raft computes the quorum size before the pre-vote, and a candidate can accept entries or a
// snapshot afterwards. If these grow the cluster from three voters to five, the candidate would win
// with two votes of five.
func (t *Transport) AbandonElection(term uint64) { t.abandonedTerm.Store(term) }

// RequestVote implements raft.Transport. It prefixes the candidate's address with its ID. Voters
// record a vote by address only, so a new node at the same address could otherwise get a second
// vote in the same term.
func (t *Transport) RequestVote(
	id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse,
) error {
	failpoint.Reach("before-request-vote")
	if err := t.allowCandidacy(id, target, args.Term, rollback.Position{Term: args.LastLogTerm, Index: args.LastLogIndex}); err != nil {
		return err
	}
	if args.Term <= t.abandonedTerm.Load() {
		return errLogChanged
	}
	request := *args // args is shared by the requests to all voters
	request.Addr = []byte(DialAddress(raft.ServerID(args.ID), raft.ServerAddress(args.Addr)))
	err := t.withReconnect(id, func() error {
		return t.NetworkTransport.RequestVote(id, DialAddress(id, target), &request, resp)
	})
	if err == nil && !resp.Granted && resp.Term == args.Term {
		t.Progress(id).voteRejectedTerm.Store(args.Term)
	}
	return err
}

// errNotVoter stops the campaign of a candidate that a snapshot has turned into a learner.
var errNotVoter = errors.New("this node is not a voter")

// RequestPreVote implements raft.WithPreVote. A voter that still knows a leader rejects with its
// old term, and is asked again during this election. That voter may time out a moment later yet be
// too far behind to win, and Raft would leave both nodes waiting for an election timeout.
func (t *Transport) RequestPreVote(
	id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse,
) error {
	failpoint.Reach("before-request-pre-vote")
	if !t.node.CanCampaign() {
		return errNotVoter
	}
	if err := t.allowCandidacy(id, target, args.Term, rollback.Position{Term: args.LastLogTerm, Index: args.LastLogIndex}); err != nil {
		return err
	}
	for left := t.electionTimeout; ; {
		err := t.withReconnect(id, func() error {
			return t.NetworkTransport.RequestPreVote(id, DialAddress(id, target), args, resp)
		})
		left -= t.preVoteInterval
		if err != nil || resp.Granted || resp.Term >= args.Term || left <= 0 {
			return err
		}
		select {
		case <-time.After(t.preVoteInterval):
		case <-t.stopped:
			return nil
		}
	}
}
