package raftnode

import (
	"bytes"
	"errors"
	"io"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/snapshot"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/transport"
)

// HF-10.1: Raft records a vote by address, so two nodes that use one address in succession could
// both win the same term.
func TestVoteIsBoundToNodeID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestNode(t)
		m.configure = withoutEvidence
		m.startEmpty("c-1")
		candidates, _ := newPeerTransport(t, "a", "c-1")
		for i, c := range []struct {
			node    string
			granted bool
		}{{"a", true}, {"b", false}, {"a", true}} {
			header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(c.node), Addr: []byte("10.0.0.1:7481")}
			var vote raft.RequestVoteResponse
			err := candidates.RequestVote("", raft.ServerAddress(m.addr), &raft.RequestVoteRequest{RPCHeader: header, Term: 6}, &vote)
			if err != nil || vote.Granted != c.granted {
				t.Errorf("request %d from %s: granted = %v, error = %v", i, c.node, vote.Granted, err)
			}
		}
	})
}

// HF-10.3: a voter that missed a candidate's joining and promotion must still be able to vote for
// it.
func TestVoteForUnknownCandidateDependsOnLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := startCluster(t, nil)
		voter := members[2]
		eventually(t, "the voter knows that it is current", voter.guard.Proven)
		members[0].kill()
		members[1].kill()
		eventually(t, "no leader is known", func() bool { return voter.Leaderless() > 0 })
		unknown, to := newRawTransport(t, voter.ClusterID()), transport.DialAddress("", raft.ServerAddress(voter.addr))
		header, term := heartbeatRequest(0).RPCHeader, voter.Term()+10
		for _, lastTerm := range []uint64{1, term - 1} {
			var pre raft.RequestPreVoteResponse
			var vote raft.RequestVoteResponse
			err := errors.Join(
				unknown.RequestPreVote("x", to, &raft.RequestPreVoteRequest{RPCHeader: header, Term: term, LastLogTerm: lastTerm}, &pre),
				unknown.RequestVote("x", to, &raft.RequestVoteRequest{RPCHeader: header, Term: term, LastLogTerm: lastTerm}, &vote))
			if ahead := lastTerm > 1; err != nil || pre.Granted != ahead || vote.Granted != ahead {
				t.Errorf("candidate ahead: %v; pre-vote %v, vote %v, %v", ahead, pre.Granted, vote.Granted, err)
			}
		}
	})
}

// HF-10.1: Raft fixes the quorum size before the pre-vote, but reads the voters again afterwards.
func TestCandidateDoesNotWinWithStaleQuorumSize(t *testing.T) {
	for name, c := range map[string]struct {
		interleave func(h *scriptedNode) // grows the configuration to five voters
		last       uint64
	}{
		"a snapshot":                          {func(h *scriptedNode) { h.mustInstall(6, 100, h.configWithVoters(5)) }, 100},
		"a snapshot within a conflicting log": {func(h *scriptedNode) { h.mustInstall(6, 15, h.configWithVoters(5)) }, 20},
		"an append after TimeoutNow": {func(h *scriptedNode) {
			h.mustTimeoutNow()
			request := h.appendRequest(6, 20, 21, map[uint64]int{21: 5})
			request.PrevLogTerm = 5
			h.mustAppend(request)
		}, 21},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newScriptedNode(t, LAN)
				var preVotes atomic.Int32
				h.addPeer(func(request any) any {
					switch r := request.(type) {
					case *raft.RequestPreVoteRequest:
						if preVotes.Add(1) == 1 {
							c.interleave(h)
						}
						return &raft.RequestPreVoteResponse{Term: r.Term, Granted: true}
					case *raft.RequestVoteRequest:
						return &raft.RequestVoteResponse{Term: r.Term, Granted: true}
					}
					return nil
				})
				request := h.appendRequest(5, 0, 20, map[uint64]int{1: 3})
				request.Term = 6
				h.mustAppend(request)
				eventually(t, "a second election starts", func() bool { return preVotes.Load() > 1 })
				h.expectMembers(5)
				if h.raft.LastIndex() != c.last {
					t.Error("node became leader with two votes of five")
				}
			})
		})
	}
}

