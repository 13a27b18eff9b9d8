package membership

import (
	"context"
	"testing"
	"testing/synctest"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// Otherwise a client could make a healthy follower fail /readyz by cancelling GetStatus.
func TestCancelledPollKeepsMembersReachable(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		nodes := startVoters(t, 2)
		leader, follower := nodes[0].node.ID(), nodes[1]
		follower.peers.recordPoll(leader, &peerv1.DescribeResponse{NodeId: leader}, 0, nil)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		follower.Status(ctx, &v1.GetStatusResponse{Stamp: &v1.Stamp{}})
		if known, _ := follower.peers.get(leader); !known.reachable {
			t.Error("leader was marked unreachable")
		}
	})
}
