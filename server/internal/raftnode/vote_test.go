package raftnode

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"
)

// HF-10.1 Raft remembers a vote by the address of the candidate. Whoever was started at that address next got the vote of the
// same term as well, and could lead it beside the first.
func TestAVoteIsForANodeAndNotForItsAddress(t *testing.T) {
	m := newMember(t)
	m.startEmpty("c-1")
	candidates, _ := newTestTransport(t, "a")
	for i, c := range []struct {
		node    string
		granted bool
	}{{"a", true}, {"b", false}, {"a", true}} {
		header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(c.node), Addr: []byte("10.0.0.1:7481")}
		var vote raft.RequestVoteResponse
		err := candidates.RequestVote("", raft.ServerAddress(m.addr), &raft.RequestVoteRequest{RPCHeader: header, Term: 6}, &vote)
		if err != nil || vote.Granted != c.granted {
			t.Errorf("request %d, of %s: granted %v, %v", i, c.node, vote.Granted, err)
		}
	}
}

// By the address Raft tells whether a candidate is the leader that it knows.
func TestTheAddressOfACandidateIsUnderstood(t *testing.T) {
	tr, _ := newTestTransport(t, "a")
	for _, said := range []raft.ServerAddress{"n1:7481", at("a", "n1:7481")} {
		if got := tr.DecodePeer([]byte(said)); got != "n1:7481" {
			t.Errorf("%s: %s", said, got)
		}
	}
}

// HF-10.3 A voter that has missed all of a node's joining, as a learner and as a voter, judges it by its log.
func TestAStrangerIsJudgedByItsLog(t *testing.T) {
	members := threeNodes(t, nil)
	voter := members[2]
	members[0].kill()
	members[1].kill()
	eventually(t, "no leader is known", func() bool { return voter.Leaderless() > 0 })
	stranger, to := newProbe(t, voter.ClusterID()), at("", raft.ServerAddress(voter.addr))
	header, term := heartbeatOf(0).RPCHeader, voter.Term()+10
	for _, lastTerm := range []uint64{1, term - 1} {
		var pre raft.RequestPreVoteResponse
		var vote raft.RequestVoteResponse
		err := errors.Join(
			stranger.RequestPreVote("x", to, &raft.RequestPreVoteRequest{RPCHeader: header, Term: term, LastLogTerm: lastTerm}, &pre),
			stranger.RequestVote("x", to, &raft.RequestVoteRequest{RPCHeader: header, Term: term, LastLogTerm: lastTerm}, &vote))
		if ahead := lastTerm > 1; err != nil || pre.Granted != ahead || vote.Granted != ahead {
			t.Errorf("its log is ahead: %v; pre-vote %v, vote %v, %v", ahead, pre.Granted, vote.Granted, err)
		}
	}
}
