package raftnode

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/replication/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/transport"
)

// scriptedNode is a real node whose peers are played by the test, which can therefore deliver
// requests in any order.
type scriptedNode struct {
	*testNode
	cluster string
	state   []byte               // content of a valid snapshot
	peers   []raft.ServerAddress // addresses from addPeer; other members are unreachable
}

// noElection keeps a follower from starting an election during a test.
var noElection = Timing{Heartbeat: time.Hour, Election: time.Hour, Lease: time.Second}

func newScriptedNode(t *testing.T, timing Timing) *scriptedNode {
	t.Helper()
	source := leaderWithSnapshot(t)
	metas, err := source.snapshots.List()
	if err != nil {
		t.Fatal(err)
	}
	_, state, err := source.snapshots.Open(metas[0].ID)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = state.Close() }()
	h := &scriptedNode{testNode: newTestNode(t), cluster: source.ClusterID()}
	if h.state, err = io.ReadAll(state); err != nil {
		t.Fatal(err)
	}
	h.startTiming, h.configure = timing, withoutEvidence
	h.startEmpty(h.cluster)
	return h
}

// withoutEvidence makes a node treat its peers, which have no rollback.Guard, as those of an earlier version.
func withoutEvidence(c *Config) { c.Streams = noExchanges{c.Streams} }

type noExchanges struct{ transport.Streams }

func (noExchanges) Exchange(string, string, []byte, time.Duration) ([]byte, error) {
	return nil, errors.ErrUnsupported
}

// addPeer starts a fake member. A nil result from respond becomes an error response.
func (h *scriptedNode) addPeer(respond func(request any) any) {
	other, port := newPeerTransport(h.t, fmt.Sprint("n-", len(h.peers)+1), h.cluster)
	h.peers = append(h.peers, raft.ServerAddress(port.Addr()))
	other.Go(func() {
		for {
			select {
			case rpc := <-other.NetworkTransport.Consumer():
				if response := respond(rpc.Command); response != nil {
					rpc.Respond(response, nil)
				} else {
					rpc.Respond(nil, io.ErrNoProgress)
				}
			case <-h.t.Context().Done():
				return
			}
		}
	})
}

// configWithVoters returns an encoded configuration of this node and n-1 other voters.
func (h *scriptedNode) configWithVoters(n int) []byte {
	c := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(h.ID()), Address: raft.ServerAddress(h.addr)}}}
	for i := 1; i < n; i++ {
		other := raft.Server{ID: raft.ServerID(fmt.Sprint("n-", i)), Address: raft.ServerAddress(fmt.Sprint("127.0.0.1:", i))}
		if i <= len(h.peers) {
			other.Address = h.peers[i-1]
		}
		c.Servers = append(c.Servers, other)
	}
	return raft.EncodeConfiguration(c)
}

// appendRequest builds an append of the entries in (after, upTo]. An index listed in voters becomes
// a configuration with that many voters, and the rest are no-ops.
func (h *scriptedNode) appendRequest(term, after, upTo uint64, voters map[uint64]int) *raft.AppendEntriesRequest {
	request := heartbeatRequest(term)
	request.PrevLogEntry, request.PrevLogTerm = after, term
	for i := after + 1; i <= upTo; i++ {
		l := &raft.Log{Index: i, Term: term, Type: raft.LogNoop}
		if voters[i] > 0 {
			l.Type, l.Data = raft.LogConfiguration, h.configWithVoters(voters[i])
		}
		request.Entries = append(request.Entries, l)
	}
	return request
}

// mustAppend sends an append and expects success.
func (h *scriptedNode) mustAppend(request *raft.AppendEntriesRequest) {
	h.t.Helper()
	var response raft.AppendEntriesResponse
	if err := newRawTransport(h.t, h.cluster).AppendEntries("x", transport.DialAddress("", raft.ServerAddress(h.addr)), request, &response); err != nil || !response.Success {
		h.t.Errorf("AppendEntries after index %d = %+v, %v; want success", request.PrevLogEntry, response, err)
	}
}

// mustInstall sends a snapshot with the given last term and index, and expects success.
func (h *scriptedNode) mustInstall(term, index uint64, voters []byte) {
	h.t.Helper()
	var response raft.InstallSnapshotResponse
	err := newRawTransport(h.t, h.cluster).InstallSnapshot("x", transport.DialAddress("", raft.ServerAddress(h.addr)), &raft.InstallSnapshotRequest{
		RPCHeader: heartbeatRequest(0).RPCHeader, SnapshotVersion: 1, Term: term, LastLogIndex: index, LastLogTerm: term,
		Size: int64(len(h.state)), Configuration: voters, ConfigurationIndex: index,
	}, &response, bytes.NewReader(h.state))
	if err != nil || !response.Success {
		h.t.Errorf("InstallSnapshot at index %d = %+v, %v; want success", index, response, err)
	}
}

func (h *scriptedNode) mustTimeoutNow() {
	h.t.Helper()
	request := &raft.TimeoutNowRequest{RPCHeader: heartbeatRequest(0).RPCHeader}
	if err := newRawTransport(h.t, h.cluster).TimeoutNow("x", transport.DialAddress("", raft.ServerAddress(h.addr)), request, &raft.TimeoutNowResponse{}); err != nil {
		h.t.Errorf("TimeoutNow: %v", err)
	}
}

func (h *scriptedNode) expectMembers(members int) {
	h.t.Helper()
	if got := h.Members(); len(got) != members {
		h.t.Errorf("got %d members, want %d", len(got), members)
	}
}

// newPeerTransport returns a transport without a node. It can receive requests and ask for votes.
func newPeerTransport(t testing.TB, node, cluster string) (*transport.Transport, *peerport.Port) {
	t.Helper()
	port, err := peerport.Listen(peerport.Config{Listen: network.FreeAddr(), Network: network, NodeID: node, ClusterID: cluster, Logger: discardLogger()})
	if err != nil {
		t.Fatal(err)
	}
	tr := transport.New(transport.Config{Streams: port.Raft(), Logger: hclog.NewNullLogger()})
	t.Cleanup(func() { _ = tr.Close(); _ = port.Close() })
	return tr, port
}

func heartbeatRequest(term uint64) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: 3, ID: []byte("a"), Addr: []byte("a:1")}, Term: term}
}

// newRawTransport returns an unwrapped Raft transport that can dial the nodes of cluster.
func newRawTransport(t testing.TB, cluster string) *raft.NetworkTransport {
	t.Helper()
	port, err := peerport.Listen(peerport.Config{Listen: network.FreeAddr(), Network: network, NodeID: "n-probe", ClusterID: cluster, Logger: discardLogger()})
	if err != nil {
		t.Fatal(err)
	}
	probe := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: transport.StreamLayer{Streams: port.Raft()}, MaxPool: 1, Timeout: testTimeout, MaxRPCsInFlight: 1, Logger: newHCLog(discardLogger())})
	t.Cleanup(func() { probe.CloseStreams(); _ = probe.Close(); _ = port.Close() })
	return probe
}
