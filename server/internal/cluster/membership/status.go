package membership

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/telemetry/metrics"
)

// Describe returns this node's identity and state, and records the caller's address.
func (m *Manager) Describe(req *peerv1.DescribeRequest) *peerv1.DescribeResponse {
	m.learnAddress(req.GetNodeId(), req.GetPeerAddress())
	leader, address := m.node.Leader()
	report := m.config.Report()
	var initial []*peerv1.Founder
	for _, f := range m.node.InitialMembers() {
		initial = append(initial, &peerv1.Founder{NodeId: f.ID, PeerAddress: f.Address})
	}
	return &peerv1.DescribeResponse{
		NodeKeys:            m.keysAfter(req.GetNodeKeysSerial()),
		Founders:            initial,
		ClusterId:           m.node.ClusterID(),
		Epoch:               m.node.Incarnation().Epoch,
		RecoveryId:          m.node.Incarnation().RecoveryID,
		NodeId:              m.node.ID(),
		ClientUrl:           m.config.ClientURL,
		AppliedIndex:        m.node.AppliedIndex(),
		SemanticsVersionMax: lockcmd.MaxSemanticsVersion,
		ClockMicros:         time.Now().UnixMicro(),
		ServerVersion:       m.config.Version,
		Zone:                m.config.Zone,
		Health:              report.Health,
		SettledIds:          *m.changes.settled.Load(),
		LeaderId:            leader,
		Standby:             report.Standby,
		LeaderAddress:       address,
		TakingOver:          leader == m.node.ID() && !m.config.IsLeader(),
		Backup:              report.Backup,
		MembershipConfirmed: report.MembershipConfirmed,
		Ready:               m.NotReadyReason() == "",
		Shutdown:            peerv1.Shutdown(m.shutdown.Load()),
		PeerAddress:         m.port.Addr(),
		MemberAddresses:     append(m.memberAddresses(), m.peers.nonMemberAddresses()...),
	}
}

// Status polls the members and fills in the fields of resp that do not come from the lock table.
func (m *Manager) Status(ctx context.Context, resp *v1.GetStatusResponse) {
	m.poll(ctx)
	leader, _ := m.node.Leader()
	hash := m.node.StateHash()
	report := m.config.Report()
	resp.NodeId = m.node.ID()
	resp.LeaderId = leader
	resp.Term = m.node.Term()
	resp.Promoted = m.node.Incarnation().IsPromotion()
	resp.StateHash = fmt.Sprintf("%016x", hash.Hash)
	resp.Stamp.Index = hash.Index
	resp.ServerVersion = m.config.Version
	resp.Insecure = report.Health.GetInsecure()
	if leader == m.node.ID() {
		resp.Backup = report.Backup
	} else if known, _ := m.peers.get(leader); known.reachable {
		resp.Backup = known.GetBackup()
	}
	resp.Uptime = report.Health.GetUptime()
	for _, member := range m.node.Members() {
		resp.Members = append(resp.Members, m.memberStatus(member, report))
	}
	setLag(resp.Members)
	resp.Healthy = leader != "" && m.quorumReachable()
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

func (m *Manager) memberStatus(member raftnode.Member, own Report) *v1.Member {
	out := &v1.Member{NodeId: member.ID, Name: member.Name(), PeerAddress: member.Address, Role: role(member), Kind: memberKinds[member.Kind()]}
	if member.ID == m.node.ID() {
		out.ClientUrl, out.Reachable, out.AppliedIndex = m.config.ClientURL, true, m.node.AppliedIndex()
		out.Standby = own.Standby
		out.Zone, out.ServerVersion, out.MaxSemanticsVersion = m.config.Zone, m.config.Version, lockcmd.MaxSemanticsVersion
		out.Health, out.ClockOffset = own.Health, durationpb.New(0)
		return out
	}
	if known, ok := m.peers.get(member.ID); ok {
		out.ClientUrl, out.Reachable = known.GetClientUrl(), known.reachable
		out.Zone, out.ServerVersion, out.MaxSemanticsVersion = known.GetZone(), known.GetServerVersion(), known.GetSemanticsVersionMax()
		if offset := known.clockOffset(); offset != nil {
			out.ClockOffset = durationpb.New(*offset)
		}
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

// Sample adds this node's view of the members to out, in which Leader must already be set.
func (m *Manager) Sample(out *metrics.State) {
	_, last := m.node.LogIndexes()
	reachable, voters := m.countReachable("", 0)
	out.Voters, out.FailureTolerance = voters, reachable-(voters/2+1)
	for _, member := range m.otherMembers() {
		polled, _ := m.peers.get(member.ID)
		p := metrics.Peer{ID: member.ID, Reachable: polled.reachable, ClockOffset: polled.clockOffset()}
		// A failed append resets the match index. The index from the last poll is then a lower bound.
		if match := max(m.node.MatchIndex(member.ID), polled.GetAppliedIndex()); out.Leader && match > 0 {
			p.Lag = new(last - min(match, last))
		}
		out.Peers = append(out.Peers, p)
	}
}
