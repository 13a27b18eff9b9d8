package membership

import (
	"context"
	"slices"
	"time"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	"github.com/holdfast-dev/holdfast/server/internal/parallel"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
)

// pollMembers periodically refreshes m.peers and checks for a semantics upgrade.
func (m *Manager) pollMembers(ctx context.Context) {
	for {
		m.poll(ctx)
		m.upgradeSemantics(ctx)
		interval := pollInterval
		if m.NotReadyReason() != "" {
			interval = pollInterval / 20 // readiness depends on a poll of the leader
		}
		select {
		case <-time.After(interval):
		case <-m.peers.pollNow:
		case <-ctx.Done():
			return
		}
	}
}

// poll calls Describe on all other members concurrently and records the results.
func (m *Manager) poll(ctx context.Context) { m.pollEach(ctx, func() {}) }

// pollEach is poll with a function that is called, concurrently, after each result has been recorded.
func (m *Manager) pollEach(ctx context.Context, recorded func()) {
	members := m.node.Members()
	parallel.Each(members, func(member raftnode.Member) {
		if member.ID == m.node.ID() {
			return
		}
		start := time.Now()
		resp, err := m.DescribeMember(ctx, member)
		if err == nil || ctx.Err() == nil { // a cancelled poll does not mean that the member is down
			m.peers.recordPoll(member.ID, resp, time.Since(start), err)
			recorded()
		}
	})
	m.peers.prune(func(id string) bool {
		return slices.ContainsFunc(members, func(member raftnode.Member) bool { return member.ID == id })
	})
}

// DescribeMember calls Describe on a member now.
func (m *Manager) DescribeMember(ctx context.Context, member raftnode.Member) (*peerv1.DescribeResponse, error) {
	return m.describePeer(ctx, m.peers.MemberClient(member))
}

// QuorumResponds polls the members, and reports whether a majority of the voters responded.
func (m *Manager) QuorumResponds(ctx context.Context) bool {
	m.poll(ctx)
	return m.quorumReachable()
}

// quorumReachable reports whether a majority of the voters responded to their last poll.
func (m *Manager) quorumReachable() bool {
	reachable, voters := m.countReachable("", 0)
	return 2*reachable > voters
}

// countReachable counts the voters other than exclude, and those that responded to the last poll
// with an applied index of at least minApplied.
func (m *Manager) countReachable(exclude string, minApplied uint64) (reachable, voters int) {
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
func (m *Manager) responds(ctx context.Context, nodeID string) bool {
	member, isMember := m.member(nodeID)
	if !isMember {
		return false
	}
	resp, err := m.DescribeMember(ctx, member)
	return err == nil && resp.GetNodeId() == nodeID
}
