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
	"github.com/holdfast-dev/holdfast/server/internal/replication/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/rpc"
)

// members implements rpc.Members.
type members struct{ *Server }

func (m members) Add(ctx context.Context, nodeID, peerAddr string) error {
	return m.assignAddress(ctx, nodeID, peerAddr, m.node.AddLearner)
}

func (m members) Move(ctx context.Context, nodeID, peerAddr string) error {
	if !m.node.Has(nodeID) { // checked first, because assignAddress may displace another member
		return m.toAPIError(raftnode.ErrNotMember, nodeID)
	}
	return m.assignAddress(ctx, nodeID, peerAddr, m.node.Move)
}

// assignAddress calls apply to record peerAddr as the node's address. It first checks that the node
// is reachable at that address and that it can apply the log (HF-26.8).
func (m members) assignAddress(ctx context.Context, nodeID, peerAddr string, apply func(context.Context, string, string) error) error {
	if slices.ContainsFunc(m.node.Members(), func(other raftnode.Member) bool { return other.ID == nodeID && other.Address == peerAddr }) {
		return nil
	}
	described, err := m.probe(ctx, nodeID, peerAddr)
	if err != nil {
		return rpc.InvalidFieldError("peer_address", fmt.Sprintf("leader cannot reach %s at %s: %v", nodeID, peerAddr, err),
			"check its --listen and --advertise, and that its peer port is open")
	}
	defer m.pollSoon()
	return m.membership.exclusively(ctx, func() error {
		if supported, active := described.GetSemanticsVersionMax(), m.semanticsVersion(); supported < active {
			return rpc.InvalidFieldError("node_id",
				fmt.Sprintf("%s supports semantics version %d, but the cluster uses %d", nodeID, supported, active), "upgrade the node")
		}
		if err := m.vacateAddress(ctx, nodeID, peerAddr); err != nil {
			return err
		}
		return m.toAPIError(apply(ctx, nodeID, peerAddr), nodeID)
	})
}

// vacateAddress gives a placeholder to any other member at peerAddr, because Raft requires unique
// addresses. That member has lost its data or has moved. It keeps its vote, and registers its new address
// if it returns (HF-26.7).
func (m members) vacateAddress(ctx context.Context, nodeID, peerAddr string) error {
	for _, member := range m.node.Members() {
		if member.ID == nodeID || member.Address != peerAddr {
			continue
		}
		if m.port.AddressOf(member.ID, member.Address) == peerAddr && (member.Leader || m.responds(ctx, member.ID)) {
			return rpc.InvalidFieldError("peer_address", fmt.Sprintf("%s is already used by member %s", peerAddr, member.ID),
				"give each node its own --advertise")
		}
		return m.toAPIError(m.node.Move(ctx, member.ID, peerport.Placeholder(member.ID)), member.ID)
	}
	return nil
}

// probe checks, over a new connection, that the given node responds at peerAddr.
func (m members) probe(ctx context.Context, nodeID, peerAddr string) (*peerv1.DescribeResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	resp, err := m.peers.unpooledClient(peerAddr).Describe(ctx, &peerv1.DescribeRequest{})
	if err == nil && resp.GetNodeId() != nodeID {
		return nil, fmt.Errorf("address belongs to node %s", resp.GetNodeId())
	}
	return resp, err
}

func (m members) Promote(ctx context.Context, node string) error {
	nodeID, err := resolveNode(m.node.Members(), node)
	if err != nil {
		return err
	}
	return m.membership.exclusively(ctx, func() error {
		if !m.isVoter(nodeID) && slices.Contains(*m.membership.settled.Load(), nodeID) {
			return rpc.InvalidFieldError("node_id", nodeID+" is a spare, because the cluster or its zone has enough voters",
				"add a node in another zone, or raise --autopilot-max-voters")
		}
		return m.toAPIError(m.node.Promote(ctx, nodeID), nodeID)
	})
}

// Remove rejects a removal that would leave no working quorum, since undoing it would need one (HF-26.6).
func (m members) Remove(ctx context.Context, node string) error {
	nodeID, err := resolveNode(m.node.Members(), node)
	if err != nil {
		return err
	}
	return m.membership.exclusively(ctx, func() error {
		if m.isVoter(nodeID) && m.countVoters() > 1 {
			minApplied := max(m.node.AppliedIndex(), maxReadyLag) - maxReadyLag
			m.poll(ctx)
			if reachable, voters := m.countReachable(nodeID, minApplied); 2*reachable <= voters {
				return rpc.InvalidFieldError("node_id",
					fmt.Sprintf("removing %s would lose quorum: only %d of the remaining %d voters are reachable and caught up",
						nodeID, reachable, voters),
					"restart or remove the unreachable members first")
			}
		}
		return m.toAPIError(m.node.Remove(ctx, nodeID), nodeID)
	})
}

