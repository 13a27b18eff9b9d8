package raftnode

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"
)

// sendSnapshot sends the newest snapshot of one member to another by hand, in the name of the leader of a term. That it ends with an
// entry of that term is not checked by anybody.
func sendSnapshot(t *testing.T, from, to *member, term uint64) (index uint64) {
	t.Helper()
	metas, err := from.snaps.List()
	if err != nil {
		t.Fatal(err)
	}
	meta, state, err := from.snaps.Open(metas[0].ID)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = state.Close() }()
	var answer raft.InstallSnapshotResponse
	err = newProbe(t, to.ClusterID()).InstallSnapshot("x", at("", raft.ServerAddress(to.addr)), &raft.InstallSnapshotRequest{
		RPCHeader: heartbeatOf(0).RPCHeader, SnapshotVersion: meta.Version, Term: term, LastLogIndex: meta.Index, LastLogTerm: term,
		Size: meta.Size, Configuration: raft.EncodeConfiguration(meta.Configuration), ConfigurationIndex: meta.ConfigurationIndex,
	}, &answer, state)
	if err != nil || !answer.Success {
		t.Fatalf("the snapshot is answered by %+v, %v", answer, err)
	}
	return meta.Index
}

// HF-10.1 A request that had timed out arrived after changes of the members, with no command in between. The follower went back to
// the members of the snapshot for good, and could be elected by two of five, beside the leader of the other three.
func TestALateSnapshotTakesNoMembersBack(t *testing.T) {
	members := threeNodes(t, nil)
	leader, follower := members[0], members[1]
	if err := errors.Join(leader.Snapshot(t.Context()), leader.AddLearner(t.Context(), "n-new", "127.0.0.1:1")); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the follower has heard of it", func() bool { return len(follower.Members()) == 4 })
	sendSnapshot(t, leader, follower, follower.Term())
	if got := follower.Members(); len(got) != 4 {
		t.Errorf("members: %v", got)
	}
}

// HF-10.1 A lost branch that went beyond the end of a snapshot stayed in the log. What it had below was taken for committed from then
// on, and if the next snapshot was a newer one, for ever. If it was the same, the node had to be started anew.
func TestALostBranchGoesThatReachesBeyondASnapshot(t *testing.T) {
	const lost, won = 5, 6 // terms
	source, m := withSnapshot(t), newMember(t)
	m.startEmpty(source.ClusterID())
	send := func(term, after, upTo uint64) {
		t.Helper()
		request := heartbeatOf(term)
		request.PrevLogEntry, request.PrevLogTerm = after, term
		for i := after + 1; i <= upTo; i++ {
			request.Entries = append(request.Entries, &raft.Log{Index: i, Term: term, Type: raft.LogNoop})
		}
		var answer raft.AppendEntriesResponse
		err := newProbe(t, source.ClusterID()).AppendEntries("x", at("", raft.ServerAddress(m.addr)), request, &answer)
		if err != nil || !answer.Success {
			t.Fatalf("the append after %d is answered by %+v, %v", after, answer, err)
		}
	}
	send(lost, 0, 20)
	end := sendSnapshot(t, source, m, won)
	sendSnapshot(t, source, m, won) // the answer was lost
	for _, restarted := range []bool{false, true} {
		if restarted {
			m.kill()
			m.mustStart(false)
		}
		send(won, end, end+1)
		for i := range uint64(21) {
			var l raft.Log
			if has := m.logs.GetLog(i, &l) == nil; has != (i == end+1) || has && l.Term != won {
				t.Errorf("started anew: %v; entry %d is there: %v, of term %d", restarted, i, has, l.Term)
			}
		}
	}
}
