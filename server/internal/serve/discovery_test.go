package serve

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect/v2"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
)

// testNode is a node that starts in the background, because Start blocks during discovery.
type testNode struct {
	Config
	t      *testing.T
	server atomic.Pointer[Server]
	kill   func()
}

// newTestNodes returns n stopped nodes with identical BootstrapExpect and Join.
func newTestNodes(t *testing.T, n int) (nodes []*testNode) {
	var join []string
	for range n {
		join = append(join, TestNetwork.FreeAddr())
	}
	for _, address := range join {
		nodes = append(nodes, &testNode{t: t, Config: Config{
			Dir: memdir.New(t), ClientAddr: TestNetwork.FreeAddr(), PeerAddr: address, AdminAddr: TestNetwork.FreeAddr(),
			BootstrapExpect: n, Join: slices.Clone(join), Logger: slog.New(slog.DiscardHandler),
		}})
	}
	return nodes
}

func launch(nodes ...*testNode) {
	for _, n := range nodes {
		ctx, cancel := context.WithCancel(n.t.Context())
		returned := make(chan struct{})
		go func() {
			defer close(returned)
			s, err := StartInMemory(ctx, n.Config)
			if err != nil && ctx.Err() == nil {
				n.t.Errorf("start of %s: %v", n.PeerAddr, err)
			}
			n.server.Store(s)
		}()
		n.kill = func() {
			cancel()
			<-returned
			if s := n.server.Swap(nil); s != nil {
				s.Kill()
			}
		}
		n.t.Cleanup(n.kill)
	}
}

// waitForNotReady waits until /readyz on any node contains reason. It fails if a node has started.
func waitForNotReady(t *testing.T, reason string, nodes ...*testNode) {
	t.Helper()
	waitFor(t, reason, func() bool {
		return slices.ContainsFunc(nodes, func(n *testNode) bool {
			if s := n.server.Load(); s != nil {
				t.Fatalf("%s started in cluster %s", n.PeerAddr, s.ClusterID())
			}
			response, err := Unpooled.Get("http://" + n.AdminAddr + "/readyz")
			if err != nil {
				return false
			}
			defer func() { _ = response.Body.Close() }()
			body, _ := io.ReadAll(response.Body)
			return strings.Contains(string(body), reason)
		})
	})
}

// waitForCluster waits until the nodes are ready voters of one cluster, and returns its ID.
func waitForCluster(t *testing.T, nodes ...*testNode) string {
	t.Helper()
	for _, n := range nodes {
		waitFor(t, n.PeerAddr+" is a ready voter", func() bool {
			s := n.server.Load()
			return s != nil && s.Ready() && s.IsVoter(s.NodeID())
		})
		if got, want := n.server.Load().ClusterID(), nodes[0].server.Load().ClusterID(); got != want {
			t.Fatalf("%s is in cluster %s, want %s", n.PeerAddr, got, want)
		}
	}
	return nodes[0].server.Load().ClusterID()
}

func (n *testNode) tryAcquire() (v1.Outcome, error) {
	response, err := holdfastv1connect.NewLockServiceClient(rpcclient.New(Unpooled, "http://"+n.ClientAddr)).
		Acquire(n.t.Context(), &v1.AcquireRequest{Name: "job"})
	return response.GetOutcome(), err
}

func (n *testNode) wantOutcome(want v1.Outcome) {
	n.t.Helper()
	if got, err := n.tryAcquire(); got != want {
		n.t.Fatalf("acquire at %s: got %v, %v; want %v", n.ClientAddr, got, err, want)
	}
}

// stoppedCluster returns the nodes of a cluster in which "job" is held, and the ID of the first.
func stoppedCluster(t *testing.T) (nodes []*testNode, firstID string) {
	t.Helper()
	nodes = newTestNodes(t, 3)
	launch(nodes...)
	waitForCluster(t, nodes...)
	nodes[0].wantOutcome(v1.Outcome_OUTCOME_GRANTED)
	firstID = nodes[0].server.Load().NodeID()
	for _, n := range nodes {
		n.kill()
	}
	return nodes, firstID
}

