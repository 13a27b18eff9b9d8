package transport

import (
	"bytes"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"go.uber.org/goleak"

	"github.com/holdfast-dev/holdfast/server/internal/dev/memnet"
	"github.com/holdfast-dev/holdfast/server/internal/replication/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// network connects the transports of all tests.
var network = new(memnet.Network)

// fakeNode is a voter that never withholds entries. Its zero value is not the leader.
type fakeNode struct {
	leads         func(uint64, raft.ServerID, raft.ServerAddress) bool
	onCommitIndex func()
}

func (fakeNode) TermEnded(uint64) bool                           { return false }
func (fakeNode) MustWithhold(uint64, raft.ServerID, uint64) bool { return false }
func (fakeNode) CanCampaign() bool                               { return true }

func (fakeNode) ExtendAppend(raft.ServerID, *raft.AppendEntriesRequest) {}

func (n fakeNode) Leads(term uint64, id raft.ServerID, address raft.ServerAddress) bool {
	return n.leads != nil && n.leads(term, id, address)
}

func (n fakeNode) CommitIndex() uint64 {
	n.onCommitIndex()
	return 0
}

func newTestTransport(t *testing.T, node string) (*Transport, *peerport.Port) {
	t.Helper()
	return newTestTransportAt(t, node, network.FreeAddr())
}

func newTestTransportAt(t *testing.T, node, address string) (*Transport, *peerport.Port) {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	port, err := peerport.Listen(peerport.Config{Listen: address, Network: network, NodeID: node, ClusterID: "c-1", Logger: log})
	if err != nil {
		t.Fatal(err)
	}
	tr := New(Config{
		Node: fakeNode{}, Streams: port.Raft(), Logger: hclog.NewNullLogger(),
		Watchdog: &datadir.Watchdog{}, FailStop: datadir.NewFailStop(nil, log, nil),
	})
	t.Cleanup(func() { _ = tr.Close(); _ = port.Close() })
	return tr, port
}

func heartbeatRequest(term uint64) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: 3, ID: []byte("a"), Addr: []byte("a:1")}, Term: term}
}

func appendRequest(term, index uint64) *raft.AppendEntriesRequest {
	r := heartbeatRequest(term)
	r.PrevLogEntry, r.PrevLogTerm = index-1, term
	r.Entries = []*raft.Log{{Index: index, Term: term}}
	return r
}

// respondOnce responds to the next inbound request.
func respondOnce(tr *Transport, resp raft.AppendEntriesResponse) {
	rpc := <-tr.NetworkTransport.Consumer()
	rpc.Respond(&resp, nil)
}

// A peer's restart breaks all pooled connections. Losing a vote request to one would delay the
// election by a timeout.
func TestRequestReconnectsAfterPeerRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _ := newTestTransport(t, "a")
		b, port := newTestTransport(t, "b")
		address := raft.ServerAddress(port.Addr())
		ask := func() error {
			var resp raft.RequestVoteResponse
			return a.RequestVote("b", address, &raft.RequestVoteRequest{Term: 3}, &resp)
		}
		var wg sync.WaitGroup // concurrent requests fill the pool
		for range PoolSize {
			wg.Go(func() {
				if err := ask(); err != nil {
					t.Error(err)
				}
			})
		}
		for _, rpc := range []raft.RPC{<-b.NetworkTransport.Consumer(), <-b.NetworkTransport.Consumer(), <-b.NetworkTransport.Consumer()} {
			rpc.Respond(&raft.RequestVoteResponse{Granted: true}, nil)
		}
		wg.Wait()
		_ = b.Close()
		_ = port.Close()
		b, _ = newTestTransportAt(t, "b", string(address))
		go func() {
			rpc := <-b.NetworkTransport.Consumer()
			rpc.Respond(&raft.RequestVoteResponse{Granted: true}, nil)
		}()
		if err := ask(); err != nil {
			t.Errorf("RequestVote after the restart: %v", err)
		}
	})
}

func TestInstallSnapshotAbortsWhenNodeStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _ := newTestTransport(t, "a")
		ended := make(chan struct{})
		close(ended)
		a.stopped = ended
		_, port := newTestTransport(t, "b")
		request := &raft.InstallSnapshotRequest{Term: 3, Size: 1}
		err := a.InstallSnapshot("b", raft.ServerAddress(port.Addr()), request, new(raft.InstallSnapshotResponse), bytes.NewBufferString("x"))
		if !errors.Is(err, errStopped) {
			t.Errorf("unexpected error value: %v", err)
		}
	})
}
