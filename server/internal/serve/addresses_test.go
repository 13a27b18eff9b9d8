package serve_test

import (
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

const anyAddress = "127.0.0.1:0"

func startAt(t *testing.T, dir, peerAddr string, join ...string) *serve.Server {
	t.Helper()
	s, err := serve.StartInMemory(t.Context(), serve.Config{
		Dir: dir, ClientAddr: anyAddress, PeerAddr: peerAddr,
		Bootstrap: len(join) == 0, Join: join, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Kill)
	return s
}

// startInDirs starts a node in each directory, at addresses[i] if present and at a new address
// otherwise. The other nodes join the first.
func startInDirs(t *testing.T, dirs, addresses []string) (nodes []*serve.Server) {
	t.Helper()
	var join []string
	for i, dir := range dirs {
		address := serve.TestNetwork.FreeAddr()
		if i < len(addresses) {
			address = addresses[i]
		}
		nodes = append(nodes, startAt(t, dir, address, join...))
		join = []string{nodes[0].PeerAddr()}
	}
	return nodes
}

// waitForVoters waits until every node is ready and lists all nodes as voters at their current
// addresses.
func waitForVoters(t *testing.T, nodes ...*serve.Server) {
	t.Helper()
	for _, node := range nodes {
		c := newClient(t, node.ClientURL())
		waitFor(t, "all voters at their addresses", func() bool {
			status, _ := c.cluster.GetStatus(t.Context(), &v1.GetStatusRequest{})
			return node.Ready() && !slices.ContainsFunc(nodes, func(other *serve.Server) bool {
				return !node.IsVoter(other.NodeID()) || !slices.ContainsFunc(status.GetMembers(), func(m *v1.Member) bool {
					return m.GetNodeId() == other.NodeID() && m.GetPeerAddress() == other.PeerAddr()
				})
			})
		})
	}
}

func tempDirs(t *testing.T, n int) (dirs []string) {
	for range n {
		dirs = append(dirs, memdir.New(t))
	}
	return dirs
}

func TestOneNodeChangesAddress(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		dirs := tempDirs(t, 3)
		nodes := startInDirs(t, dirs, nil)
		waitForVoters(t, nodes...)
		nodes[1].Kill()
		nodes[1] = startAt(t, dirs[1], anyAddress, nodes[0].PeerAddr())
		waitForVoters(t, nodes...)
		nodes[0].Kill() // the quorum now depends on the moved node
		newClient(t, nodes[2].ClientURL()).mustAcquire(&v1.AcquireRequest{Name: "a"})
	})
}

// HF-10.8: containers that restart together can get new addresses, or each other's.
func TestAllNodesChangeAddress(t *testing.T) {
	for name, c := range map[string]struct {
		nodes int
		swap  bool
	}{"three nodes": {3, false}, "five nodes with a stale seed": {5, false}, "swapped addresses": {3, true}} {
		t.Run(name, func(t *testing.T) {
			serve.InBubble(t, func(t *testing.T) {
				dirs := tempDirs(t, c.nodes)
				nodes := startInDirs(t, dirs, nil)
				waitForVoters(t, nodes...)
				if c.nodes == 5 {
					nodes[0].Kill()
					waitForLeader(t, nodes[1:]...)
				}
				newClient(t, nodes[1].ClientURL()).mustAcquire(&v1.AcquireRequest{Name: "a"})
				var addresses []string
				for i, node := range nodes {
					node.Kill()
					if c.swap {
						addresses = append(addresses, nodes[(i+1)%c.nodes].PeerAddr())
					}
				}
				nodes = startInDirs(t, dirs, addresses)
				waitForVoters(t, nodes...)
				newClient(t, nodes[0].ClientURL()).wantOutcome(&v1.AcquireRequest{Name: "a"}, v1.Outcome_OUTCOME_HELD)
			})
		})
	}
}

func waitForLeader(t *testing.T, among ...*serve.Server) {
	t.Helper()
	waitFor(t, "a leader", func() bool { return slices.ContainsFunc(among, (*serve.Server).IsLeader) })
}

// stoppedCluster forms a three-node cluster, kills it, and returns its directories and addresses.
func stoppedCluster(t *testing.T) (dirs, addresses []string) {
	t.Helper()
	dirs = tempDirs(t, 3)
	nodes := startInDirs(t, dirs, nil)
	waitForVoters(t, nodes...)
	for _, node := range nodes {
		node.Kill()
		addresses = append(addresses, node.PeerAddr())
	}
	return dirs, addresses
}

// HF-10.8: each node reaches itself when it dials the other's old address.
func TestTwoNodesSwapAddressesWhileThirdIsDown(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		dirs, addrs := stoppedCluster(t)
		waitForLeader(t, startAt(t, dirs[0], addrs[1], addrs[1], addrs[2]), startAt(t, dirs[1], addrs[0], addrs[0], addrs[2]))
	})
}

