package rpc

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

type electingNode struct {
	follower
	term atomic.Uint64
}

func (n *electingNode) Term() uint64 { return n.term.Load() }

func (n *electingNode) elect(leader string) {
	n.term.Add(1)
	n.leaderIs(leader)
}

// HF-10.3. The call starts in term 1, and the event happens one second later.
func TestAwaitLeader(t *testing.T) {
	type result struct {
		took   time.Duration
		term   uint64
		leader string
		reason v1.ErrorReason
	}
	nothing := func(*electingNode, *Services) {}
	for name, c := range map[string]struct {
		leader string
		after  uint64
		event  func(*electingNode, *Services)
		want   result
	}{
		"later term known": {"a", 0, nothing, result{term: 1, leader: "http://a"}},
		"at the leader":    {"self", 1, nothing, result{term: 1}},
		"no election":      {"a", 1, nothing, result{took: awaitLeaderTimeout, term: 1, leader: "http://a"}},
		"election": {"a", 1, func(n *electingNode, _ *Services) { n.elect("b") },
			result{took: time.Second, term: 2, leader: "http://b"}},
		"election without a winner": {"a", 1, func(n *electingNode, _ *Services) { n.elect("") },
			result{took: awaitLeaderTimeout, reason: v1.ErrorReason_ERROR_REASON_NO_QUORUM}},
		"shutdown": {"a", 1, func(_ *electingNode, s *Services) { s.Stop() },
			result{took: time.Second, reason: v1.ErrorReason_ERROR_REASON_SHUTTING_DOWN}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := new(electingNode)
				n.elect(c.leader)
				s := New(Config{NodeID: "self", Node: n, Peers: n, Cluster: func() (string, uint32) { return "c", 1 }})
				defer time.AfterFunc(time.Second, func() { c.event(n, s) }).Stop()
				start := time.Now()
				res, err := clusterService{s}.AwaitLeader(t.Context(), &v1.AwaitLeaderRequest{AfterTerm: c.after})
				got := result{took: time.Since(start), term: res.GetCluster().GetTerm(), leader: res.GetCluster().GetLeader()}
				if err != nil {
					got.reason = s.peerError(err).GetReason()
				}
				if got != c.want {
					t.Errorf("got %+v, want %+v", got, c.want)
				}
				if held := s.Budget.staying.Load(); held != 0 {
					t.Errorf("%d bytes of the budget were not returned", held)
				}
			})
		})
	}
}
