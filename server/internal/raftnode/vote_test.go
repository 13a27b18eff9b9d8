package raftnode

import (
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
