package serve

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

// startNodes bootstraps one node and starts n-1 others that join it.
func startNodes(t *testing.T, n int, timing raftnode.Timing) (nodes []*Server) {
	t.Helper()
	config := Config{Timing: timing}
	for i := range n {
		config.Dir, config.PeerAddr, config.Bootstrap = memdir.New(t), TestNetwork.FreeAddr(), i == 0
		nodes = append(nodes, startNode(t, config))
		config.Join = []string{nodes[0].PeerAddr()}
	}
	return nodes
}

func startNode(t *testing.T, config Config) *Server {
	t.Helper()
	config.ClientAddr, config.Logger = "127.0.0.1:0", slog.New(slog.DiscardHandler)
	node, err := StartInMemory(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(node.Kill)
	return node
}

// If the leader fails before it commits a node's addition, the next leader does not know the node.
// The node must ask to be added again, not just promoted.
func TestJoinRetriesUncommittedAddition(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		timeout := 3 * time.Second // keeps the leader in office after it loses quorum
		nodes := startNodes(t, 3, raftnode.Timing{Heartbeat: timeout, Election: timeout, Lease: timeout})
		old, others := nodes[0], nodes[1:]
		waitFor(t, "three voters", func() bool { return others[0].members.CountVoters() == 3 && others[1].members.CountVoters() == 3 })
		var wg sync.WaitGroup
		for _, s := range others {
			wg.Go(s.Kill)
		}
		wg.Wait()
		dir, address := beginAddition(t, old)
		for _, s := range others {
			startNode(t, Config{Dir: s.config.Dir, PeerAddr: s.PeerAddr()})
		}
		newNode := startNode(t, Config{Dir: dir, PeerAddr: address, Join: []string{others[0].PeerAddr()}})
		waitFor(t, "the node is a voter", func() bool { return newNode.IsVoter(newNode.NodeID()) })
	})
}

// beginAddition makes a leader without a quorum start adding a new node, and disconnects that
// leader once it steps down. It returns the new node's data directory and address.
func beginAddition(t *testing.T, leader *Server) (dir, peerAddr string) {
	t.Helper()
	path := memdir.New(t)
	d, err := datadir.Open(path)
	if err == nil {
		err = d.Join(leader.ClusterID())
	}
	if err != nil {
		t.Fatal(err)
	}
	port, err := peerport.Listen(peerport.Config{Listen: TestNetwork.FreeAddr(), Network: TestNetwork, NodeID: d.NodeID(), ClusterID: d.ClusterID()})
	if err != nil {
		t.Fatal(err)
	}
	node, err := raftnode.Open(raftnode.Config{Dir: d, Streams: port.Raft(), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = leader.node.AddLearner(t.Context(), node.ID(), port.Addr()) }()
	waitFor(t, "the leader contacts the new node", func() bool { return node.Leaderless() == 0 })
	waitFor(t, "the leader steps down", func() bool { return leader.node.State() != raftnode.Leader })
	if got := node.Members(); len(got) == 4 {
		t.Errorf("new node received an uncommitted configuration: %v", got)
	}
	if err := errors.Join(leader.port.Close(), node.Close(), port.Close()); err != nil {
		t.Fatal(err)
	}
	return path, port.Addr()
}

// The leader does not contact a removed node, so the node must detect its removal on its own.
func TestNodeRemovedWhileOfflineStops(t *testing.T) {
	newAddress := TestNetwork.FreeAddr()
	for name, address := range map[string]func(*Server) string{
		"same address": (*Server).PeerAddr,
		"new address":  func(*Server) string { return newAddress },
	} {
		t.Run(name, func(t *testing.T) {
			InBubble(t, func(t *testing.T) {
				nodes := startNodes(t, 3, raftnode.LAN)
				leader, removed := nodes[0], nodes[2]
				waitFor(t, "three voters", func() bool { return removed.members.CountVoters() == 3 && removed.node.Added() })
				removed.Kill()
				if err := leader.members.Remove(t.Context(), removed.NodeID()); err != nil {
					t.Fatal(err)
				}
				config := Config{Dir: removed.config.Dir, PeerAddr: address(removed)}
				restarted := startNode(t, config)
				waitFor(t, "the removed node stops", func() bool { return errors.Is(restarted.node.Err(), raftnode.ErrRemoved) })
				if err := restarted.Wait(); err != nil {
					t.Errorf("Wait() = %v, want nil", err)
				}
				if got := leader.node.Members(); len(got) != 2 {
					t.Errorf("members after the removal: %v", got)
				}
				config.ClientAddr, config.Logger = "127.0.0.1:0", slog.New(slog.DiscardHandler)
				var startErr *datadir.StartError
				if _, err := StartInMemory(t.Context(), config); !errors.As(err, &startErr) || startErr.Failure != datadir.Removed {
					t.Errorf("second restart: got %v, want failure Removed", err)
				}
			})
		})
	}
}

// The leader records a different address while the node is offline. After a restart, the node's
// stale configuration looks correct, so it must check again once it has caught up.
func TestWrongMemberAddressIsCorrected(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		nodes := startNodes(t, 3, raftnode.LAN)
		leader, offline := nodes[0], nodes[2]
		waitFor(t, "three voters", func() bool { return offline.members.CountVoters() == 3 })
		offline.Kill()
		if err := leader.node.Move(t.Context(), offline.NodeID(), "127.0.0.1:1"); err != nil {
			t.Fatal(err)
		}
		startNode(t, Config{Dir: offline.config.Dir, PeerAddr: offline.PeerAddr()})
		waitFor(t, "the leader has the correct address", func() bool {
			return slices.ContainsFunc(leader.node.Members(), func(m raftnode.Member) bool { return m.Address == offline.PeerAddr() })
		})
	})
}

