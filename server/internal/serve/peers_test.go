package serve

import (
	"context"
	"testing"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
)

// After a full restart, the new leader can take seconds to apply its log. Its followers must not
// report ready to a load balancer in that time.
func TestFollowerReadiness(t *testing.T) {
	const applied = 5000
	response := func(index uint64, takingOver bool) *peerv1.DescribeResponse {
		return &peerv1.DescribeResponse{AppliedIndex: index, TakingOver: takingOver}
	}
	for name, test := range map[string]struct {
		leader peer
		maxLag int64
		reason string
	}{
		"caught up":      {peer{response(applied, false), true}, 0, ""},
		"lag at startup": {peer{response(applied+1, false), true}, 0, "applied index is 1 behind the leader"},
		"lag at limit":   {peer{response(applied+maxReadyLag, false), true}, maxReadyLag, ""},
		"lag over limit": {peer{response(applied+maxReadyLag+1, false), true}, maxReadyLag, "applied index is 1025 behind the leader"},
		"new leader":     {peer{response(100, true), true}, 0, "leader is applying entries from earlier terms"},
		"never polled":   {peer{}, 0, "leader is not responding"},
		"poll failed":    {peer{response(applied, false), false}, 0, "leader is not responding"},
	} {
		if reason := test.leader.notReadyReason(applied, test.maxLag); reason != test.reason {
			t.Errorf("%s: %q, want %q", name, reason, test.reason)
		}
	}
}

// Otherwise a client could make a healthy follower fail /readyz by cancelling GetStatus.
func TestCancelledPollKeepsMembersReachable(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 2, raftnode.LAN)
	leader, follower := nodes[0].NodeID(), nodes[1]
	waitFor(t, "the follower is ready", follower.Ready)
	follower.cancelBackground() // stop background polls
	follower.tasks.Wait()
	follower.peers.recordPoll(leader, &peerv1.DescribeResponse{NodeId: leader}, nil)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	members{follower}.Status(ctx, &v1.GetStatusResponse{Stamp: &v1.Stamp{}})
	if known, _ := follower.peers.get(leader); !known.reachable {
		t.Error("leader was marked unreachable")
	}
}

// HF-10.5: a diverged node that also responds at another member's address could otherwise outvote a
// correct node.
func TestFetchHashesRejectsWrongNode(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 2, raftnode.LAN)
	for id, wantOK := range map[string]bool{nodes[1].NodeID(): true, "n-elsewhere": false} {
		_, err := nodes[0].fetchHashes(t.Context(), raftnode.Member{ID: id, Address: nodes[1].PeerAddr()})
		if (err == nil) != wantOK {
			t.Errorf("%s: %v", id, err)
		}
	}
}
