package transport

import (
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/rollback"
)

// maxBallotDelay is how long a vote may wait for evidence. It is below Timeout, which the candidate applies.
const maxBallotDelay = time.Second

// allowCandidacy returns the reason why this node must not ask a voter for its vote or pre-vote.
func (t *Transport) allowCandidacy(id raft.ServerID, target raft.ServerAddress, term uint64, last rollback.Position) error {
	if t.guard == nil {
		return nil
	}
	peer := rollback.Member{ID: string(id), Address: string(target)}
	return t.guard.Allow(rollback.Ballot{Peer: peer, Term: term, Last: last}, min(t.electionTimeout, maxBallotDelay))
}

// deliverBallot passes a request for a vote or pre-vote to Raft if the guard allows it. A request that has to
// wait for evidence does not hold up other requests.
func (t *Transport) deliverBallot(local Receiver, rpc raft.RPC, header *raft.RPCHeader, b rollback.Ballot) {
	address := string(header.Addr)
	b.Peer = rollback.Member{ID: string(header.ID), Address: address[strings.IndexByte(address, '@')+1:]}
	b.Inbound = true
	deliver := func() {
		header.ID = local.AnyVoter()
		t.enqueue(rpc)
	}
	if t.guard.Allow(b, 0) == nil {
		deliver()
		return
	}
	t.Go(func() {
		if err := t.guard.Allow(b, min(t.electionTimeout, maxBallotDelay)); err != nil {
			rpc.Respond(nil, err)
			return
		}
		deliver()
	})
}

// checkAppend shows an append to the guard, and returns rpc in the form in which Raft should get it.
func (t *Transport) checkAppend(local Receiver, rpc raft.RPC, r *raft.AppendEntriesRequest) (raft.RPC, error) {
	positions := append(make([]rollback.Position, 0, 8), rollback.Position{Term: r.PrevLogTerm, Index: r.PrevLogEntry})
	for _, e := range r.Entries {
		positions = append(positions, rollback.Position{Term: e.Term, Index: e.Index})
	}
	if err := t.guard.CheckLeader(string(r.ID), r.Term, local.Term(), positions...); err != nil {
		return rpc, err
	}
	// The commit index is capped at the end of a request, so it shows that nothing committed is missing only if it
	// is below that end. An entry of the leader's own term shows the same for earlier terms.
	last := positions[len(positions)-1]
	if last.Term != r.Term || len(r.Entries) > 0 && r.LeaderCommitIndex >= last.Index || t.guard.Proven() {
		return rpc, nil
	}
	original, responses := rpc, make(chan raft.RPCResponse, 1)
	rpc.RespChan = responses
	t.Go(func() {
		select {
		case response := <-responses:
			if resp, ok := response.Response.(*raft.AppendEntriesResponse); ok && resp.Success {
				t.guard.CaughtUp(last)
			}
			original.Respond(response.Response, response.Error)
		case <-t.closed:
		}
	})
	return rpc, nil
}

// checkSnapshot shows a snapshot to the guard. A snapshot does not say which entries it replaces, so the guard
// first asks the leader for its history.
func (t *Transport) checkSnapshot(local Receiver, r *raft.InstallSnapshotRequest) error {
	t.guard.Refresh(string(r.ID))
	return t.guard.CheckLeader(string(r.ID), r.Term, local.Term(), rollback.Position{Term: r.LastLogTerm, Index: r.LastLogIndex})
}
