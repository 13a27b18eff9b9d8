package transport

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func TestProgress(t *testing.T) {
	logs := func(term uint64, from, to uint64) (l []*raft.Log) {
		for i := from; i <= to; i++ {
			l = append(l, &raft.Log{Index: i, Term: term})
		}
		return l
	}
	leads := func(uint64, raft.ServerID, raft.ServerAddress) bool { return true }
	matched := func(term, match uint64) *Progress {
		f := newProgress("b")
		f.endRequest(&raft.AppendEntriesRequest{Term: term, PrevLogEntry: match}, true)
		return f
	}
	t.Run("lagging follower gets no early entries", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			if f := matched(3, 9); f.queueEntries("b:1", Position{10, 3}, logs(3, 11, 11)) {
				t.Error("sender was started")
			}
		})
	})
	t.Run("match from another term gets no early entries", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			if f := matched(3, 10); f.queueEntries("b:1", Position{10, 3}, logs(4, 11, 11)) {
				t.Error("sender was started")
			}
		})
	})
	t.Run("queued entries are sent in order", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := matched(3, 10)
			if !f.queueEntries("b:1", Position{10, 2}, logs(3, 11, 11)) || f.queueEntries("b:1", Position{11, 3}, logs(3, 12, 13)) {
				t.Fatal("want exactly one sender to start")
			}
			args, _ := f.nextRequest(leads)
			if args == nil || args.PrevLogEntry != 10 || args.PrevLogTerm != 2 || len(args.Entries) != 3 {
				t.Fatalf("unexpected request %+v", args)
			}
			f.queueEntries("b:1", Position{13, 3}, logs(3, 14, 14))
			f.endRequest(args, true)
			args, _ = f.nextRequest(leads)
			if args == nil || args.PrevLogEntry != 13 || args.PrevLogTerm != 3 {
				t.Fatalf("second request = %+v, want one after index 13", args)
			}
			f.endRequest(args, true)
			args, _ = f.nextRequest(leads)
			if args != nil || f.senderRunning {
				t.Fatalf("got request %+v, want none and a stopped sender", args)
			}
		})
	})
	t.Run("entries that Raft already sent are skipped", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := matched(3, 10)
			f.queueEntries("b:1", Position{10, 3}, logs(3, 11, 12))
			f.endRequest(&raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 10, Entries: logs(3, 11, 11)}, true)
			if args, _ := f.nextRequest(leads); args == nil || args.PrevLogEntry != 11 || args.PrevLogTerm != 3 || len(args.Entries) != 1 {
				t.Errorf("unexpected request %+v", args)
			}
		})
	})
	t.Run("rejection clears the queue", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := matched(3, 10)
			f.queueEntries("b:1", Position{10, 3}, logs(3, 11, 11))
			args, _ := f.nextRequest(leads)
			f.queueEntries("b:1", Position{11, 3}, logs(3, 12, 12))
			f.endRequest(args, false)
			if args, _ := f.nextRequest(leads); args != nil {
				t.Errorf("got request %+v after a rejection", args)
			}
		})
	})
	t.Run("deposed leader sends nothing", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := matched(3, 10)
			f.queueEntries("b:1", Position{10, 3}, logs(3, 11, 11))
			if args, _ := f.nextRequest(func(uint64, raft.ServerID, raft.ServerAddress) bool { return false }); args != nil {
				t.Errorf("unexpected request %+v", args)
			}
		})
	})
	t.Run("response is synthesized only from a recent covering acknowledgement", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := matched(3, 12)
			var resp raft.AppendEntriesResponse
			req := &raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 10, PrevLogTerm: 3, Entries: logs(3, 11, 12)}
			if !f.beginRequest(req, &resp) || !resp.Success || resp.Term != 3 {
				t.Errorf("got response %+v, want a synthesized success", resp)
			}
			for name, r := range map[string]*raft.AppendEntriesRequest{
				"a newer commit index": {Term: 3, PrevLogEntry: 12, PrevLogTerm: 3, LeaderCommitIndex: 12},
				"more entries":         {Term: 3, PrevLogEntry: 12, PrevLogTerm: 3, Entries: logs(3, 13, 13)},
				"another term":         {Term: 4, PrevLogEntry: 11, PrevLogTerm: 3, Entries: logs(4, 12, 12)},
			} {
				if f := matched(3, 12); f.beginRequest(r, &resp) {
					t.Errorf("synthesized a response to a request with %s", name)
				}
			}
			f = matched(3, 12)
			f.lastResponse = time.Now().Add(-2 * maxResponseAge)
			if f.beginRequest(req, &resp) {
				t.Error("synthesized a response from an expired acknowledgement")
			}
		})
	})
	t.Run("rejection resets match", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := matched(3, 12)
			f.endRequest(&raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 12}, false)
			f.recordHeartbeat(3)
			var resp raft.AppendEntriesResponse
			if f.beginRequest(&raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 5, Entries: logs(3, 6, 7)}, &resp) {
				t.Error("synthesized a response after a rejection")
			}
		})
	})
	t.Run("unchanged commit index is not resent", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := matched(3, 12)
			commitOnly := &raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 12, PrevLogTerm: 3, LeaderCommitIndex: 12}
			var resp raft.AppendEntriesResponse
			check := func(what string, want bool) {
				t.Helper()
				if got := f.beginRequest(commitOnly, &resp); got != want {
					t.Errorf("%s: synthesized = %v", what, got)
				} else if !got {
					f.endRequest(commitOnly, true)
				}
			}
			check("the first time", false)
			check("again", true)
			f.resetAckedCommit()
			check("after an error", false)
			f.ackedCommitAt = time.Now().Add(-2 * commitResendInterval)
			check("after the resend interval", false)
			f.lastResponse = time.Now().Add(-2 * maxResponseAge)
			check("unresponsive follower", false)
			f.lastResponse = time.Now().Add(-2 * maxResponseAge)
			f.recordHeartbeat(3)
			check("after a heartbeat", true)
			f.endRequest(&raft.AppendEntriesRequest{Term: 4, PrevLogEntry: 12, LeaderCommitIndex: 20}, true)
			commitOnly.Term, commitOnly.LeaderCommitIndex = 4, 13
			check("commit index beyond match", false)
		})
	})
}

func TestResumeIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _ := newTestTransport(t, "a")
		b, port := newTestTransport(t, "b")
		leads := func(uint64, raft.ServerID, raft.ServerAddress) bool { return true }
		a.node = fakeNode{leads: leads}
		f := a.Progress("b")
		want := func(what string, index uint64) {
			t.Helper()
			if got := f.ResumeIndex(3); got != index || f.ResumeIndex(4) != 0 {
				t.Errorf("%s: got %d, want %d; next term: got %d, want 0", what, got, index, f.ResumeIndex(4))
			}
		}
		for _, accepted := range []bool{false, true} {
			sent := make(chan error)
			go func() {
				request := &raft.InstallSnapshotRequest{Term: 3, LastLogIndex: 40}
				sent <- a.InstallSnapshot("b", raft.ServerAddress(port.Addr()), request, new(raft.InstallSnapshotResponse), &bytes.Buffer{})
			}()
			rpc := <-b.NetworkTransport.Consumer()
			want("snapshot in transit", 40)
			rpc.Respond(&raft.InstallSnapshotResponse{Success: accepted}, nil)
			if err := <-sent; err != nil {
				t.Fatal(err)
			}
			if !accepted {
				want("snapshot rejected", 0)
			}
		}
		want("snapshot accepted", 40)
		f.endRequest(appendRequest(3, 41), true)
		want("after an append", 41)
		time.Sleep(Timeout)
		want("unresponsive follower", 0)
	})
}
