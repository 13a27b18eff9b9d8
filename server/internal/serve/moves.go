package serve

import (
	"context"
	"slices"
	"sync"
	"time"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
)

// The log has the address of each member, and only a leader can change it. Nodes that come back at other addresses, too many
// for a majority at the old ones, would never have a leader again. So each says where it is whenever it asks or answers
// who it is, and is called there. That risks nothing: who answers at an address has to be the node that is meant.

// ask asks whoever is at an address who and how it is.
func (s *Server) ask(ctx context.Context, address string) (*peerv1.DescribeResponse, error) {
	answer, err := s.peers.ask(ctx, address, &peerv1.DescribeRequest{NodeId: s.node.ID(), PeerAddress: s.port.Addr()})
	s.heardOf(answer.GetNodeId(), answer.GetPeerAddress())
	return answer, err
}

// heardOf notes where a member says that it is.
func (s *Server) heardOf(nodeID, address string) {
	for _, m := range s.node.Members() {
		if m.ID == nodeID && address != "" && address != s.port.Where(m.ID, m.Address) {
			s.log.Info("a member has moved", "member", nodeID, "to", address)
			s.port.Moved(nodeID, address)
			s.pollSoon()
		}
	}
}

// addresses are those of all members, as far as this node knows.
func (s *Server) addresses() (all []string) {
	for _, m := range s.node.Members() {
		all = append(all, s.port.Where(m.ID, m.Address))
	}
	return all
}

// searchMembers looks for members that do not answer: at the addresses to join, and at those that the others know.
func (s *Server) searchMembers(ctx context.Context) {
	for {
		var all sync.WaitGroup
		for _, address := range s.leadsToMissing() {
			all.Go(func() { _, _ = s.ask(ctx, address) }) // it notes who answers
		}
		all.Wait()
		select {
		case <-time.After(pollEvery):
		case <-ctx.Done():
			return
		}
	}
}

// leadsToMissing are the addresses that no poll asks; none while all members answer.
func (s *Server) leadsToMissing() []string {
	leads, missing := slices.Clone(s.config.Join), false
	for _, m := range s.node.Members() {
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
