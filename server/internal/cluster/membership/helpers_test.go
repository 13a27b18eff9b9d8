package membership

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1/peerv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/dev/memnet"
	"github.com/holdfast-dev/holdfast/server/internal/hang"
	"github.com/holdfast-dev/holdfast/server/internal/poll"
	"github.com/holdfast-dev/holdfast/server/internal/replication/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

var network memnet.Network

// startVoters returns the managers of n voters, of which the first is the leader. Their background tasks
// do not run.
func startVoters(t *testing.T, n int) []*Manager {
	t.Helper()
	leader := startManager(t, nil)
	waitFor(t, "a leader", leader.config.IsLeader)
	nodes := []*Manager{leader}
	for range n - 1 {
		m := startManager(t, leader)
		waitFor(t, "a learner", func() bool { return leader.Add(t.Context(), m.node.ID(), m.port.Addr()) == nil })
		waitFor(t, "a promotion", func() bool { return leader.Promote(t.Context(), m.node.ID()) == nil })
		waitFor(t, "a voter", func() bool { return m.IsVoter(m.node.ID()) })
		nodes = append(nodes, m)
	}
	return nodes
}

// startManager opens a Raft node in the cluster of seed, or in a new one if seed is nil.
func startManager(t *testing.T, seed *Manager) *Manager {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	log := slog.New(slog.DiscardHandler)
	dir, err := datadir.Open(t.TempDir())
	must(err)
	if seed == nil {
		must(dir.Bootstrap())
	} else {
		must(dir.Join(seed.node.ClusterID()))
	}
	port, err := peerport.Listen(peerport.Config{Listen: "127.0.0.1:0", NodeID: dir.NodeID(), ClusterID: dir.ClusterID(), Logger: log, Network: &network})
	must(err)
	t.Cleanup(func() { _ = port.Close() })
	const timeout = 3 * time.Second // keeps one leader in office
	node, err := raftnode.Open(raftnode.Config{
		Dir: dir, Streams: port.Raft(), Bootstrap: seed == nil, Logger: log,
		Timing: raftnode.Timing{Heartbeat: timeout, Election: timeout, Lease: timeout},
	})
	must(err)
	t.Cleanup(func() { _ = node.Close() })
	m := New(Config{
		Node: node, Dir: dir, Port: port, Peers: NewPeers(port), LookupHost: net.DefaultResolver.LookupHost, Logger: log,
		Report:   func() Report { return Report{} },
		IsLeader: func() bool { return node.State() == raftnode.Leader },
	})
	t.Cleanup(m.peers.Close)

	services, handler := connect.NewServer(), http.NewServeMux()
	peerv1connect.RegisterPeerServiceHandler(services, peerService{manager: m})
	connecthttp.Mount(handler, services)
	server := &http.Server{Handler: handler, Protocols: new(http.Protocols)}
	server.Protocols.SetUnencryptedHTTP2(true)
	go func() { _ = server.Serve(port.HTTP()) }()
	t.Cleanup(func() { _ = server.Close() })
	return m
}

// peerService stands in for package rpc.
type peerService struct {
	peerv1connect.UnimplementedPeerServiceHandler
	manager *Manager
}

func (p peerService) Describe(_ context.Context, req *peerv1.DescribeRequest) (*peerv1.DescribeResponse, error) {
	return p.manager.Describe(req), nil
}

func (p peerService) StateHash(_ context.Context, req *peerv1.StateHashRequest) (*peerv1.StateHashResponse, error) {
	return &peerv1.StateHashResponse{NodeId: p.manager.node.ID(), Checkpoints: p.manager.ExchangeHashes(req.GetCheckpoints())}, nil
}

func (p peerService) Admin(ctx context.Context, req *peerv1.AdminRequest) (*peerv1.AdminResponse, error) {
	change, member := p.manager.Add, req.GetAddMember()
	if member == nil {
		change, member = p.manager.Move, req.GetMoveMember()
	}
	return &peerv1.AdminResponse{}, change(ctx, member.GetNodeId(), member.GetPeerAddress())
}

var waitFor = poll.Poller{Interval: time.Millisecond, Timeout: hang.Limit}.Until