// HF-10.8: the join address is a load balancer that initially routes the node to itself.
func TestJoinThroughLoadBalancer(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		dirs, _ := stoppedCluster(t)
		balancer, err := serve.TestNetwork.Listen("tcp", anyAddress)
		if err != nil {
			t.Fatal(err)
		}
		var proxies sync.WaitGroup
		t.Cleanup(func() { _ = balancer.Close(); proxies.Wait() })
		var backend atomic.Pointer[serve.Server]
		var proxied atomic.Int32
		proxies.Go(func() {
			for in, err := balancer.Accept(); err == nil; in, err = balancer.Accept() {
				node := backend.Load()
				if node == nil {
					_ = in.Close()
				} else if out, err := serve.TestNetwork.DialContext(t.Context(), "tcp", node.PeerAddr()); err == nil {
					proxied.Add(1)
					proxies.Go(func() { _, _ = io.Copy(out, in); _ = out.Close() })
					proxies.Go(func() { _, _ = io.Copy(in, out); _ = in.Close() })
				}
			}
		})
		first := startAt(t, dirs[0], anyAddress, balancer.Addr().String())
		backend.Store(first)
		waitFor(t, "the node dials itself", func() bool { return proxied.Load() > 1 })
		second := startAt(t, dirs[1], anyAddress)
		backend.Store(second)
		waitForLeader(t, first, second)
	})
}

// HF-10.8: the only node in Join was offline when the other two became members.
func TestMembersFindEachOtherThroughStaleSeed(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		dirs := tempDirs(t, 5)
		nodes := startInDirs(t, dirs[:3], nil)
		waitForVoters(t, nodes...)
		nodes[0].Kill()
		for _, dir := range dirs[3:] {
			nodes = append(nodes, startAt(t, dir, anyAddress, nodes[1].PeerAddr()))
		}
		waitForVoters(t, nodes[1:]...)
		for _, node := range nodes {
			node.Kill()
		}
		nodes = startInDirs(t, []string{dirs[0], dirs[3], dirs[4]}, nil)
		c := newClient(t, nodes[1].ClientURL())
		waitFor(t, "the two new members reach each other", func() bool {
			status, _ := c.cluster.GetStatus(t.Context(), &v1.GetStatusRequest{})
			return slices.ContainsFunc(status.GetMembers(), func(m *v1.Member) bool {
				return m.GetNodeId() == nodes[2].NodeID() && m.GetReachable()
			})
		})
	})
}

// Operators often leave --bootstrap set on the first node. If that node loses its disk, it must not
// create a second cluster and grant locks that are already held.
func TestWipedMemberDoesNotBootstrapSecondCluster(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		nodes := startInDirs(t, tempDirs(t, 3), nil)
		waitForVoters(t, nodes...)
		nodes[0].Kill()
		wiped := serve.Config{
			Dir: memdir.New(t), ClientAddr: anyAddress, PeerAddr: nodes[0].PeerAddr(),
			Bootstrap: true, BootstrapWait: 20 * time.Second, Logger: slog.New(slog.DiscardHandler),
		}
		wantStartFails := func() {
			t.Helper()
			if s, err := serve.StartInMemory(t.Context(), wiped); err == nil {
				s.Kill()
				t.Fatal("wiped member bootstrapped a second cluster")
			} else if !strings.Contains(err.Error(), nodes[1].ClusterID()+" expects a member") {
				t.Fatal(err)
			}
		}
		wantStartFails()

		// After the old member is removed, the cluster stops dialing it. A restart with the same flags
		// must still fail.
		waitForLeader(t, nodes[1:]...)
		removal := &v1.RemoveMemberRequest{NodeId: nodes[0].NodeID()}
		c := newClient(t, nodes[1].ClientURL())
		waitFor(t, "the old member is removed", func() bool {
			_, err := c.cluster.RemoveMember(t.Context(), removal)
			return err == nil || strings.Contains(err.Error(), "is not a member")
		})
		wiped.BootstrapWait = time.Millisecond
		wantStartFails()
		waitForVoters(t, startAt(t, wiped.Dir, wiped.PeerAddr, nodes[1].PeerAddr()), nodes[1], nodes[2])

		wiped.Dir, wiped.PeerAddr = memdir.New(t), anyAddress
		s, err := serve.StartInMemory(t.Context(), wiped)
		if err != nil {
			t.Fatalf("bootstrap at an unused address: %v", err)
		}
		s.Kill()
	})
}

// A cloned machine must not take over the identity of its running original.
func TestCloneOfRunningNodeFailsToStart(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		dirs, addrs := stoppedCluster(t)
		clone := memdir.New(t)
		if err := os.CopyFS(clone, os.DirFS(dirs[1])); err != nil {
			t.Fatal(err)
		}
		nodes := startInDirs(t, dirs, addrs)
		waitForVoters(t, nodes...)
		for _, advertise := range []string{"", addrs[1]} { // its own address, then the original's
			s, err := serve.StartInMemory(t.Context(), serve.Config{
				Dir: clone, ClientAddr: anyAddress, PeerAddr: anyAddress, AdvertisePeer: advertise, Logger: slog.New(slog.DiscardHandler),
			})
			if err == nil {
				s.Kill()
				t.Fatalf("clone started at %s", s.PeerAddr())
			}
			if !strings.Contains(err.Error(), "is a copy: node "+nodes[1].NodeID()+" is already running at "+addrs[1]) {
				t.Error(err)
			}
		}
	})
}
