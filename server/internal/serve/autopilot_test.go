package serve

import (
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/autopilot"
	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

// startJoining starts a node that joins through seed.
func startJoining(t *testing.T, seed *Server, config Config) *Server {
	t.Helper()
	config.Dir, config.PeerAddr, config.Join, config.Autopilot = memdir.New(t), TestNetwork.FreeAddr(), []string{seed.PeerAddr()}, seed.config.Autopilot
	return startNode(t, config)
}

// HF-26.1, HF-26.5: after its restart, the leader has never reached either member.
func TestKindIsKnownWhileMemberIsDown(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		leader := startNodes(t, 1, raftnode.LAN)[0]
		// The standby joins first, so that it would also be removed first.
		var others []*Server
		for _, kind := range []datadir.Kind{datadir.Standby, datadir.Gateway} {
			s := startJoining(t, leader, Config{Kind: kind, Name: "a.b-c"})
			waitFor(t, "the node is ready", s.Ready)
			if err := leader.members.Promote(t.Context(), s.NodeID()); err == nil || !strings.Contains(err.Error(), "never votes") {
				t.Errorf("promote a %s: got %v, want a refusal", kind, err)
			}
			s.Kill()
			others = append(others, s)
		}
		leader.Kill()
		config := leader.config
		config.Autopilot = autopilot.Config{FailureTimeout: time.Millisecond, CleanupAfter: time.Millisecond}
		leader = startNode(t, config)
		waitFor(t, "the gateway is removed", func() bool { return leader.Ready() && !leader.node.Has(others[1].NodeID()) })
		status := &v1.GetStatusResponse{Stamp: &v1.Stamp{}}
		leader.members.Status(t.Context(), status)
		got := status.GetMembers()
		if len(got) != 2 || got[1].GetKind() != v1.MemberKind_MEMBER_KIND_STANDBY || got[1].GetName() != "a.b-c" {
			t.Errorf("members = %v, want the leader and the standby", got)
		}
	})
}

// HF-26.2
func TestLearnerIsNotReadyUntilPromoted(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		leader := startNode(t, Config{
			Dir: memdir.New(t), PeerAddr: TestNetwork.FreeAddr(), Bootstrap: true, Autopilot: autopilot.Config{MinVoters: 1, Stabilization: time.Hour},
		})
		learner := startJoining(t, leader, Config{})
		waitFor(t, "the learner waits", func() bool { return learner.notReadyReason() == "waiting to be confirmed as a voter or spare" })
		waitFor(t, "an operator promotes it", func() bool { return leader.members.Promote(t.Context(), learner.NodeID()) == nil })
		waitFor(t, "the voter is ready", learner.Ready)
	})
}

// HF-26.3
func TestSpareIsReadyAndCannotBePromoted(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		leader := startNode(t, Config{
			Dir: memdir.New(t), PeerAddr: TestNetwork.FreeAddr(), Bootstrap: true, Autopilot: autopilot.Config{MinVoters: 1, MaxVoters: 1},
		})
		spare := startJoining(t, leader, Config{})
		waitFor(t, "the spare is ready", spare.Ready)
		if err := leader.members.Promote(t.Context(), spare.NodeID()); err == nil || !strings.Contains(err.Error(), "is a spare") {
			t.Errorf("got %v, want a refusal", err)
		}
	})
}

// HF-26.6: with one of four voters down, either removal is safe, but both would lose the quorum.
func TestConcurrentRemovalsPreserveQuorum(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		nodes := startNodes(t, 4, raftnode.LAN)
		leader := nodes[0].members
		waitFor(t, "four voters", func() bool { return nodes[3].members.CountVoters() == 4 })
		nodes[3].Kill()
		errs := make([]error, 2)
		var wg sync.WaitGroup
		for i := range errs {
			wg.Go(func() { errs[i] = leader.Remove(t.Context(), nodes[1+i].NodeID()) })
		}
		wg.Wait()
		refused := slices.ContainsFunc(errs, func(err error) bool { return err != nil && strings.Contains(err.Error(), "would lose quorum") })
		if !refused || leader.CountVoters() != 3 {
			t.Errorf("got %v and %d voters, want one refusal and 3 voters", errs, leader.CountVoters())
		}
	})
}

// A name for the whole cluster also resolves to nodes that know no leader.
func TestJoinTriesEveryAddressOfAName(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		leader := startNodes(t, 1, raftnode.LAN)[0]
		host, port, _ := net.SplitHostPort(leader.PeerAddr())
		joined := startNode(t, Config{
			Dir: memdir.New(t), PeerAddr: TestNetwork.FreeAddr(), Join: []string{"cluster.test:" + port},
			lookupHost: resolving("cluster.test", "::1", host),
		})
		waitFor(t, "the node is ready", joined.Ready)
	})
}
