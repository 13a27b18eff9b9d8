package transport

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

func TestQueueCommitNotifiesCaughtUpFollowerOnce(t *testing.T) {
	leads := func(uint64, raft.ServerID, raft.ServerAddress) bool { return true }
	matched := func(term, index, commit uint64) *Progress {
		f := newProgress("b")
		f.endRequest(&raft.AppendEntriesRequest{Term: term, PrevLogEntry: index, LeaderCommitIndex: commit}, true)
		return f
	}
	for name, f := range map[string]*Progress{
		"that knows the commit index": matched(3, 10, 10),
		"that lacks the entry":        matched(3, 9, 9),
		"matched in another term":     matched(2, 12, 9),
		"that has never responded":    newProgress("b"),
	} {
		f.queueCommit("b:1", Position{10, 3})
		if args, _ := f.nextRequest(leads); args != nil || f.senderRunning {
			t.Errorf("follower %s: got request %+v, want none", name, args)
		}
	}

	f := matched(3, 11, 8)
	if !f.queueCommit("b:1", Position{10, 3}) || f.queueCommit("b:1", Position{9, 3}) {
		t.Fatal("want exactly one sender to start")
	}
	args, _ := f.nextRequest(leads)
	if args == nil || args.Term != 3 || args.PrevLogEntry != 10 || args.PrevLogTerm != 3 || len(args.Entries) > 0 {
		t.Fatalf("unexpected request %+v", args)
	}
	f.endRequest(args, true)

	f.queueCommit("b:1", Position{11, 3})
	f.queueEntries("b:1", Position{11, 3}, []*raft.Log{{Index: 12, Term: 3}})
	args, _ = f.nextRequest(leads)
	if args == nil || len(args.Entries) != 1 {
		t.Fatalf("got request %+v, want one entry", args)
	}
	f.endRequest(args, true)
	args, _ = f.nextRequest(leads)
	if args != nil {
		t.Errorf("got request %+v after the entry, want none", args)
	}

	f.queueCommit("b:1", Position{12, 3})
	args, _ = f.nextRequest(func(uint64, raft.ServerID, raft.ServerAddress) bool { return false })
	if args != nil {
		t.Errorf("deposed leader built request %+v", args)
	}
}

// A leader can be deposed after nextRequest has checked its leadership. The commit index that it
// then reads may belong to the new leader, so the request must not be sent.
func TestSenderRechecksLeadershipAfterReadingCommitIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, depose := range []bool{false, true} {
			a, _ := newTestTransport(t, "a")
			b, port := newTestTransport(t, "b")
			deposed := false
			a.node = fakeNode{
				leads:         func(uint64, raft.ServerID, raft.ServerAddress) bool { return !deposed },
				onCommitIndex: func() { deposed = depose },
			}
			var received atomic.Bool
			b.Go(func() {
				select {
				case rpc := <-b.NetworkTransport.Consumer():
					received.Store(true)
					rpc.Respond(&raft.AppendEntriesResponse{Term: 3, Success: true}, nil)
				case <-b.closed:
				}
			})
			p := a.Progress("b")
			p.endRequest(appendRequest(3, 10), true)
			if !p.queueEntries(raft.ServerAddress(port.Addr()), Position{10, 3}, appendRequest(3, 11).Entries) {
				t.Fatal("entry was not queued")
			}
			a.runSender(p)
			if received.Load() == depose {
				t.Errorf("deposed = %v, request sent = %v", depose, received.Load())
			}
		}
	})
}
