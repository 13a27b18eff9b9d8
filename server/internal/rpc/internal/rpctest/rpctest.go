// Package rpctest provides fakes for the tests of rpc and its subpackages.
package rpctest

import (
	"context"
	"sync/atomic"
	"time"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1/peerv1connect"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
)

// Node fakes a Raft node, its proposer, and the leader that it forwards to. The zero value is a
// follower that has never known a leader. A node's ID doubles as its address.
type Node struct {
	peerv1connect.PeerServiceClient // nil; methods that are not overridden panic

	Leading   atomic.Bool  // whether the proposer accepts commands
	Announced atomic.Int32 // number of calls to Announce

	OnSubmit  func(context.Context, proposer.Batch) (proposer.Response, error)
	OnForward func(context.Context, *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error)
	// OnAwait may block or fail a forwarded blocking call. If nil, the call succeeds immediately.
	OnAwait func(context.Context, *peerv1.AwaitRequest) error

	leader  atomic.Value // knownLeader
	changed atomic.Pointer[chan struct{}]
}

type knownLeader struct {
	addr  string
	since time.Time
}

// SetLeader changes the known leader. An empty addr means no leader.
func (n *Node) SetLeader(addr string) {
	n.leader.Store(knownLeader{addr, time.Now()})
	n.Notify()
}

// SetLeaderless makes the node behave as if it lost its leader d ago.
func (n *Node) SetLeaderless(d time.Duration) { n.leader.Store(knownLeader{since: time.Now().Add(-d)}) }

// Notify wakes the goroutines that are waiting for a leader change.
func (n *Node) Notify() {
	if changed := n.changed.Swap(nil); changed != nil {
		close(*changed)
	}
}

func (n *Node) LeaderChanged() <-chan struct{} {
	for {
		if changed := n.changed.Load(); changed != nil {
			return *changed
		}
		changed := make(chan struct{})
		n.changed.CompareAndSwap(nil, &changed)
	}
}

func (n *Node) IsLeader() bool { return n.Leading.Load() }
func (n *Node) Leader() (id, addr string) {
	known, _ := n.leader.Load().(knownLeader)
	return known.addr, known.addr
}

func (n *Node) Leaderless() time.Duration {
	known, _ := n.leader.Load().(knownLeader)
	if known.addr != "" {
		return 0
	}
	return time.Since(known.since)
}

func (n *Node) View(func(locktable.Table))                    {}
func (n *Node) Term() uint64                                  { return 1 }
func (n *Node) Announce()                                     { n.Announced.Add(1) }
func (n *Node) WaitApplied(context.Context, uint64) error     { return nil }
func (n *Node) Client(string) peerv1connect.PeerServiceClient { return n }
func (n *Node) ClientURL(id string) string                    { return "http://" + id }
func (n *Node) Submit(ctx context.Context, b proposer.Batch) (proposer.Response, error) {
	return n.OnSubmit(ctx, b)
}

func (n *Node) Admin(context.Context, *peerv1.AdminRequest) (*peerv1.AdminResponse, error) {
	return &peerv1.AdminResponse{}, nil
}

func (n *Node) Forward(ctx context.Context, req *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
	return n.OnForward(ctx, req)
}

func (n *Node) Await(ctx context.Context, req *peerv1.AwaitRequest) (*peerv1.AwaitResponse, error) {
	if n.OnAwait != nil {
		if err := n.OnAwait(ctx, req); err != nil {
			return nil, err
		}
	}
	return &peerv1.AwaitResponse{Reply: &peerv1.AwaitResponse_Acquire{Acquire: &v1.AcquireResponse{}}}, nil
}

func (n *Node) ReadIndex(context.Context, *peerv1.ReadIndexRequest) (*peerv1.ReadIndexResponse, error) {
	return &peerv1.ReadIndexResponse{Index: 1}, nil
}

// NopObserver discards all metrics.
type NopObserver struct{}

func (NopObserver) Operations(string, string, int)       {}
func (NopObserver) Committed(time.Duration)              {}
func (NopObserver) Called(string, string, time.Duration) {}
func (NopObserver) Parked(int)                           {}
func (NopObserver) Streams(int)                          {}
func (NopObserver) Forwarded(int)                        {}
