package membership

import "time"

// Continuity returns what the last polls show of an outage (HF-31.16): whether the cluster has a leader or could
// elect one, and when another voter last reported that the directory had confirmed the cluster.
func (m *Manager) Continuity() (hasQuorum bool, vouchedAt time.Time) {
	for _, member := range m.node.Members() {
		if known, _ := m.peers.get(member.ID); member.Voter && known.GetMembershipConfirmed() && known.respondedAt.After(vouchedAt) {
			vouchedAt = known.respondedAt
		}
	}
	leader, _ := m.node.Leader()
	return leader != "" || m.quorumReachable(), vouchedAt
}
