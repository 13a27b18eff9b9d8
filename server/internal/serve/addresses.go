package serve

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1/peerv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/replication/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
)

// Member addresses are stored in the Raft configuration, which only a leader can change. If a
// majority restarted at new addresses, the cluster could never elect one. Nodes therefore exchange
// their current addresses in every Describe call, and dial those in preference to the configured
// ones (HF-10.8, ADR 25).

// checkNotClone fails if another process with this node's ID is running at its address in the Raft
// configuration. The two would share one vote, and each would lack entries that the other
// acknowledged. The check also runs if the address is unchanged, because a cloned machine may
// advertise the original's address.
func (s *Server) checkNotClone(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	self, isMember := s.self()
	if !isMember || !s.port.HasCloneAt(ctx, self.Address) {
		return nil
	}
	return s.cloneError(self.Address)
}

func (s *Server) cloneError(address string) error {
	return &ConfigError{fmt.Sprintf("data directory %s is a copy: node %s is already running at %s", s.config.Dir, s.node.ID(), address),
		"to add a node, start it with an empty data directory and --join"}
}

// describePeer calls Describe on a node and records the address that it reports.
func (s *Server) describePeer(ctx context.Context, node peerv1connect.PeerServiceClient) (*peerv1.DescribeResponse, error) {
	resp, err := describe(ctx, node, &peerv1.DescribeRequest{NodeId: s.node.ID(), PeerAddress: s.port.Addr()})
	s.learnAddress(resp.GetNodeId(), resp.GetPeerAddress())
	return resp, err
}

// learnAddress records the address that a node reported for itself.
func (s *Server) learnAddress(nodeID, address string) {
	if address == "" || nodeID == s.node.ID() {
		return
	}
	known, _ := s.peers.get(nodeID)
	members := s.node.Members()
	switch i := slices.IndexFunc(members, func(m raftnode.Member) bool { return m.ID == nodeID }); {
	case i < 0: // the node may have joined while this one was offline
		s.peers.addNonMember(address)
	case known.reachable: // possibly a clone; keep the old address until a poll fails
	case address != s.port.AddressOf(nodeID, members[i].Address):
		s.log.Info("member address changed", "member", nodeID, "address", address)
		s.port.SetAddress(nodeID, address)
		s.pollSoon()
	}
}

// memberAddresses returns the last known addresses of the other members.
func (s *Server) memberAddresses() (addrs []string) {
	for _, m := range s.node.Members() {
		if m.ID != s.node.ID() {
			addrs = append(addrs, s.port.AddressOf(m.ID, m.Address))
		}
	}
	return addrs
}

// searchMembers periodically looks for unreachable members at other addresses.
func (s *Server) searchMembers(ctx context.Context) {
	for {
		var wg sync.WaitGroup
		for _, candidate := range s.searchAddresses() {
			wg.Go(func() {
				for _, address := range resolve(ctx, candidate) {
					wg.Go(func() { _, _ = s.describePeer(ctx, s.peers.unpooledClient(address)) }) // records the address
				}
			})
		}
		wg.Wait()
		select {
		case <-time.After(pollInterval):
		case <-ctx.Done():
			return
		}
	}
}

// searchAddresses returns the addresses at which an unreachable member might be found: those in
// Config.Join, in the Raft configuration and known to other members, minus those that poll covers.
// It returns nil if all members are reachable.
func (s *Server) searchAddresses() []string {
	candidates, missing := slices.Clone(s.config.Join), false
	for _, m := range s.node.Members() {
		candidates = append(candidates, m.Address) // including our old address, which another node may have now
		if known, _ := s.peers.get(m.ID); known.reachable {
			candidates = append(candidates, known.GetMemberAddresses()...)
		} else if m.ID != s.node.ID() {
			missing = true
		}
	}
	if !missing {
		return nil
	}
	polled := append(s.memberAddresses(), s.port.Addr())
	candidates = slices.DeleteFunc(candidates, peerport.IsPlaceholder)
	slices.Sort(candidates)
	return slices.DeleteFunc(slices.Compact(candidates), func(candidate string) bool { return slices.Contains(polled, candidate) })
}

// resolve expands host:port to all its IP addresses. One DNS name may cover the whole cluster, so
// dialing only the first address could reach this node every time.
func resolve(ctx context.Context, address string) (addrs []string) {
	ctx, cancel := context.WithTimeout(ctx, pollInterval)
	defer cancel()
	name, port, _ := net.SplitHostPort(address)
	hosts, _ := net.DefaultResolver.LookupHost(ctx, name) // best effort
	for _, host := range hosts {
		addrs = append(addrs, net.JoinHostPort(host, port))
	}
	return addrs
}
