package serve

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/rpc"
)

// members implements rpc.Members.
type members struct{ *Server }

func (m members) Add(ctx context.Context, nodeID, peerAddr string) error {
	return m.place(ctx, nodeID, peerAddr, m.node.AddLearner)
}

func (m members) Move(ctx context.Context, nodeID, peerAddr string) error {
	if !m.node.Has(nodeID) { // checked first, because assignAddress may displace another member
		return m.failure(raftnode.ErrNotMember, nodeID)
	}
	return m.place(ctx, nodeID, peerAddr, m.node.Move)
}

// assignAddress calls apply to record peerAddr as the node's address. It first checks that the node
// is reachable at that address and that no other member uses it.
func (m members) place(ctx context.Context, nodeID, peerAddr string, put func(context.Context, string, string) error) error {
	if slices.ContainsFunc(m.node.Members(), func(has raftnode.Member) bool { return has.ID == nodeID && has.Address == peerAddr }) {
		return nil
	}
	if err := m.reach(ctx, nodeID, peerAddr); err != nil {
		return rpc.InvalidFieldError("peer_address", fmt.Sprintf("leader cannot reach %s at %s: %v", nodeID, peerAddr, err),
			"check its --listen and --advertise, and that its peer port is open")
	}
	for _, member := range m.node.Members() {
		if member.ID == nodeID || member.Address != peerAddr {
			continue
		}
		if m.port.AddressOf(member.ID, member.Address) == peerAddr {
			return rpc.InvalidFieldError("peer_address", fmt.Sprintf("%s is already used by member %s", peerAddr, member.ID),
				"if that member has lost its data, run: holdfast cluster remove "+member.ID)
		}
		// The other member has also moved, possibly by swapping addresses with this node. Raft
		// requires unique addresses, so use a placeholder until that member registers its new one.
		if err := m.node.Move(ctx, member.ID, member.ID+".invalid:0"); err != nil {
			return m.failure(err, member.ID)
		}
	}
	return m.failure(put(ctx, nodeID, peerAddr), nodeID)
}

// probe checks, over a new connection, that the given node responds at peerAddr.
func (m members) reach(ctx context.Context, nodeID, peerAddr string) error {
	ctx, cancel := context.WithTimeout(ctx, reachLimit)
	defer cancel()
	there, err := m.peers.once(peerAddr).Describe(ctx, &peerv1.DescribeRequest{})
	if err == nil && there.GetNodeId() != nodeID {
		return fmt.Errorf("address belongs to node %s", there.GetNodeId())
	}
	return err
}

func (m members) Promote(ctx context.Context, node string) error {
	nodeID, err := resolveNode(m.node.Members(), node)
	if err != nil {
		return err
	}
	return m.failure(m.node.Promote(ctx, nodeID), nodeID)
}

// Remove rejects a removal that would leave no reachable quorum, since undoing it would need one.
func (m members) Remove(ctx context.Context, node string) error {
	nodeID, err := resolveNode(m.node.Members(), node)
	if err != nil {
		return err
	}
	if m.isVoter(nodeID) && m.voters() > 1 {
		m.poll(ctx)
		if reachable, voters := m.reachable(nodeID); 2*reachable <= voters {
			return rpc.InvalidFieldError("node_id",
				fmt.Sprintf("removing %s would lose quorum: only %d of the remaining %d voters are reachable", nodeID, reachable, voters),
				"restart or remove the unreachable members first")
		}
	}
	return m.failure(m.node.Remove(ctx, nodeID), nodeID)
}

func (m members) Transfer(ctx context.Context, node string) (leaderID string, err error) {
	nodeID, err := resolveNode(m.node.Members(), node)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, transferLimit)
	defer cancel()
	if nodeID == m.node.ID() {
		return nodeID, nil
	}
	if nodeID != "" && !m.isVoter(nodeID) {
		return "", rpc.InvalidFieldError("node_id", nodeID+" is not a voter in this cluster", "`holdfast cluster status` lists the members")
	}
	if nodeID != "" && !m.answers(ctx, nodeID) { // even a failed transfer briefly blocks all commands
		return "", rpc.InvalidFieldError("node_id", nodeID+" is unreachable", "choose another voter, or omit the node to let the leader choose")
	}
	if m.voters() < 2 {
		return "", rpc.InvalidFieldError("node_id", "there is no other voter", "add a node first")
	}
	if err := m.node.TransferLeadership(ctx, nodeID); err != nil {
		return "", m.failure(err, nodeID)
	}
	leaderID, _ = m.node.Leader() // empty if another election has started
	return leaderID, nil
}

func (m members) Has(nodeID string) bool { return m.node.Has(nodeID) }

// toAPIError converts an error from a membership change. It returns nil if err is nil.
func (m members) failure(err error, nodeID string) error {
	var behind *raftnode.NotCaughtUpError
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raftnode.ErrNotMember):
		return rpc.InvalidFieldError("node_id", nodeID+" is not a member of this cluster", "`holdfast cluster status` lists the members")
	case errors.Is(err, raftnode.ErrLastVoter):
		return rpc.InvalidFieldError("node_id", nodeID+" is the last voter", "a cluster needs at least one voter")
	case errors.Is(err, raftnode.ErrStillLeader):
		return rpc.InvalidFieldError("node_id", fmt.Sprintf("%s was not removed: %v", nodeID, err), "try again when the other voters have caught up")
	case errors.Is(err, raftnode.ErrUnresponsive):
		return rpc.InvalidFieldError("node_id", nodeID+" is not responding to the leader", "restart the node, or remove it if it is permanently lost")
	case errors.As(err, &behind):
		return rpc.InvalidFieldError("node_id", fmt.Sprintf("%s is %d entries behind", nodeID, behind.Behind),
			"try again when the node has caught up")
	case errors.Is(err, raftnode.ErrNotLeader):
		return rpc.NotLeaderError(m.node.ID())
	case errors.Is(err, raftnode.ErrNotDone):
		return rpc.ChangeNotStartedError()
	}
	return rpc.OutcomeUnknownError(err)
}

