package transport

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// A pre-vote is retried only if the voter still knows a leader, and only until the election times
// out or the node stops.
func TestPreVoteRetries(t *testing.T) {
	const short, endless = 3 * time.Second, time.Hour
	for name, c := range map[string]struct {
		response raft.RequestPreVoteResponse
		timing   time.Duration
		stopped  bool
		asked    int32
	}{
		"knows a leader":     {response: raft.RequestPreVoteResponse{Term: 3}, timing: short, asked: 3},
		"grants":             {response: raft.RequestPreVoteResponse{Term: 4, Granted: true}, timing: short, asked: 1},
		"has a longer log":   {response: raft.RequestPreVoteResponse{Term: 4}, timing: short, asked: 1},
		"has a later term":   {response: raft.RequestPreVoteResponse{Term: 5}, timing: short, asked: 1},
		"local node stopped": {response: raft.RequestPreVoteResponse{Term: 3}, timing: endless, stopped: true, asked: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a, _ := newTestTransport(t, "a")
				b, port := newTestTransport(t, "b")
				stopped := make(chan struct{})
				if c.stopped {
					close(stopped)
				}
				a.electionTimeout, a.preVoteInterval, a.stopped = c.timing, c.timing/3, stopped
				var asked atomic.Int32
				go func() {
					for {
						select {
						case rpc := <-b.NetworkTransport.Consumer():
							asked.Add(1)
							rpc.Respond(&c.response, nil)
						case <-b.closed:
							return
						}
					}
				}()
				var resp raft.RequestPreVoteResponse
				err := a.RequestPreVote("b", raft.ServerAddress(port.Addr()), &raft.RequestPreVoteRequest{Term: 4}, &resp)
				if err != nil || asked.Load() != c.asked || resp.Term != c.response.Term || resp.Granted != c.response.Granted {
					t.Errorf("got %d requests, want %d: %+v, %v", asked.Load(), c.asked, resp, err)
				}
			})
		})
	}
}

// Raft compares the decoded address with that of its known leader.
func TestDecodePeerStripsNodeID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr, _ := newTestTransport(t, "a")
		for _, encoded := range []raft.ServerAddress{"n1:7481", DialAddress("a", "n1:7481")} {
			if got := tr.DecodePeer([]byte(encoded)); got != "n1:7481" {
				t.Errorf("DecodePeer(%q) = %q", encoded, got)
			}
		}
	})
}
