package membership

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
)

// HF-10.14
func TestFollowerURLs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		nodes := startVoters(t, 2)
		leader, id := nodes[0], nodes[1].node.ID()
		leader.config.ClientURL = "http://leader"
		learner := startManager(t, leader)
		waitFor(t, "a learner", func() bool { return leader.Add(t.Context(), learner.node.ID(), learner.port.Addr()) == nil })
		leader.peers.recordPoll(learner.node.ID(), &peerv1.DescribeResponse{NodeId: learner.node.ID(), ClientUrl: "http://learner", Ready: true}, 0, nil)

		resp := &peerv1.DescribeResponse{NodeId: id, ClientUrl: "http://f"}
		respond := func(roundTrip time.Duration) { leader.peers.recordPoll(id, resp, roundTrip, nil) }
		want := func(when string, urls ...string) {
			t.Helper()
			if got := leader.FollowerURLs(); !slices.Equal(got, urls) {
				t.Errorf("%s: got %q, want %q", when, got, urls)
			}
		}
		want("never polled")
		respond(maxFollowerRoundTrip + 1)
		want("far away")
		respond(maxFollowerRoundTrip)
		want("catching up", "")
		resp.Ready = true
		respond(time.Second)
		want("ready, but slow under load", "http://f")
		leader.peers.recordPoll(id, nil, 0, errors.New("timeout"))
		want("after one failed poll", "http://f")

		known := leader.peers.known[id]
		known.readyAt = known.readyAt.Add(-readyGracePeriod)
		leader.peers.known[id] = known
		want("cut off", "")

		resp.Shutdown = peerv1.Shutdown_SHUTDOWN_WAITING
		respond(0)
		want("stopping", "")
		resp = &peerv1.DescribeResponse{NodeId: id, ClientUrl: "http://leader", Ready: true}
		respond(0)
		want("behind the leader's load balancer")
		resp = &peerv1.DescribeResponse{NodeId: id, ClientUrl: "http://f", Ready: true, PeerAddress: "elsewhere:1"}
		respond(time.Second)
		want("moved far away")
	})
}