func (m members) voters() int {
	voters := 0
	for _, member := range m.node.Members() {
		if member.Voter {
			voters++
		}
	}
	return voters
}

// countReachable counts the voters other than exclude, and those that responded to the last poll.
func (m members) reachable(without string) (reachable, voters int) {
	for _, member := range m.node.Members() {
		if !member.Voter || member.ID == without {
			continue
		}
		voters++
		if m.show(member).GetReachable() {
			reachable++
		}
	}
	return reachable, voters
}

// responds reports whether a member responds to Describe now.
func (m members) answers(ctx context.Context, nodeID string) bool {
	for _, member := range m.node.Members() {
		if member.ID == nodeID {
			answer, err := m.ask(ctx, m.peers.Client(m.port.AddressOf(member.ID, member.Address)))
			return err == nil && answer.GetNodeId() == nodeID
		}
	}
	return false
}

func (m members) isVoter(nodeID string) bool {
	for _, member := range m.node.Members() {
		if member.ID == nodeID {
			return member.Voter
		}
	}
	return false
}

// Describe returns this node's identity and state, and records the caller's address.
func (m members) Describe(asker *peerv1.DescribeRequest) *peerv1.DescribeResponse {
	m.heardOf(asker.GetNodeId(), asker.GetPeerAddress())
	leader, address := m.node.Leader()
	var founders []*peerv1.Founder
	for _, f := range m.node.InitialMembers() {
		founders = append(founders, &peerv1.Founder{NodeId: f.ID, PeerAddress: f.Address})
	}
	return &peerv1.DescribeResponse{
		Founders:            founders,
		ClusterId:           m.node.ClusterID(),
		NodeId:              m.node.ID(),
		ClientUrl:           m.clientURL,
		AppliedIndex:        m.node.AppliedIndex(),
		SemanticsVersionMax: locktable.MaxSemanticsVersion,
		ServerVersion:       m.config.Version,
		LeaderId:            leader,
		LeaderAddress:       address,
		TakingOver:          leader == m.node.ID() && !m.proposer.IsLeader(),
		PeerAddress:         m.port.Addr(),
		MemberAddresses:     append(m.addresses(), m.peers.strangers()...),
	}
}

// StateHashes returns the state hashes at recent checkpoints (HF-10.5).
func (m members) StateHashes() []*peerv1.Checkpoint {
	points := m.node.StateHashes()
	out := make([]*peerv1.Checkpoint, len(points))
	for i, p := range points {
		out[i] = &peerv1.Checkpoint{Index: p.Index, Hash: p.Hash}
	}
	return out
}

// Status polls the members and fills in the fields of resp that do not come from the lock table.
func (m members) Status(ctx context.Context, into *v1.GetStatusResponse) {
	m.poll(ctx)
	leader, _ := m.node.Leader()
	hash := m.node.StateHash()
	into.NodeId = m.node.ID()
	into.LeaderId = leader
	into.Term = m.node.Term()
	into.StateHash = fmt.Sprintf("%016x", hash.Hash)
	into.Stamp.Index = hash.Index
	into.ServerVersion = m.config.Version
	into.Uptime = durationpb.New(time.Since(m.started).Truncate(time.Millisecond))
	for _, member := range m.node.Members() {
		into.Members = append(into.Members, m.show(member))
	}
	reachable, voters := m.reachable("")
	into.Healthy = leader != "" && 2*reachable > voters
}

func (m members) show(member raftnode.Member) *v1.Member {
	out := &v1.Member{NodeId: member.ID, PeerAddress: member.Address, Role: role(member)}
	if member.ID == m.node.ID() {
		out.ClientUrl, out.Reachable, out.AppliedIndex = m.clientURL, true, m.node.AppliedIndex()
		return out
	}
	if known, ok := m.peers.get(member.ID); ok {
		out.ClientUrl, out.Reachable = known.GetClientUrl(), known.reachable
		if known.reachable {
			out.AppliedIndex = known.GetAppliedIndex()
		}
	}
	return out
}

func role(member raftnode.Member) v1.MemberRole {
	switch {
	case member.Leader:
		return v1.MemberRole_MEMBER_ROLE_LEADER
	case member.Voter:
		return v1.MemberRole_MEMBER_ROLE_FOLLOWER
	}
	return v1.MemberRole_MEMBER_ROLE_LEARNER
}

// watchRemoval stops a node that was removed while it was offline. The leader no longer contacts
// such a node, so a node that has no leader asks whether it is still a member.
func (s *Server) watchMembership(ctx context.Context) {
	for {
		select {
		case <-time.After(pollEvery):
		case <-ctx.Done():
			return
		}
		if s.node.Leaderless() < pollEvery || !s.node.Added() {
			continue
		}
		leader, err := s.findLeader(ctx)
		if err != nil {
			continue
		}
		answer, err := s.peers.Client(leader).Removed(ctx, &peerv1.RemovedRequest{NodeId: s.node.ID()})
		if err == nil && answer.GetRemoved() {
			s.node.Removed()
		}
	}
}
