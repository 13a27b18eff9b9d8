package raftnode

import (
	"bytes"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// byHand is a node to which a test plays the other members, so that requests come in any order.
type byHand struct {
	*member
	cluster string
	state   []byte               // of a snapshot
	others  []raft.ServerAddress // of those that are played; nobody is at the addresses of the rest
}

// noElection is a timing with which a node waits for its leader for as long as a test takes.
var noElection = Timing{Heartbeat: time.Hour, Election: time.Hour, Lease: time.Second}

func newByHand(t *testing.T, timing Timing) *byHand {
	t.Helper()
	source := withSnapshot(t)
	metas, err := source.snaps.List()
	if err != nil {
		t.Fatal(err)
	}
	_, state, err := source.snaps.Open(metas[0].ID)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = state.Close() }()
	h := &byHand{member: newMember(t), cluster: source.ClusterID()}
	if h.state, err = io.ReadAll(state); err != nil {
		t.Fatal(err)
	}
	h.time = timing
	h.startEmpty(h.cluster)
	return h
}

// play adds a member that answers the node's requests as it is told to; with an error where it is told nothing.
func (h *byHand) play(answer func(request any) any) {
	other, port := newTestTransportOf(h.t, fmt.Sprint("n-", len(h.others)+1), h.cluster)
	h.others = append(h.others, raft.ServerAddress(port.Addr()))
	other.send(func() {
		for {
			select {
			case rpc := <-other.NetworkTransport.Consumer():
				if response := answer(rpc.Command); response != nil {
					rpc.Respond(response, nil)
				} else {
					rpc.Respond(nil, io.ErrNoProgress)
				}
			case <-other.closed:
				return
			}
		}
	})
}

// voters makes a configuration of so many: the node, and others.
func (h *byHand) voters(n int) []byte {
	c := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(h.ID()), Address: raft.ServerAddress(h.addr)}}}
	for i := 1; i < n; i++ {
		other := raft.Server{ID: raft.ServerID(fmt.Sprint("n-", i)), Address: raft.ServerAddress(fmt.Sprint("127.0.0.1:", i))}
		if i <= len(h.others) {
			other.Address = h.others[i-1]
		}
		c.Servers = append(c.Servers, other)
	}
	return raft.EncodeConfiguration(c)
}

// entries makes an append that goes on after an entry of the same term. Where voters has a number, that many are configured.
func (h *byHand) entries(term, after, upTo uint64, voters map[uint64]int) *raft.AppendEntriesRequest {
	request := heartbeatOf(term)
	request.PrevLogEntry, request.PrevLogTerm = after, term
	for i := after + 1; i <= upTo; i++ {
		l := &raft.Log{Index: i, Term: term, Type: raft.LogNoop}
		if voters[i] > 0 {
			l.Type, l.Data = raft.LogConfiguration, h.voters(voters[i])
		}
		request.Entries = append(request.Entries, l)
	}
	return request
}

// takes sends an append, which must succeed.
func (h *byHand) takes(request *raft.AppendEntriesRequest) {
	h.t.Helper()
	var answer raft.AppendEntriesResponse
	if err := newProbe(h.t, h.cluster).AppendEntries("x", at("", raft.ServerAddress(h.addr)), request, &answer); err != nil || !answer.Success {
		h.t.Errorf("the append after %d is answered by %+v, %v", request.PrevLogEntry, answer, err)
	}
}

// installs sends a snapshot that ends with an entry of that term, which must succeed.
func (h *byHand) installs(term, index uint64, voters []byte) {
	h.t.Helper()
	var answer raft.InstallSnapshotResponse
	err := newProbe(h.t, h.cluster).InstallSnapshot("x", at("", raft.ServerAddress(h.addr)), &raft.InstallSnapshotRequest{
		RPCHeader: heartbeatOf(0).RPCHeader, SnapshotVersion: 1, Term: term, LastLogIndex: index, LastLogTerm: term,
		Size: int64(len(h.state)), Configuration: voters, ConfigurationIndex: index,
	}, &answer, bytes.NewReader(h.state))
	if err != nil || !answer.Success {
		h.t.Errorf("the snapshot at %d is answered by %+v, %v", index, answer, err)
	}
}

func (h *byHand) isCalledToLead() {
	h.t.Helper()
	request := &raft.TimeoutNowRequest{RPCHeader: heartbeatOf(0).RPCHeader}
	if err := newProbe(h.t, h.cluster).TimeoutNow("x", at("", raft.ServerAddress(h.addr)), request, &raft.TimeoutNowResponse{}); err != nil {
		h.t.Errorf("the call to lead is answered by %v", err)
	}
}

func (h *byHand) knows(members int) {
	h.t.Helper()
	if got := h.Members(); len(got) != members {
		h.t.Errorf("%d members instead of %d", len(got), members)
	}
}