// HF-10.9, HF-26.7
func TestWipedNodeWaitsAndRejoins(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		nodes, oldID := stoppedCluster(t)
		wiped := nodes[0]
		wiped.Dir = memdir.New(t)
		for _, n := range nodes {
			n.Autopilot.FailureTimeout, n.Autopilot.CleanupAfter = time.Second, time.Hour
		}
		launch(wiped)
		waitForNotReady(t, "found 1 of 3 nodes", wiped)
		if _, err := wiped.tryAcquire(); connect.CodeOf(err) != connect.CodeUnavailable || !strings.Contains(err.Error(), "found 1 of 3") {
			t.Fatalf("acquire at the wiped node: %v", err)
		}

		launch(nodes[1:]...)
		waitForCluster(t, nodes[1:]...)
		waitFor(t, "the old member is removed", func() bool { return !nodes[1].server.Load().node.Has(oldID) })
		waitForCluster(t, nodes...)
		wiped.wantOutcome(v1.Outcome_OUTCOME_HELD)
	})
}

func (h *logMatcher) seen() bool {
	select {
	case <-h.done:
		return true
	default:
		return false
	}
}

// HF-10.9
func TestForeignNodeDoesNotStopMembers(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		nodes, _ := stoppedCluster(t)
		foreign := startNode(t, Config{Dir: memdir.New(t), PeerAddr: nodes[0].PeerAddr, Bootstrap: true})
		second := startNode(t, Config{Dir: memdir.New(t), PeerAddr: TestNetwork.FreeAddr(), Kind: datadir.Gateway, Join: []string{foreign.PeerAddr()}})
		waitFor(t, "the foreign node is not alone, and so will not yield", second.Ready)
		log := &logMatcher{text: "belongs to cluster " + foreign.ClusterID(), done: make(chan struct{})}
		nodes[1].Logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelError}))
		launch(nodes[1:]...)
		waitForCluster(t, nodes[1:]...)
		nodes[1].wantOutcome(v1.Outcome_OUTCOME_HELD)
		waitFor(t, "the foreign node is logged", log.seen)

		added := newTestNodes(t, 1)[0]
		added.BootstrapExpect, added.Join = 3, nodes[0].Join
		launch(added)
		waitForNotReady(t, "--join lists nodes of different clusters", added)

		// With the other nodes' flags, the foreign node must fail to start, even though the first
		// address in Join is its own.
		foreign.Kill()
		foreign = startNode(t, Config{Dir: memdir.New(t), PeerAddr: TestNetwork.FreeAddr(), Bootstrap: true})
		foreign.Kill()
		nodes[0].Dir = foreign.config.Dir
		if s, err := StartInMemory(t.Context(), nodes[0].Config); err == nil {
			s.Kill()
			t.Error("the foreign node started")
		} else if !strings.Contains(err.Error(), "belongs to cluster "+foreign.ClusterID()) {
			t.Error(err)
		}

		// If Join reveals nothing, the leader's call stops the node. Its directory stays usable in its own cluster.
		nodes[0].Join = []string{TestNetwork.FreeAddr()}
		s, err := StartInMemory(t.Context(), nodes[0].Config)
		if err == nil {
			err = s.Wait()
		}
		if err == nil || !strings.Contains(err.Error(), "belongs to cluster "+foreign.ClusterID()) {
			t.Errorf("got %v, want the foreign node to stop", err)
		}
		startNode(t, foreign.config)
	})
}

