package membership

import (
	"context"
	"fmt"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/replication/peerport"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
)

// Add adds a node as a learner.
func (m *Manager) Add(ctx context.Context, nodeID, peerAddr string) error {
	return m.assignAddress(ctx, nodeID, peerAddr, m.node.AddLearner)
}

// Move changes the address of a member.
func (m *Manager) Move(ctx context.Context, nodeID, peerAddr string) error {
	if !m.node.Has(nodeID) { // checked first, because assignAddress may displace another member
		return m.toAPIError(raftnode.ErrNotMember, nodeID)
	}
	return m.assignAddress(ctx, nodeID, peerAddr, m.node.Move)
}

// assignAddress calls apply to record peerAddr as the node's address. It first checks that the node
// is reachable at that address and that it can apply the log (HF-26.8).
func (m *Manager) assignAddress(ctx context.Context, nodeID, peerAddr string, apply func(context.Context, string, string) error) error {
	if slices.ContainsFunc(m.node.Members(), func(other raftnode.Member) bool { return other.ID == nodeID && other.Address == peerAddr }) {
		return nil
	}
	described, err := m.peers.probe(ctx, nodeID, peerAddr)
	if err != nil {
		return invalidFieldError("peer_address", fmt.Sprintf("leader cannot reach %s at %s: %v", nodeID, peerAddr, err),
			"check its --listen and --advertise, and that its peer port is open")
	}
	defer m.peers.PollSoon()
	return m.changes.exclusively(ctx, func() error {
		if supported, active := described.GetSemanticsVersionMax(), m.semanticsVersion(); supported < active {
			return invalidFieldError("node_id",
				fmt.Sprintf("%s supports semantics version %d, but the cluster uses %d", nodeID, supported, active), "upgrade the node")
		}
		if err := m.checkKey(ctx, nodeID, peerAddr); err != nil {
			return invalidFieldError("peer_address", fmt.Sprintf("leader cannot accept %s at %s: %v", nodeID, peerAddr, err), "check its certificate")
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
func (m *Manager) vacateAddress(ctx context.Context, nodeID, peerAddr string) error {
	for _, member := range m.node.Members() {
		if member.ID == nodeID || member.Address != peerAddr {
			continue
		}
		if m.peers.Address(member) == peerAddr && (member.Leader || m.responds(ctx, member.ID)) {
			return invalidFieldError("peer_address", fmt.Sprintf("%s is already used by member %s", peerAddr, member.ID),
				"give each node its own --advertise")
		}
		return m.toAPIError(m.node.Move(ctx, member.ID, peerport.Placeholder(member.ID)), member.ID)
	}
	return nil
}

// Promote makes the learner with the given ID or name a voter.
func (m *Manager) Promote(ctx context.Context, node string) error {
	nodeID, err := ResolveNode(m.node.Members(), node)
	if err != nil {
		return err
	}
	return m.changes.exclusively(ctx, func() error {
		if !m.IsVoter(nodeID) && slices.Contains(*m.changes.settled.Load(), nodeID) {
			return invalidFieldError("node_id", nodeID+" is a spare, because the cluster or its zone has enough voters",
				"add a node in another zone, or raise --autopilot-max-voters")
		}
		return m.toAPIError(m.node.Promote(ctx, nodeID), nodeID)
	})
}

// Remove removes the member with the given ID or name. It rejects a removal that would leave no working
// quorum, since undoing it would need one (HF-26.6). It then revokes the member's certificate, which is all that it
// does for a former member (HF-13.9).
func (m *Manager) Remove(ctx context.Context, node string) error {
	nodeID, err := ResolveNode(m.node.Members(), node)
	if err != nil {
		return err
	}
	return m.changes.exclusively(ctx, func() error {
		seen := m.surveyKeys(ctx)
		if former := m.formerMember(nodeID); former != "" && !m.node.Has(nodeID) {
			return m.revokeFormer(ctx, former, seen)
		}
		if m.IsVoter(nodeID) && m.CountVoters() > 1 {
			minApplied := max(m.node.AppliedIndex(), maxReadyLag) - maxReadyLag
			m.poll(ctx)
			if reachable, voters := m.countReachable(nodeID, minApplied); 2*reachable <= voters {
				return invalidFieldError("node_id",
					fmt.Sprintf("removing %s would lose quorum: only %d of the remaining %d voters are reachable and caught up",
						nodeID, reachable, voters),
					"restart or remove the unreachable members first")
			}
		}
		if err := m.node.Remove(ctx, nodeID); err != nil {
			return m.toAPIError(err, nodeID)
		}
		_, err := m.revoke(ctx, nodeID, seen)
		return err
	})
}

// Transfer transfers leadership to the voter with the given ID or name, or to any voter if node is empty.
func (m *Manager) Transfer(ctx context.Context, node string) (leaderID string, err error) {
	nodeID, err := ResolveNode(m.node.Members(), node)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	if nodeID == m.node.ID() {
		return nodeID, nil
	}
	if nodeID != "" && !m.IsVoter(nodeID) {
		return "", invalidFieldError("node_id", nodeID+" is not a voter in this cluster", "`holdfast cluster status` lists the members")
	}
	if nodeID != "" && !m.responds(ctx, nodeID) { // even a failed transfer briefly blocks all commands
		return "", invalidFieldError("node_id", nodeID+" is unreachable", "choose another voter, or omit the node to let the leader choose")
	}
	if m.CountVoters() < 2 {
		return "", invalidFieldError("node_id", "there is no other voter", "add a node first")
	}
	if err := m.node.TransferLeadership(ctx, nodeID); err != nil {
		return "", m.toAPIError(err, nodeID)
	}
	leaderID, _ = m.node.Leader() // empty if another election has started
	return leaderID, nil
}

// Has reports whether a node is in the configuration that this node has applied.
func (m *Manager) Has(nodeID string) bool { return m.node.Has(nodeID) }

// CountVoters returns the number of voters in this node's Raft configuration.
func (m *Manager) CountVoters() int {
	voters := 0
	for _, member := range m.node.Members() {
		if member.Voter {
			voters++
		}
	}
	return voters
}

// IsVoter reports whether a node is a voter in this node's Raft configuration.
func (m *Manager) IsVoter(nodeID string) bool {
	member, _ := m.member(nodeID)
	return member.Voter
}

// member looks up a node in the current configuration.
func (m *Manager) member(nodeID string) (_ raftnode.Member, isMember bool) {
	for _, member := range m.node.Members() {
		if member.ID == nodeID {
			return member, true
		}
	}
	return raftnode.Member{}, false
}

// otherMembers returns every member but this node.
func (m *Manager) otherMembers() []raftnode.Member {
	return slices.DeleteFunc(m.node.Members(), func(member raftnode.Member) bool { return member.ID == m.node.ID() })
}