func (m members) Transfer(ctx context.Context, node string) (leaderID string, err error) {
	nodeID, err := resolveNode(m.node.Members(), node)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	if nodeID == m.node.ID() {
		return nodeID, nil
	}
	if nodeID != "" && !m.isVoter(nodeID) {
		return "", rpc.InvalidFieldError("node_id", nodeID+" is not a voter in this cluster", "`holdfast cluster status` lists the members")
	}
	if nodeID != "" && !m.responds(ctx, nodeID) { // even a failed transfer briefly blocks all commands
		return "", rpc.InvalidFieldError("node_id", nodeID+" is unreachable", "choose another voter, or omit the node to let the leader choose")
	}
	if m.countVoters() < 2 {
		return "", rpc.InvalidFieldError("node_id", "there is no other voter", "add a node first")
	}
	if err := m.node.TransferLeadership(ctx, nodeID); err != nil {
		return "", m.toAPIError(err, nodeID)
	}
	leaderID, _ = m.node.Leader() // empty if another election has started
	return leaderID, nil
}

func (m members) Has(nodeID string) bool { return m.node.Has(nodeID) }

// toAPIError converts an error from a membership change. It returns nil if err is nil.
func (m members) toAPIError(err error, nodeID string) error {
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
	case errors.Is(err, raftnode.ErrNonVoting):
		return rpc.InvalidFieldError("node_id", fmt.Sprintf("%s is a %s, which never votes", nodeID, datadir.KindOf(nodeID)),
			"to add a voter, start a regular node with an empty data directory")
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

func (m members) countVoters() int {
	voters := 0
	for _, member := range m.node.Members() {
		if member.Voter {
			voters++
		}
	}
	return voters
}

// countReachable counts the voters other than exclude, and those that responded to the last poll
// with an applied index of at least minApplied.
func (m members) countReachable(exclude string, minApplied uint64) (reachable, voters int) {
	for _, member := range m.node.Members() {
		if !member.Voter || member.ID == exclude {
			continue
		}
		voters++
		if known, _ := m.peers.get(member.ID); member.ID == m.node.ID() || known.reachable && known.GetAppliedIndex() >= minApplied {
			reachable++
		}
	}
	return reachable, voters
}

// responds reports whether a member responds to Describe now.
func (m members) responds(ctx context.Context, nodeID string) bool {
	for _, member := range m.node.Members() {
		if member.ID == nodeID {
			resp, err := m.describePeer(ctx, m.peers.Client(m.port.AddressOf(member.ID, member.Address)))
			return err == nil && resp.GetNodeId() == nodeID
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
func (m members) Describe(req *peerv1.DescribeRequest) *peerv1.DescribeResponse {
	m.learnAddress(req.GetNodeId(), req.GetPeerAddress())
	leader, address := m.node.Leader()
	var initial []*peerv1.Founder
	for _, f := range m.node.InitialMembers() {
		initial = append(initial, &peerv1.Founder{NodeId: f.ID, PeerAddress: f.Address})
	}
	return &peerv1.DescribeResponse{
		Founders:            initial,
		ClusterId:           m.node.ClusterID(),
		Epoch:               m.node.Incarnation().Epoch,
		RecoveryId:          m.node.Incarnation().RecoveryID,
		NodeId:              m.node.ID(),
		ClientUrl:           m.clientURL,
		AppliedIndex:        m.node.AppliedIndex(),
		SemanticsVersionMax: locktable.MaxSemanticsVersion,
		ServerVersion:       m.config.Version,
		Zone:                m.config.Zone,
		Health:              m.health(),
		SettledIds:          *m.membership.settled.Load(),
		LeaderId:            leader,
		Standby:             m.standbyStatus(),
		LeaderAddress:       address,
		TakingOver:          leader == m.node.ID() && !m.proposer.IsLeader(),
		Backup:              m.backupStatus(m.node.ID()),
		PeerAddress:         m.port.Addr(),
		MemberAddresses:     append(m.memberAddresses(), m.peers.nonMemberAddresses()...),
	}
}

// ExchangeHashes takes another member's recent state hashes and returns this node's (HF-10.5).
func (m members) ExchangeHashes(theirs []*peerv1.Checkpoint) []*peerv1.Checkpoint {
	return encodeCheckpoints(m.node.ExchangeHashes(decodeCheckpoints(theirs)))
}

func decodeCheckpoints(checkpoints []*peerv1.Checkpoint) []raftnode.Checkpoint {
	out := make([]raftnode.Checkpoint, len(checkpoints))
	for i, p := range checkpoints {
		out[i] = raftnode.Checkpoint{Index: p.GetIndex(), Hash: p.GetHash()}
	}
	return out
}

func encodeCheckpoints(checkpoints []raftnode.Checkpoint) []*peerv1.Checkpoint {
	out := make([]*peerv1.Checkpoint, len(checkpoints))
	for i, p := range checkpoints {
		out[i] = &peerv1.Checkpoint{Index: p.Index, Hash: p.Hash}
	}
	return out
}

// Status polls the members and fills in the fields of resp that do not come from the lock table.
func (m members) Status(ctx context.Context, resp *v1.GetStatusResponse) {
	m.poll(ctx)
	leader, _ := m.node.Leader()
	hash := m.node.StateHash()
	resp.NodeId = m.node.ID()
	resp.LeaderId = leader
	resp.Term = m.node.Term()
	resp.Promoted = m.node.Incarnation().IsPromotion()
	resp.StateHash = fmt.Sprintf("%016x", hash.Hash)
	resp.Stamp.Index = hash.Index
	resp.ServerVersion = m.config.Version
	resp.Insecure = m.config.runsInsecure()
	resp.Backup = m.backupStatus(leader)
	resp.Uptime = durationpb.New(time.Since(m.started).Truncate(time.Millisecond))
	for _, member := range m.node.Members() {
		resp.Members = append(resp.Members, m.memberStatus(member))
	}
	setLag(resp.Members)
	reachable, voters := m.countReachable("", 0)
	resp.Healthy = leader != "" && 2*reachable > voters
}

// setLag compares each reachable member with the most advanced one.
func setLag(members []*v1.Member) {
	var latest uint64
	for _, member := range members {
		latest = max(latest, member.GetAppliedIndex())
	}
	for _, member := range members {
		if member.GetReachable() {
			member.Lag = latest - member.GetAppliedIndex()
		}
	}
}

func (m members) memberStatus(member raftnode.Member) *v1.Member {
	out := &v1.Member{NodeId: member.ID, Name: member.Name(), PeerAddress: member.Address, Role: role(member), Kind: memberKinds[member.Kind()]}
	if member.ID == m.node.ID() {
		out.ClientUrl, out.Reachable, out.AppliedIndex = m.clientURL, true, m.node.AppliedIndex()
		out.Standby = m.standbyStatus()
		out.Zone, out.ServerVersion, out.MaxSemanticsVersion = m.config.Zone, m.config.Version, locktable.MaxSemanticsVersion
		out.Health = m.health()
		return out
	}
	if known, ok := m.peers.get(member.ID); ok {
		out.ClientUrl, out.Reachable = known.GetClientUrl(), known.reachable
		out.Zone, out.ServerVersion, out.MaxSemanticsVersion = known.GetZone(), known.GetServerVersion(), known.GetSemanticsVersionMax()
		if known.reachable {
			out.Standby = known.GetStandby()
			out.AppliedIndex, out.Health = known.GetAppliedIndex(), known.GetHealth()
		}
	}
	return out
}

var memberKinds = map[datadir.Kind]v1.MemberKind{
	datadir.Regular: v1.MemberKind_MEMBER_KIND_REGULAR,
	datadir.Gateway: v1.MemberKind_MEMBER_KIND_GATEWAY,
	datadir.Standby: v1.MemberKind_MEMBER_KIND_STANDBY,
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
func (s *Server) watchRemoval(ctx context.Context) {
	for {
		select {
		case <-time.After(pollInterval):
		case <-ctx.Done():
			return
		}
		if s.node.Leaderless() < pollInterval || !s.node.Added() {
			continue
		}
		leader, err := s.findLeader(ctx)
		if err != nil {
			continue
		}
		resp, err := s.peers.Client(leader).Removed(ctx, &peerv1.RemovedRequest{NodeId: s.node.ID()})
		if err == nil && resp.GetRemoved() {
			s.node.Removed()
		}
	}
}
