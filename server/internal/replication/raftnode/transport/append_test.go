package transport

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

func TestLargeAppendIsSentInChunks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _ := newTestTransport(t, "a")
		b, port := newTestTransport(t, "b")
		request := heartbeatRequest(5)
		request.PrevLogEntry, request.PrevLogTerm, request.LeaderCommitIndex = 10, 2, 14
		for i, size := range []int{maxChunkBytes / 2, maxChunkBytes / 2, 2 * maxChunkBytes, 1, 1} {
			request.Entries = append(request.Entries, &raft.Log{Index: uint64(11 + i), Term: uint64(2 + i/2), Data: make([]byte, size)})
		}
		type chunk struct{ prev, prevTerm, last, commit uint64 }
		all := []chunk{{10, 2, 12, 12}, {12, 2, 13, 13}, {13, 3, 15, 14}}
		var deposed atomic.Bool
		leads := func(uint64, raft.ServerID, raft.ServerAddress) bool { return !deposed.Load() }
		a.node = fakeNode{leads: leads}
		for _, rejected := range []int{0, 1, 2, -1} {
			var resp raft.AppendEntriesResponse
			sent := make(chan error, 1)
			go func() { sent <- a.AppendEntries("b", raft.ServerAddress(port.Addr()), request, &resp) }()
			var got []chunk
			for finished := false; !finished; {
				select {
				case rpc := <-b.NetworkTransport.Consumer():
					r := rpc.Command.(*raft.AppendEntriesRequest)
					rpc.Respond(&raft.AppendEntriesResponse{Term: 5, Success: len(got) != rejected}, nil)
					got = append(got, chunk{r.PrevLogEntry, r.PrevLogTerm, r.Entries[len(r.Entries)-1].Index, r.LeaderCommitIndex})
				case err := <-sent:
					finished = true
					if err != nil {
						t.Fatal(err)
					}
				}
			}
			want := all
			if rejected >= 0 {
				want = all[:rejected+1]
			}
			if !slices.Equal(got, want) || resp.Success != (rejected < 0) {
				t.Errorf("rejecting chunk %d: sent %v, want %v; success: %v", rejected, got, want, resp.Success)
			}
		}

		deposed.Store(true)
		request.Term++ // otherwise the request would be redundant
		go respondOnce(b, raft.AppendEntriesResponse{Term: 6, Success: true})
		err := a.AppendEntries("b", raft.ServerAddress(port.Addr()), request, new(raft.AppendEntriesResponse))
		if !errors.Is(err, errAppendAborted) {
			t.Errorf("deposed leader: got %v, want errAppendAborted", err)
		}
	})
}

func TestHeartbeatsGoThroughTheMainLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _ := newTestTransport(t, "a")
		b, port := newTestTransport(t, "b")
		var fastPath atomic.Bool
		b.SetHeartbeatHandler(func(rpc raft.RPC) {
			fastPath.Store(true)
			rpc.Respond(&raft.AppendEntriesResponse{Success: true}, nil)
		})
		go respondOnce(b, raft.AppendEntriesResponse{Term: 3, Success: true})
		var resp raft.AppendEntriesResponse
		if err := a.AppendEntries("b", raft.ServerAddress(port.Addr()), heartbeatRequest(3), &resp); err != nil {
			t.Fatal(err)
		}
		if fastPath.Load() || resp.Term != 3 {
			t.Errorf("fast path used: %v, response: %+v", fastPath.Load(), resp)
		}
	})
}

// Raft counts any heartbeat response as contact, even one from a newer term.
func TestHeartbeatFailsOnNewerTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _ := newTestTransport(t, "a")
		b, port := newTestTransport(t, "b")
		for _, c := range []struct {
			req  *raft.AppendEntriesRequest
			term uint64
			fail bool
		}{
			{heartbeatRequest(3), 3, false}, {heartbeatRequest(3), 2, false}, {heartbeatRequest(3), 4, true},
			{appendRequest(3, 10), 4, false}, // Raft checks the term of other appends itself
		} {
			go respondOnce(b, raft.AppendEntriesResponse{Term: c.term})
			var resp raft.AppendEntriesResponse
			err := a.AppendEntries("b", raft.ServerAddress(port.Addr()), c.req, &resp)
			if (err != nil) != c.fail {
				t.Errorf("request term %d, response term %d: error %v", c.req.Term, c.term, err)
			}
		}
	})
}

func TestPipeliningIsDisabled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, port := newTestTransport(t, "a")
		_, err := a.AppendEntriesPipeline("b", raft.ServerAddress(port.Addr()))
		if !errors.Is(err, raft.ErrPipelineReplicationNotSupported) {
			t.Errorf("unexpected error value: %v", err)
		}
	})
}

// If the dial error reached Raft, it would back off for up to 10s.
func TestAppendRetriesUntilPeerIsReachable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _ := newTestTransport(t, "a")
		address := network.FreeAddr() // nothing listens here yet
		asked := make(chan struct{}, 100)
		leads := func(term uint64, id raft.ServerID, at raft.ServerAddress) bool {
			asked <- struct{}{}
			return term == 3 && id == "b" && string(at) == address
		}
		a.node = fakeNode{leads: leads}
		sent := make(chan error, 1)
		go func() {
			var resp raft.AppendEntriesResponse
			sent <- a.AppendEntries("b", raft.ServerAddress(address), appendRequest(3, 10), &resp)
		}()
		for range 3 {
			<-asked
		}
		b, port := newTestTransportAt(t, "b", address)
		respondOnce(b, raft.AppendEntriesResponse{Term: 3, Success: true})
		if err := <-sent; err != nil {
			t.Fatal(err)
		}
		if got := a.Progress("b").Match(3); got != 10 {
			t.Errorf("Match = %d, want 10", got)
		}
		if got := a.Progress("b").Match(4); got != 0 {
			t.Errorf("Match in another term = %d, want 0", got)
		}
		var resp raft.AppendEntriesResponse
		_ = b.Close()
		_ = port.Close()
		a.CloseStreams()
		if err := a.AppendEntries("b", raft.ServerAddress(address), appendRequest(2, 10), &resp); err == nil {
			t.Error("append succeeded for a term that the node does not lead")
		}
		if err := a.AppendEntries("b", raft.ServerAddress(address), heartbeatRequest(3), &resp); err == nil {
			t.Error("heartbeat to a closed port succeeded")
		}
	})
}

func TestAppendStopsRetryingOldAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _ := newTestTransport(t, "a")
		old := raft.ServerAddress(network.FreeAddr())
		asked := 0
		leads := func(_ uint64, _ raft.ServerID, at raft.ServerAddress) bool {
			asked++
			return at == old && asked < 3 // the address changes at the third attempt
		}
		a.node = fakeNode{leads: leads}
		var resp raft.AppendEntriesResponse
		if err := a.AppendEntries("b", old, appendRequest(3, 10), &resp); err == nil || asked != 3 {
			t.Errorf("got %d attempts and error %v, want 3 and an error", asked, err)
		}
	})
}
