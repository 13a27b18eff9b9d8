package serve

import (
	"errors"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	"github.com/holdfast-dev/holdfast/server/internal/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/ports"
	"github.com/holdfast-dev/holdfast/server/internal/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/raftnode/datadir"
)

// startNodes starts the first node of a cluster, and others that join it.
func startNodes(t *testing.T, n int, timing raftnode.Timing) (nodes []*Server) {
	t.Helper()
	config := Config{Timing: timing}
	for i := range n {
		config.Dir, config.PeerAddr, config.Bootstrap = t.TempDir(), ports.For(t), i == 0
		nodes = append(nodes, startNode(t, config))
		config.Join = []string{nodes[0].PeerAddr()}
	}
	return nodes
}

func startNode(t *testing.T, config Config) *Server {
	t.Helper()
	config.ClientAddr, config.Logger = "127.0.0.1:0", slog.New(slog.DiscardHandler)
	node, err := Start(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(node.Kill)
	return node
}

// soon waits until something is so.
func soon(t *testing.T, what string, is func() bool) {
	t.Helper()
	for deadline := time.Now().Add(20 * time.Second); !is(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("not within 20 s: %s", what)
		}
	}
}

// A leader that was replaced before the addition of a node was committed left that node outside for ever: it took itself
// for a member, and asked the next leader, who knew nothing of it, for no more than its vote.
func TestANodeWhoseAdditionWasLostIsAddedAgain(t *testing.T) {
	long := 3 * time.Second // for which a leader without a majority leads on
	nodes := startNodes(t, 3, raftnode.Timing{Heartbeat: long, Election: long, Lease: long})
	old, others := nodes[0], nodes[1:]
	soon(t, "three voters", func() bool { return (members{others[0]}).voters() == 3 && (members{others[1]}).voters() == 3 })
	var killing sync.WaitGroup
	for _, s := range others {
		killing.Go(s.Kill)
	}
	killing.Wait()
	dir, address := beginAddition(t, old)
	for _, s := range others {
		startNode(t, Config{Dir: s.config.Dir, PeerAddr: s.PeerAddr()})
	}
	late := startNode(t, Config{Dir: dir, PeerAddr: address, Join: []string{others[0].PeerAddr()}})
	soon(t, "the node is a voter", func() bool { return late.IsVoter(late.NodeID()) })
}

