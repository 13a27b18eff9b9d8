package serve

import (
	"context"
	"testing"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/raftnode"
)

// After all nodes were killed the new leader may need seconds for what the log holds. Meanwhile none of them serves,
// and a load balancer must not hear that its followers do.
func TestFollowersAreReadyWhenTheirLeaderServes(t *testing.T) {
	const applied = 5000
	says := func(index uint64, takingOver bool) *peerv1.DescribeResponse {
		return &peerv1.DescribeResponse{AppliedIndex: index, TakingOver: takingOver}
	}
	for name, test := range map[string]struct {
		leader peer
		mayLag int64
		why    string
	}{
		"it serves":                       {peer{says(applied, false), true}, 0, ""},
		"one ahead of a node that starts": {peer{says(applied+1, false), true}, 0, "the node lacks 1 of the leader's entries"},
		"a little ahead":                  {peer{says(applied+readyBehind, false), true}, readyBehind, ""},
		"far ahead":                       {peer{says(applied+readyBehind+1, false), true}, readyBehind, "the node lacks 1025 of the leader's entries"},
		"it applies what came first":      {peer{says(100, true), true}, 0, "the leader is taking over"},
		"nothing was heard":               {peer{}, 0, "the leader has not answered yet"},
		"it does not answer now":          {peer{says(applied, false), false}, 0, "the leader has not answered yet"},
	} {
		if why := test.leader.unready(applied, test.mayLag); why != test.why {
			t.Errorf("%s: %q, want %q", name, why, test.why)
		}
	}
}

// A client that left while the status was put together made a healthy follower unready for a second.
func TestCallerWhoLeavesSaysNothingAboutMembers(t *testing.T) {
	nodes := startNodes(t, 2, raftnode.LAN)
	leader, follower := nodes[0].NodeID(), nodes[1]
	soon(t, "the follower is ready", follower.Ready)
	follower.halt() // from here on nobody else asks
	follower.tasks.Wait()
	follower.peers.note(leader, &peerv1.DescribeResponse{NodeId: leader}, nil)
	ctx, leave := context.WithCancel(t.Context())
	leave()
	members{follower}.Status(ctx, &v1.GetStatusResponse{Stamp: &v1.Stamp{}})
	if known, _ := follower.peers.get(leader); !known.reachable {
		t.Error("the leader is taken for unreachable")
	}
}

// HF-10.5 One that has gone wrong, and is at the address of another member too, would outvote a node that is right.
func TestStateHashesOfAnotherNodeAreNotTaken(t *testing.T) {
	nodes := startNodes(t, 2, raftnode.LAN)
	for id, taken := range map[string]bool{nodes[1].NodeID(): true, "n-elsewhere": false} {
		_, err := nodes[0].askHashes(t.Context(), raftnode.Member{ID: id, Address: nodes[1].PeerAddr()})
		if (err == nil) != taken {
			t.Errorf("%s: %v", id, err)
		}
	}
}
