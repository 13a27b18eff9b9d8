package serve_test

import (
	"slices"
	"testing"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/holdfasttest"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

// Right after a transfer, the new leader is still starting its term and the third node may not know
// it. The next transfer must wait instead of failing.
func TestBackToBackLeadershipTransfers(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		cluster := startCluster(t)
		var clients []*client
		for _, url := range cluster.URLs() {
			clients = append(clients, newClient(t, url))
		}
		for i := range 9 {
			if _, err := clients[i%3].cluster.TransferLeadership(t.Context(), &v1.TransferLeadershipRequest{}); err != nil {
				t.Fatalf("transfer %d: %v", i, err)
			}
		}
	})
}

func TestTransferFailsOnSingleNode(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		c := newClient(t, startServer(t).URL())
		_, err := c.cluster.TransferLeadership(t.Context(), &v1.TransferLeadershipRequest{})
		if got := errorDetail(t, err); got.GetReason() != v1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT || got.GetField() != "node_id" {
			t.Errorf("got %v, want INVALID_ARGUMENT for node_id", got)
		}
	})
}

func TestMembershipRPCsOnFollowers(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		cluster := startCluster(t)
		follower := cluster.Follower()
		c := newClient(t, follower.URL())
		var status *v1.GetStatusResponse
		waitFor(t, "the follower sees three voters", func() bool {
			var err error
			if status, err = c.cluster.GetStatus(t.Context(), &v1.GetStatusRequest{}); err != nil {
				t.Fatal(err)
			}
			voters := 0
			for _, m := range status.GetMembers() {
				if m.GetReachable() && m.GetRole() != v1.MemberRole_MEMBER_ROLE_LEARNER {
					voters++
				}
			}
			return voters == 3
		})
		if len(status.GetMembers()) != 3 || !status.GetHealthy() || status.GetLeaderId() != cluster.Leader().NodeID() ||
			status.GetNodeId() != follower.NodeID() || len(status.GetStateHash()) != 16 {
			t.Errorf("status: %v", status)
		}
		for _, m := range status.GetMembers() {
			if m.GetClientUrl() == "" {
				t.Errorf("member has no client URL: %v", m)
			}
		}
		moved, err := c.cluster.TransferLeadership(t.Context(), &v1.TransferLeadershipRequest{NodeId: follower.NodeID()})
		if err != nil {
			t.Fatal(err)
		}
		waitFor(t, "the follower becomes leader", follower.IsLeader)
		if got := moved.GetLeaderId(); got != "" && got != follower.NodeID() {
			t.Errorf("leadership moved to %s, not %s", got, follower.NodeID())
		}
		var removed *holdfasttest.Server
		for _, s := range cluster.Servers() {
			if s != follower {
				removed = s
			}
		}
		viaRemoved := newClient(t, removed.URL())
		if _, err := viaRemoved.cluster.RemoveMember(t.Context(), &v1.RemoveMemberRequest{NodeId: removed.NodeID()}); err != nil {
			t.Fatal(err)
		}
		if err := removed.Wait(); err != nil {
			t.Errorf("Wait() on the removed node = %v, want nil", err)
		}
		waitFor(t, "two members", func() bool {
			status, err := c.cluster.GetStatus(t.Context(), &v1.GetStatusRequest{})
			return err == nil && len(status.GetMembers()) == 2
		})
		c.mustAcquire(&v1.AcquireRequest{Name: "a"})
		for what, call := range map[string]func() error{
			"remove": func() error {
				_, err := c.cluster.RemoveMember(t.Context(), &v1.RemoveMemberRequest{NodeId: "unknown"})
				return err
			},
			"promote": func() error {
				_, err := c.cluster.PromoteMember(t.Context(), &v1.PromoteMemberRequest{NodeId: "unknown"})
				return err
			},
			"transfer": func() error {
				_, err := c.cluster.TransferLeadership(t.Context(), &v1.TransferLeadershipRequest{NodeId: "unknown"})
				return err
			},
		} {
			if got := errorDetail(t, call()); got.GetField() != "node_id" {
				t.Errorf("%s of an unknown node: got %v, want an error for node_id", what, got)
			}
		}
	})
}

// With one of three nodes down, removing a healthy node would lose the quorum permanently.
func TestRemoveMemberPreservesQuorum(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		cluster := startCluster(t)
		leader := cluster.Leader()
		c := newClient(t, leader.URL())
		var followers []*holdfasttest.Server
		for _, s := range cluster.Servers() {
			if s != leader {
				followers = append(followers, s)
			}
		}
		down, healthy := followers[0], followers[1]
		down.Kill()
		for _, s := range []*holdfasttest.Server{healthy, leader} {
			_, err := c.cluster.RemoveMember(t.Context(), &v1.RemoveMemberRequest{NodeId: s.NodeID()})
			if got := errorDetail(t, err); got.GetReason() != v1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT || got.GetField() != "node_id" {
				t.Errorf("got %v, want INVALID_ARGUMENT for node_id", got)
			}
		}
		if _, err := c.cluster.RemoveMember(t.Context(), &v1.RemoveMemberRequest{NodeId: down.NodeID()}); err != nil {
			t.Errorf("remove the dead node: %v", err)
		}
		c.mustAcquire(&v1.AcquireRequest{Name: "a"})
	})
}

// HF-10.3: the leader transfers leadership and is removed by its successor. This works through any
// node, and also when only one node remains.
func TestRemoveLeader(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		cluster := startCluster(t)
		remaining := cluster.Servers()
		for _, viaLeader := range []bool{true, false} {
			leader := remaining[slices.IndexFunc(remaining, (*holdfasttest.Server).IsLeader)]
			remaining = slices.DeleteFunc(slices.Clone(remaining), func(s *holdfasttest.Server) bool { return s == leader })
			via := remaining[0]
			if viaLeader {
				via = leader
			}
			_, err := newClient(t, via.URL()).cluster.RemoveMember(t.Context(), &v1.RemoveMemberRequest{NodeId: leader.NodeID()})
			if err != nil {
				t.Fatal(err)
			}
			if err := leader.Wait(); err != nil {
				t.Errorf("Wait() on the removed node = %v, want nil", err)
			}
			newClient(t, remaining[0].URL()).mustAcquire(&v1.AcquireRequest{Name: leader.NodeID()})
		}
	})
}