// A candidate that a snapshot demotes stays in the candidate state, and the voters would elect it.
func TestLearnerDoesNotRequestPreVotes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newScriptedNode(t, noElection)
		h.addPeer(func(any) any { return &raft.RequestPreVoteResponse{Granted: true} })
		members := raft.DecodeConfiguration(h.configWithVoters(2))
		for i, suffrage := range []raft.ServerSuffrage{raft.Voter, raft.Nonvoter} {
			members.Servers[0].Suffrage = suffrage
			h.mustInstall(5, uint64(100+i), raft.EncodeConfiguration(members))
			var response raft.RequestPreVoteResponse
			err := h.transport.RequestPreVote("n-1", h.peers[0], &raft.RequestPreVoteRequest{Term: 6}, &response)
			if response.Granted != (suffrage == raft.Voter) {
				t.Errorf("RequestPreVote as %v = %+v, %v", suffrage, response, err)
			}
		}
	})
}

// TimeoutNow must be checked against the state after the preceding request, which here ends the
// learner's candidacy.
func TestLearnerRejectsTimeoutNowAfterCandidacyEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newScriptedNode(t, noElection)
		members := raft.DecodeConfiguration(h.configWithVoters(3))
		members.Servers[0].Suffrage = raft.Nonvoter
		for term := uint64(10); term <= 100; term += 10 {
			h.mustInstall(term, term, h.configWithVoters(3))
			eventually(t, "the node may campaign", func() bool { return h.guard.Objection() == nil })
			h.mustTimeoutNow()
			immediately(t, "the node becomes a candidate", func() bool { return h.Term() == term+1 })
			h.mustInstall(term+1, term+1, raft.EncodeConfiguration(members))
			responses := make(chan raft.RPCResponse, 1)
			h.transport.Deliver(hooks{h.Node}, raft.RPC{Command: heartbeatRequest(term + 2), RespChan: make(chan raft.RPCResponse, 1)})
			h.transport.Deliver(hooks{h.Node}, raft.RPC{Command: &raft.TimeoutNowRequest{RPCHeader: heartbeatRequest(0).RPCHeader}, RespChan: responses})
			if response := <-responses; response.Error == nil {
				t.Fatalf("learner accepted TimeoutNow in term %d", term+2)
			}
		}
	})
}

// HF-10.3: a leader that freezes while sending a snapshot must not block the follower's main loop.
func TestFollowerVotesAfterSnapshotStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestNode(t)
		m.configure = withoutEvidence
		m.startEmpty("c-1")
		probe := newRawTransport(t, "c-1")
		to, header := transport.DialAddress("", raft.ServerAddress(m.addr)), heartbeatRequest(0).RPCHeader
		half, frozen := make([]byte, 1<<20), make(chan struct{})
		var sending sync.WaitGroup
		sending.Go(func() {
			data := io.MultiReader(bytes.NewReader(half), readerFunc(func([]byte) (int, error) { <-frozen; return 0, io.EOF }))
			_ = probe.InstallSnapshot("x", to, &raft.InstallSnapshotRequest{
				RPCHeader: header, SnapshotVersion: 1, Term: 5, LastLogIndex: 9, LastLogTerm: 5, Size: int64(2 * len(half)),
				Configuration: raft.EncodeConfiguration(raft.Configuration{}), ConfigurationIndex: 1,
			}, &raft.InstallSnapshotResponse{}, data)
		})
		defer sending.Wait()
		defer close(frozen)
		immediately(t, "the follower reads the snapshot", func() bool {
			files, _ := filepath.Glob(filepath.Join(m.path, datadir.SnapshotDir, "*", snapshot.StateFile))
			return len(files) > 0
		})
		var vote raft.RequestVoteResponse
		err := probe.RequestVote("x", to, &raft.RequestVoteRequest{RPCHeader: header, Term: 6, LeadershipTransfer: true}, &vote)
		if err != nil || !vote.Granted {
			t.Errorf("vote %+v, %v", vote, err)
		}
	})
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(b []byte) (int, error) { return f(b) }
