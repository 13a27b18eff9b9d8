package membership

import (
	"context"
	"net"
	"slices"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1/peerv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/parallel"
	"github.com/holdfast-dev/holdfast/server/internal/replication/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/sleep"
)

// Member addresses are stored in the Raft configuration, which only a leader can change. If a
// majority restarted at new addresses, the cluster could never elect one. Nodes therefore exchange
// their current addresses in every Describe call, and dial those in preference to the configured
// ones (HF-10.8).

// describePeer calls Describe on a node and records the address that it reports.
func (m *Manager) describePeer(ctx context.Context, node peerv1connect.PeerServiceClient) (*peerv1.DescribeResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	resp, err := node.Describe(ctx, &peerv1.DescribeRequest{NodeId: m.node.ID(), PeerAddress: m.port.Addr(), NodeKeysSerial: m.keysSerial()})
	m.learnKeys(resp.GetNodeKeys())
	m.learnAddress(resp.GetNodeId(), resp.GetPeerAddress())
	return resp, err
}

// learnAddress records the address that a node reported for itself.
func (m *Manager) learnAddress(nodeID, address string) {
	if address == "" || nodeID == m.node.ID() {
		return
	}
	known, _ := m.peers.get(nodeID)
	switch member, isMember := m.member(nodeID); {
	case !isMember: // the node may have joined while this one was offline
		m.peers.addNonMember(address)
	case known.reachable: // possibly a clone; keep the old address until a poll fails
	case address != m.port.AddressOf(nodeID, member.Address):
		m.log.Info("member address changed", "member", nodeID, "address", address)
		m.port.SetAddress(nodeID, address)
		m.peers.PollSoon()
	}
}

// memberAddresses returns the last known addresses of the other members.
func (m *Manager) memberAddresses() (addrs []string) {
	for _, member := range m.otherMembers() {
		addrs = append(addrs, m.peers.Address(member))
	}
	return addrs
}

// searchMembers periodically looks for unreachable members at other addresses.
func (m *Manager) searchMembers(ctx context.Context) {
	sleep.Repeat(ctx, pollInterval, func() {
		parallel.Each(m.searchAddresses(), func(candidate string) {
			parallel.Each(m.resolve(ctx, candidate), func(address string) {
				_, _ = m.describePeer(ctx, m.peers.unpooledClient(address)) // records the address
			})
		})
	})
}

// searchAddresses returns the addresses at which an unreachable member might be found: those in
// Config.Join, in the Raft configuration and known to other members, minus those that poll covers.
// It returns nil if all members are reachable.
func (m *Manager) searchAddresses() []string {
	candidates, missing := slices.Clone(m.config.Join), false
	for _, member := range m.node.Members() {
		candidates = append(candidates, member.Address) // including our old address, which another node may have now
		if known, _ := m.peers.get(member.ID); known.reachable {
			candidates = append(candidates, known.GetMemberAddresses()...)
		} else if member.ID != m.node.ID() {
			missing = true
		}
	}
	if !missing {
		return nil
	}
	polled := append(m.memberAddresses(), m.port.Addr())
	candidates = slices.DeleteFunc(candidates, peerport.IsPlaceholder)
	slices.Sort(candidates)
	return slices.DeleteFunc(slices.Compact(candidates), func(candidate string) bool { return slices.Contains(polled, candidate) })
}

// resolve expands host:port to all its IP addresses. One DNS name may cover the whole cluster, so
// dialing only the first address could reach this node every time.
func (m *Manager) resolve(ctx context.Context, address string) []string {
	return Resolver(m.config.LookupHost)(ctx, address)
}

// Resolver returns a function that expands host:port to all the IP addresses that lookupHost finds.
func Resolver(lookupHost func(context.Context, string) ([]string, error)) func(context.Context, string) []string {
	return func(ctx context.Context, address string) (addrs []string) {
		ctx, cancel := context.WithTimeout(ctx, pollInterval)
		defer cancel()
		name, port, _ := net.SplitHostPort(address)
		hosts, _ := lookupHost(ctx, name) // best effort
		for _, host := range hosts {
			addrs = append(addrs, net.JoinHostPort(host, port))
		}
		return addrs
	}
}
