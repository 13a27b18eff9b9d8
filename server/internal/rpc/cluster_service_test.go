package rpc

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/internal/rpctest"
)

type electingNode struct {
	rpctest.Node
	term atomic.Uint64
}

func (n *electingNode) Term() uint64 { return n.term.Load() }

func (n *electingNode) elect(leader string) {
	n.term.Add(1)
	n.SetLeader(leader)
}

// HF-10.3. The call starts in term 1, and the event happens one second later.
func TestAwaitLeader(t *testing.T) {
	type result struct {
		elapsed time.Duration
		term    uint64
		leader  string
		reason  v1.ErrorReason
	}
	noEvent := func(*electingNode, *Services) {}
	for name, c := range map[string]struct {
		leader string
		after  uint64
		event  func(*electingNode, *Services)
		want   result
	}{
		"later term known": {"a", 0, noEvent, result{term: 1, leader: "http://a"}},
		"at the leader":    {"self", 1, noEvent, result{term: 1}},
		"no election":      {"a", 1, noEvent, result{elapsed: awaitLeaderTimeout, term: 1, leader: "http://a"}},
		"election": {"a", 1, func(n *electingNode, _ *Services) { n.elect("b") },
			result{elapsed: time.Second, term: 2, leader: "http://b"}},
		"election without a winner": {"a", 1, func(n *electingNode, _ *Services) { n.elect("") },
			result{elapsed: awaitLeaderTimeout, reason: apierror.NoQuorum}},
		"shutdown": {"a", 1, func(_ *electingNode, s *Services) { s.Stop() },
			result{elapsed: time.Second, reason: apierror.ShuttingDown}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := new(electingNode)
				n.elect(c.leader)
				s := New(Config{NodeID: "self", Node: n, Peers: n, Cluster: func() (string, uint32) { return "c", 1 }})
				defer time.AfterFunc(time.Second, func() { c.event(n, s) }).Stop()
				start := time.Now()
				resp, err := clusterService{s}.AwaitLeader(t.Context(), &v1.AwaitLeaderRequest{AfterTerm: c.after})
				got := result{elapsed: time.Since(start), term: resp.GetCluster().GetTerm(), leader: resp.GetCluster().GetLeader()}
				if err != nil {
					got.reason = apierror.Detail(err).GetReason()
				}
				if got != c.want {
					t.Errorf("got %+v, want %+v", got, c.want)
				}
				if held := s.Budget.Stats().ReservedBytes; held != 0 {
					t.Errorf("%d bytes of the budget were not returned", held)
				}
			})
		})
	}
}