// beginAddition makes a directory for a node that a leader without a majority has begun to add. It gets what was committed
// before that at most, and that leader is heard of no more.
func beginAddition(t *testing.T, leader *Server) (dir, peerAddr string) {
	t.Helper()
	path := t.TempDir()
	d, err := datadir.Open(path)
	if err == nil {
		err = d.Join(leader.ClusterID())
	}
	if err != nil {
		t.Fatal(err)
	}
	port, err := peerport.Listen(peerport.Config{Listen: ports.For(t), NodeID: d.NodeID(), ClusterID: d.ClusterID()})
	if err != nil {
		t.Fatal(err)
	}
	node, err := raftnode.Open(raftnode.Config{Dir: d, Streams: port.Raft(), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = leader.node.AddLearner(t.Context(), node.ID(), port.Addr()) }()
	soon(t, "the node has heard from it", func() bool { return node.Leaderless() == 0 })
	soon(t, "the leader has given up", func() bool { return leader.node.State() != raftnode.Leader })
	if got := node.Members(); len(got) == 4 {
		t.Errorf("it was sent what is not committed: %v", got)
	}
	if err := errors.Join(leader.port.Close(), node.Close(), port.Close()); err != nil {
		t.Fatal(err)
	}
	return path, port.Addr()
}

// A removal does not undo itself, however often the node wants to be a voter in the moment between its
// removal and its end.
func TestARemovedNodeDoesNotAskToBeAdded(t *testing.T) {
	nodes := startNodes(t, 3, raftnode.LAN)
	leader, gone := nodes[0], nodes[2]
	soon(t, "three voters", func() bool { return (members{gone}).voters() == 3 })
	asked := make(chan struct{})
	go func() {
		defer close(asked)
		for j := (joining{Server: gone}); gone.background.Err() == nil; {
			_, _ = j.nextStep(gone.background)
		}
	}()
	if err := (members{leader}).Remove(t.Context(), gone.NodeID()); err != nil {
		t.Fatal(err)
	}
	<-asked
	if got := leader.node.Members(); len(got) != 2 {
		t.Errorf("members after the removal: %v", got)
	}
}

// A node that was down when it was removed was told nothing once it came back. It ran on without a leader, or was a member
// again if its address was another one.
func TestANodeThatWasRemovedWhileItWasDownStops(t *testing.T) {
	for name, address := range map[string]func(*Server) string{
		"at its address":   (*Server).PeerAddr,
		"at a new address": func(*Server) string { return ports.For(t) },
	} {
		t.Run(name, func(t *testing.T) {
			nodes := startNodes(t, 3, raftnode.LAN)
			leader, gone := nodes[0], nodes[2]
			soon(t, "three voters", func() bool { return (members{gone}).voters() == 3 && gone.node.Added() })
			gone.Kill()
			if err := (members{leader}).Remove(t.Context(), gone.NodeID()); err != nil {
				t.Fatal(err)
			}
			config := Config{Dir: gone.config.Dir, PeerAddr: address(gone)}
			back := startNode(t, config)
			soon(t, "the removed node ends", func() bool { return errors.Is(back.node.Err(), raftnode.ErrRemoved) })
			if err := back.Wait(); err != nil {
				t.Errorf("it ends with %v", err)
			}
			if got := leader.node.Members(); len(got) != 2 {
				t.Errorf("members after the removal: %v", got)
			}
			config.ClientAddr, config.Logger = "127.0.0.1:0", slog.New(slog.DiscardHandler)
			var refused *datadir.StartError
			if _, err := Start(t.Context(), config); !errors.As(err, &refused) || refused.Failure != datadir.Removed {
				t.Errorf("starts again: %v", err)
			}
		})
	}
}

// A node was elsewhere for a moment, and did not hear that the leader noted that. Back at its address it took its own log
// for the last word, and the cluster's kept the other address.
func TestAnAddressThatIsWrongInTheLogIsMended(t *testing.T) {
	nodes := startNodes(t, 3, raftnode.LAN)
	leader, away := nodes[0], nodes[2]
	soon(t, "three voters", func() bool { return (members{away}).voters() == 3 })
	away.Kill()
	if err := leader.node.Move(t.Context(), away.NodeID(), "127.0.0.1:1"); err != nil {
		t.Fatal(err)
	}
	startNode(t, Config{Dir: away.config.Dir, PeerAddr: away.PeerAddr()})
	soon(t, "the log has its address", func() bool {
		return slices.ContainsFunc(leader.node.Members(), func(m raftnode.Member) bool { return m.Address == away.PeerAddr() })
	})
}

// A leader without a majority may have begun a removal that never comes to be: nobody may end because of that.
func TestOnlyACommittedRemovalIsTold(t *testing.T) {
	long := 5 * time.Second // for which a leader without a majority leads on
	nodes := startNodes(t, 3, raftnode.Timing{Heartbeat: long, Election: long, Lease: long})
	leader, gone := nodes[0], nodes[2]
	soon(t, "three voters", func() bool { return (members{nodes[1]}).voters() == 3 && (members{gone}).voters() == 3 })
	ask := func() (*peerv1.RemovedResponse, error) {
		return gone.peers.Client(leader.PeerAddr()).Removed(t.Context(), &peerv1.RemovedRequest{NodeId: gone.NodeID()})
	}
	if answer, err := ask(); err != nil || answer.GetRemoved() {
		t.Errorf("a member hears %v, %v", answer, err)
	}
	var killing sync.WaitGroup
	for _, s := range nodes[1:] {
		killing.Go(s.Kill)
	}
	killing.Wait()
	go func() { _ = leader.node.Remove(t.Context(), gone.NodeID()) }()
	soon(t, "the removal has begun", func() bool { return len(leader.node.Members()) == 2 })
	if answer, err := leader.peers.Client(leader.PeerAddr()).Removed(
		t.Context(), &peerv1.RemovedRequest{NodeId: gone.NodeID()}); err == nil {
		t.Errorf("without a majority the leader says %v", answer)
	}
}

// heard is closed when something with that text is written.
type heard struct {
	text string
	once sync.Once
	done chan struct{}
}

func (h *heard) Write(line []byte) (int, error) {
	if strings.Contains(string(line), h.text) {
		h.once.Do(func() { close(h.done) })
	}
	return len(line), nil
}

// A node that was started in the place of a dead one, before that was removed, waited for ever and did not say why.
func TestANodeSaysWhyItIsNotLetIn(t *testing.T) {
	nodes := startNodes(t, 3, raftnode.LAN)
	leader, dead := nodes[0], nodes[2]
	soon(t, "three voters", func() bool { return (members{dead}).voters() == 3 })
	dead.Kill()
	log := &heard{text: "is that of member " + dead.NodeID(), done: make(chan struct{})}
	next, err := Start(t.Context(), Config{
		Dir: t.TempDir(), ClientAddr: "127.0.0.1:0", PeerAddr: dead.PeerAddr(), Join: []string{leader.PeerAddr()},
		Logger: slog.New(slog.NewTextHandler(log, nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer next.Kill()
	select {
	case <-log.done:
	case <-time.After(20 * time.Second):
		t.Error("it does not say")
	}
	// Nor is leadership handed to the dead one, which would hold up all commands for each try.
	if _, err := (members{leader}).Transfer(t.Context(), dead.NodeID()); err == nil || !strings.Contains(err.Error(), "cannot be reached") {
		t.Errorf("transfer: %v", err)
	}
}

// A node with a wrong --listen or --advertise was made a learner, never heard of it, and said nothing. When it was removed it
// had itself added again.
func TestANodeThatTheLeaderDoesNotReachIsNotLetIn(t *testing.T) {
	leader := startNodes(t, 1, raftnode.LAN)[0]
	log := &heard{text: "the leader does not reach", done: make(chan struct{})}
	lost, err := Start(t.Context(), Config{
		Dir: t.TempDir(), ClientAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:0", AdvertisePeer: "127.0.0.1:1",
		Join: []string{leader.PeerAddr()}, Logger: slog.New(slog.NewTextHandler(log, nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer lost.Kill()
	select {
	case <-log.done:
	case <-time.After(20 * time.Second):
		t.Error("it does not say")
	}
	if got := leader.node.Members(); len(got) != 1 {
		t.Errorf("members: %v", got)
	}
}

// A frozen node that was named first used up the time for all, and the directory of another cluster went unnoticed.
func TestAForeignDirectoryIsNoticedBehindAFrozenNode(t *testing.T) {
	frozen, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = frozen.Close() }()
	ours, foreign := startNodes(t, 1, raftnode.LAN)[0], startNodes(t, 1, raftnode.LAN)[0]
	foreign.Kill()
	config := foreign.config
	config.Bootstrap, config.Join = false, []string{frozen.Addr().String(), ours.PeerAddr()}
	started, err := Start(t.Context(), config)
	if err == nil {
		started.Kill()
	}
	if refused := new(datadir.StartError); !errors.As(err, &refused) || refused.Failure != datadir.WrongCluster {
		t.Errorf("got %v", err)
	}
}
