package raftnode

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// Followers learned that an entry was committed with the next one, or 15 to 30 ms later. Here Raft would take an hour.
func TestFollowersApplyWhatIsAnnounced(t *testing.T) {
	members := threeNodes(t, nil)
	for _, m := range members {
		m.kill()
		m.time.Commit = time.Hour
	}
	for _, m := range members {
		m.mustStart(false)
	}
	for proposal := uint64(100); proposal < 110; proposal++ {
		var leader *member
		eventually(t, "all have an entry", func() bool {
			leader = leaderOf(t, members)
			return leader.propose(proposal) == nil
		})
		for _, m := range members {
			eventually(t, "a follower applies the last entry", func() bool {
				leader.Announce() // again, for one that did not have it yet
				_, applied := m.seen.find(proposal)
				return applied
			})
		}
	}
}

func TestWhatIsUrgentIsToldOnceToWhoHasIt(t *testing.T) {
	leads := func(uint64, raft.ServerID, raft.ServerAddress) bool { return true }
	having := func(term, index, told uint64) *follower {
		f := newFollower("b")
		f.end(&raft.AppendEntriesRequest{Term: term, PrevLogEntry: index, LeaderCommitIndex: told}, true)
		return f
	}
	for name, f := range map[string]*follower{
		"that knows it":           having(3, 10, 10),
		"that lacks the entry":    having(3, 9, 9),
		"of another term":         having(2, 12, 9),
		"that has never answered": newFollower("b"),
	} {
		f.urge("b:1", position{10, 3})
		if args, _ := f.next(leads); args != nil || f.sender {
			t.Errorf("a follower %s is sent %+v", name, args)
		}
	}

	f := having(3, 11, 8)
	if !f.urge("b:1", position{10, 3}) || f.urge("b:1", position{9, 3}) {
		t.Fatal("one sender was wanted")
	}
	args, _ := f.next(leads)
	if args == nil || args.Term != 3 || args.PrevLogEntry != 10 || args.PrevLogTerm != 3 || len(args.Entries) > 0 {
		t.Fatalf("sends %+v", args)
	}
	f.end(args, true)

	f.urge("b:1", position{11, 3})
	f.add("b:1", position{11, 3}, []*raft.Log{{Index: 12, Term: 3}})
	if args, _ = f.next(leads); args == nil || len(args.Entries) != 1 {
		t.Fatalf("with an entry to send, sends %+v", args)
	}
	f.end(args, true)
	if args, _ = f.next(leads); args != nil {
		t.Errorf("after that sends %+v", args)
	}

	f.urge("b:1", position{12, 3})
	if args, _ = f.next(func(uint64, raft.ServerID, raft.ServerAddress) bool { return false }); args != nil {
		t.Errorf("a leader that was replaced sends %+v", args)
	}
}