// HF-10.9: each case lists some nodes in Join and starts the first three.
func TestBootstrapRequiresAgreement(t *testing.T) {
	for name, c := range map[string]struct {
		listed int
		change func(i int, n *testNode)
		reason string
	}{
		"a majority is not enough": {5, func(int, *testNode) {}, "found 3 of 5 nodes"},
		"a fourth node is down":    {4, func(_ int, n *testNode) { n.BootstrapExpect = 3 }, "every address in --join must respond"},
		"more nodes than expected": {3, func(_ int, n *testNode) { n.BootstrapExpect = 2 }, "resolves to 3 distinct nodes"},
		"different counts":         {3, func(i int, n *testNode) { n.BootstrapExpect = []int{3, 3, 5}[i] }, "is 3 here, but 5"},
		"one node only joins":      {3, func(i int, n *testNode) { n.BootstrapExpect = []int{3, 3, 0}[i] }, "is 3 here, but 0"},
		"same advertised address":  {3, func(_ int, n *testNode) { n.AdvertisePeer = n.Join[0] }, "two nodes advertise"},
		"wrong advertised address": {3, func(i int, n *testNode) { n.AdvertisePeer = n.Join[(i+1)%3] }, "check its --advertise"},
		"one node under two names": {3, func(_ int, n *testNode) {
			n.BootstrapExpect, n.Join = 4, append(n.Join, strings.Replace(n.Join[0], "127.0.0.1", "localhost", 1))
		}, "resolves to 3 distinct nodes"},
	} {
		t.Run(name, func(t *testing.T) {
			InBubble(t, func(t *testing.T) {
				nodes := newTestNodes(t, c.listed)[:3]
				for i, n := range nodes {
					c.change(i, n)
				}
				launch(nodes...)
				waitForNotReady(t, c.reason, nodes...)
			})
		})
	}
}

func TestUnlistedNodesJoinAfterBootstrap(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		nodes := newTestNodes(t, 5)
		for _, n := range nodes {
			n.BootstrapExpect, n.Join = 3, n.Join[:3]
		}
		launch(nodes...)
		waitForCluster(t, nodes...)
	})
}

// The bootstrapping node crashes after persisting the initial members but before writing its log.
// It restarts, passes the cluster ID to one other node, and then fails permanently.
func TestBootstrapSurvivesCrashes(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		nodes := newTestNodes(t, 3)
		var initial []datadir.InitialMember
		for i, n := range slices.Backward(nodes) {
			dir, err := datadir.Open(n.Dir)
			if err != nil {
				t.Fatal(err)
			}
			initial = append(initial, datadir.InitialMember{ID: dir.NodeID(), Address: n.PeerAddr})
			if i == 0 {
				err = dir.BootstrapWith("c-original", initial)
			}
			if err := errors.Join(err, dir.Close()); err != nil {
				t.Fatal(err)
			}
		}
		nodes[0].Timing = raftnode.Timing{Heartbeat: time.Hour, Election: time.Hour} // never starts an election
		launch(nodes[:2]...)
		waitFor(t, "the second node has a cluster", func() bool { return nodes[1].server.Load() != nil })
		nodes[0].kill()
		launch(nodes[2])
		if got := waitForCluster(t, nodes[1:]...); got != "c-original" {
			t.Errorf("cluster ID = %s, want c-original", got)
		}
	})
}

// HF-10.9: one name resolves to all nodes, and to an IPv6 address on which none listens.
func TestDiscoveryWithOneDNSName(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		nodes := newTestNodes(t, 3)
		_, port, _ := net.SplitHostPort(nodes[0].PeerAddr)
		hosts := []string{"127.0.0.1", "127.0.0.2", "127.0.0.3"}
		for i, n := range nodes {
			n.PeerAddr, n.Join = net.JoinHostPort(hosts[i], port), []string{"cluster.test:" + port}
			n.lookupHost = resolving("cluster.test", append([]string{"::1"}, hosts...)...)
		}
		launch(nodes[:2]...)
		waitForNotReady(t, "found 2 of 3 nodes", nodes[:2]...)
		launch(nodes[2])
		waitForCluster(t, nodes...)
	})
}
