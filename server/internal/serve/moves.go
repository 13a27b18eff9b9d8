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
	"github.com/holdfast-dev/holdfast/server/internal/raftnode"
)

// Member addresses are stored in the Raft configuration, which only a leader can change. If a
// majority restarted at new addresses, the cluster could never elect one. Nodes therefore exchange
// their current addresses in every Describe call, and dial those in preference to the configured
// ones (HF-10.8, ADR 25).

// checkNotClone fails if another process with this node's ID is running at its address in the Raft
// configuration. The two would share one vote, and each would lack entries that the other
// acknowledged. The check also runs if the address is unchanged, because a cloned machine may
// advertise the original's address.
func (s *Server) checkNoCopy(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	me, belongs := s.self()
	if !belongs || !s.port.HasCloneAt(ctx, me.Address) {
		return nil
	}
	return &ConfigError{fmt.Sprintf("data directory %s is a copy: node %s is already running at %s", s.config.Dir, me.ID, me.Address),
		"to add a node, start it with an empty data directory and --join"}
}

// describePeer calls Describe on a node and records the address that it reports.
func (s *Server) ask(ctx context.Context, node peerv1connect.PeerServiceClient) (*peerv1.DescribeResponse, error) {
	answer, err := describe(ctx, node, &peerv1.DescribeRequest{NodeId: s.node.ID(), PeerAddress: s.port.Addr()})
	s.heardOf(answer.GetNodeId(), answer.GetPeerAddress())
	return answer, err
}

// learnAddress records the address that a node reported for itself.
func (s *Server) heardOf(nodeID, address string) {
	if address == "" || nodeID == s.node.ID() {
		return
	}
	known, _ := s.peers.get(nodeID)
	members := s.node.Members()
	switch i := slices.IndexFunc(members, func(m raftnode.Member) bool { return m.ID == nodeID }); {
	case i < 0: // the node may have joined while this one was offline
		s.peers.noteStranger(address)
	case known.reachable: // possibly a clone; keep the old address until a poll fails
	case address != s.port.AddressOf(nodeID, members[i].Address):
		s.log.Info("member address changed", "member", nodeID, "address", address)
		s.port.SetAddress(nodeID, address)
		s.pollSoon()
	}
}

// memberAddresses returns the last known addresses of the other members.
func (s *Server) addresses() (all []string) {
	for _, m := range s.node.Members() {
		if m.ID != s.node.ID() {
			all = append(all, s.port.AddressOf(m.ID, m.Address))
		}
	}
	return all
}

// searchMembers periodically looks for unreachable members at other addresses.
func (s *Server) searchMembers(ctx context.Context) {
	for {
		var all sync.WaitGroup
		for _, lead := range s.leadsToMissing() {
			all.Go(func() {
				for _, address := range resolve(ctx, lead) {
					all.Go(func() { _, _ = s.ask(ctx, s.peers.once(address)) }) // records the address
				}
			})
		}
		all.Wait()
		select {
		case <-time.After(pollEvery):
		case <-ctx.Done():
			return
		}
	}
}

// searchAddresses returns the addresses at which an unreachable member might be found: those in
// Config.Join, in the Raft configuration and known to other members, minus those that poll covers.
// It returns nil if all members are reachable.
func (s *Server) leadsToMissing() []string {
	leads, missing := slices.Clone(s.config.Join), false
	for _, m := range s.node.Members() {
		leads = append(leads, m.Address) // including our old address, which another node may have now
		if known, _ := s.peers.get(m.ID); known.reachable {
			leads = append(leads, known.GetMemberAddresses()...)
		} else if m.ID != s.node.ID() {
			missing = true
		}
	}
	if !missing {
		return nil
	}
	polled := append(s.addresses(), s.port.Addr())
	slices.Sort(leads)
	return slices.DeleteFunc(slices.Compact(leads), func(lead string) bool { return slices.Contains(polled, lead) })
}

// resolve expands host:port to all its IP addresses. One DNS name may cover the whole cluster, so
// dialing only the first address could reach this node every time.
func resolve(ctx context.Context, address string) (all []string) {
	ctx, cancel := context.WithTimeout(ctx, pollEvery)
	defer cancel()
	name, port, _ := net.SplitHostPort(address)
	hosts, _ := net.DefaultResolver.LookupHost(ctx, name) // best effort
	for _, host := range hosts {
		all = append(all, net.JoinHostPort(host, port))
	}
	return all
}
