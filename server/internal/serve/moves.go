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

// The log has the address of each member, and only a leader can change it. Nodes that come back at other addresses, too many
// for a majority at the old ones, would never have a leader again. So each says where it is whenever it asks or answers
// who it is, and is called there (ADR 25).

// checkNoCopy refuses to take the place of a node that still runs where the log has this one: the two would have one vote,
// and neither all that it has acknowledged. A cloned machine may even advertise the address of its original.
func (s *Server) checkNoCopy(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	me, belongs := s.self()
	if !belongs || !s.port.HasCloneAt(ctx, me.Address) {
		return nil
	}
	return &ConfigError{fmt.Sprintf("data directory %s is a copy: node %s runs at %s", s.config.Dir, me.ID, me.Address),
		"a new node begins with an empty directory and --join"}
}

// ask asks a node who and how it is.
func (s *Server) ask(ctx context.Context, node peerv1connect.PeerServiceClient) (*peerv1.DescribeResponse, error) {
	answer, err := describe(ctx, node, &peerv1.DescribeRequest{NodeId: s.node.ID(), PeerAddress: s.port.Addr()})
	s.heardOf(answer.GetNodeId(), answer.GetPeerAddress())
	return answer, err
}

// heardOf notes where a node says that it is.
func (s *Server) heardOf(nodeID, address string) {
	if address == "" || nodeID == s.node.ID() {
		return
	}
	known, _ := s.peers.get(nodeID)
	members := s.node.Members()
	switch i := slices.IndexFunc(members, func(m raftnode.Member) bool { return m.ID == nodeID }); {
	case i < 0: // it may have joined while this one was away
		s.peers.noteStranger(address)
	case known.reachable: // where it was: the next poll will tell whether it has moved, or this is a copy
	case address != s.port.AddressOf(nodeID, members[i].Address):
		s.log.Info("a member has moved", "member", nodeID, "to", address)
		s.port.SetAddress(nodeID, address)
		s.pollSoon()
	}
}

// addresses are those of the other members, as far as this node knows.
func (s *Server) addresses() (all []string) {
	for _, m := range s.node.Members() {
		if m.ID != s.node.ID() {
			all = append(all, s.port.AddressOf(m.ID, m.Address))
		}
	}
	return all
}

// searchMembers looks for members that do not answer.
func (s *Server) searchMembers(ctx context.Context) {
	for {
		var all sync.WaitGroup
		for _, lead := range s.leadsToMissing() {
			all.Go(func() {
				for _, address := range resolve(ctx, lead) {
					all.Go(func() { _, _ = s.ask(ctx, s.peers.once(address)) }) // it notes who answers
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

// leadsToMissing are the addresses to join, those in the log and those that the others know, but for those that are polled
// anyway; none while all members answer.
func (s *Server) leadsToMissing() []string {
	leads, missing := slices.Clone(s.config.Join), false
	for _, m := range s.node.Members() {
		leads = append(leads, m.Address) // another one may be where this node was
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

// resolve gives all addresses of a name with a port: it may stand for all nodes, and the first may be this one.
func resolve(ctx context.Context, address string) (all []string) {
	ctx, cancel := context.WithTimeout(ctx, pollEvery)
	defer cancel()
	name, port, _ := net.SplitHostPort(address)
	hosts, _ := net.DefaultResolver.LookupHost(ctx, name) // or the next time
	for _, host := range hosts {
		all = append(all, net.JoinHostPort(host, port))
	}
	return all
}