// A removal that a leader starts without a quorum may never commit, so it must not stop the node.
func TestUncommittedRemovalIsNotReported(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		timeout := 5 * time.Second // keeps the leader in office after it loses quorum
		nodes := startNodes(t, 3, raftnode.Timing{Heartbeat: timeout, Election: timeout, Lease: timeout})
		leader, removed := nodes[0], nodes[2]
		waitFor(t, "three voters", func() bool { return nodes[1].members.CountVoters() == 3 && removed.members.CountVoters() == 3 })
		ask := func() (*peerv1.RemovedResponse, error) {
			return removed.peers.Client(leader.PeerAddr()).Removed(t.Context(), &peerv1.RemovedRequest{NodeId: removed.NodeID()})
		}
		if resp, err := ask(); err != nil || resp.GetRemoved() {
			t.Errorf("Removed for a member = %v, %v; want false", resp, err)
		}
		var wg sync.WaitGroup
		for _, s := range nodes[1:] {
			wg.Go(s.Kill)
		}
		wg.Wait()
		go func() { _ = leader.node.Remove(t.Context(), removed.NodeID()) }()
		waitFor(t, "the leader starts the removal", func() bool { return len(leader.node.Members()) == 2 })
		if resp, err := leader.peers.Client(leader.PeerAddr()).Removed(
			t.Context(), &peerv1.RemovedRequest{NodeId: removed.NodeID()}); err == nil {
			t.Errorf("Removed without a quorum = %v, want an error", resp)
		}
	})
}

// logMatcher is an io.Writer that closes done when a line contains text.
type logMatcher struct {
	text string
	once sync.Once
	done chan struct{}
}

func (h *logMatcher) Write(line []byte) (int, error) {
	if strings.Contains(string(line), h.text) {
		h.once.Do(func() { close(h.done) })
	}
	return len(line), nil
}

// HF-26.7: an address can be reassigned while an intact member is down.
func TestDisplacedMemberReturnsAtNewAddress(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		nodes := startNodes(t, 3, raftnode.LAN)
		leader, dead := nodes[0], nodes[2]
		waitFor(t, "three voters", func() bool { return dead.members.CountVoters() == 3 })
		dead.Kill()
		next := startNode(t, Config{Dir: memdir.New(t), PeerAddr: dead.PeerAddr(), Join: []string{leader.PeerAddr()}})
		waitFor(t, "the new node is ready", next.Ready)
		// A transfer to the dead member is rejected up front, because each attempt would block
		// commands.
		if _, err := leader.members.Transfer(t.Context(), dead.NodeID()); err == nil || !strings.Contains(err.Error(), "is unreachable") {
			t.Errorf("transfer: %v", err)
		}
		returned := startNode(t, Config{Dir: dead.config.Dir, PeerAddr: TestNetwork.FreeAddr()})
		waitFor(t, "the member votes at its new address", func() bool {
			return slices.ContainsFunc(returned.node.Members(), func(m raftnode.Member) bool {
				return m.ID == returned.NodeID() && m.Voter && m.Address == returned.PeerAddr()
			})
		})
	})
}

// A node with a wrong --listen or --advertise must log the problem and not become a learner.
func TestJoinRejectsUnreachableNode(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		leader := startNodes(t, 1, raftnode.LAN)[0]
		log := &logMatcher{text: "leader cannot reach", done: make(chan struct{})}
		unreachable, err := StartInMemory(t.Context(), Config{
			Dir: memdir.New(t), ClientAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:0", AdvertisePeer: "127.0.0.1:1",
			Join: []string{leader.PeerAddr()}, Logger: slog.New(slog.NewTextHandler(log, nil)),
		})
		if err != nil {
			t.Fatal(err)
		}
		defer unreachable.Kill()
		select {
		case <-log.done:
		case <-time.After(20 * time.Second):
			t.Error("join failure was not logged")
		}
		if got := leader.node.Members(); len(got) != 1 {
			t.Errorf("members = %v, want only the leader", got)
		}
	})
}

// An unresponsive first address in Join must not use up the timeout for the other addresses.
func TestWrongClusterIsDetectedDespiteFrozenNode(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		frozen, err := TestNetwork.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = frozen.Close() }()
		ours, foreign := startNodes(t, 1, raftnode.LAN)[0], startNodes(t, 1, raftnode.LAN)[0]
		foreign.Kill()
		config := foreign.config
		config.Bootstrap, config.Join = false, []string{frozen.Addr().String(), ours.PeerAddr()}
		started, err := StartInMemory(t.Context(), config)
		if err == nil {
			started.Kill()
		}
		if startErr := new(datadir.StartError); !errors.As(err, &startErr) || startErr.Failure != datadir.WrongCluster {
			t.Errorf("got %v, want failure WrongCluster", err)
		}
	})
}
