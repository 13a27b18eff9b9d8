package raftnode

import (
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

func TestAppendToNonVoterIsExtendedToCommitIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := newTestNode(t)
		leader.mustStart(true)
		leader.waitLeading()
		for proposal := range uint64(3 * maxAppendEntries) {
			if err := leader.propose(proposal + 1); err != nil {
				t.Fatal(err)
			}
		}
		const committed = 2 * maxAppendEntries
		for id, want := range map[string]int{leader.ID(): maxAppendEntries, "non-voter": committed} {
			args := &raft.AppendEntriesRequest{LeaderCommitIndex: committed}
			for i := range uint64(maxAppendEntries) {
				args.Entries = append(args.Entries, &raft.Log{Index: i + 1})
			}
			hooks{leader.Node}.ExtendAppend(raft.ServerID(id), args)
			if got := len(args.Entries); got != want || args.Entries[got-1].Index != uint64(want) {
				t.Errorf("append to %s has %d entries up to index %d, want %d", id, got, args.Entries[got-1].Index, want)
			}
		}
		follower := newTestNode(t)
		follower.join(leader)
		waitForConvergence(t, []*testNode{leader, follower})
	})
}
