package membership

import (
	"time"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
)

const (
	// maxFollowerRoundTrip admits the zones of one region, but no other region.
	maxFollowerRoundTrip = 5 * time.Millisecond
	// readyGracePeriod keeps a few slow polls under load from moving all clients of a follower.
	readyGracePeriod = 5 * time.Second
)

// FollowerURLs returns the client URLs of the nearby voters to which this node may send clients (HF-10.14). It has ""
// in place of one that is stopping, or has not been ready recently.
func (m *Manager) FollowerURLs() (urls []string) {
	for _, member := range m.otherMembers() {
		known, _ := m.peers.get(member.ID)
		// Nodes that all advertise a load balancer cannot be told apart.
		if !member.Voter || !known.isNearby() || known.GetClientUrl() == m.config.ClientURL {
			continue
		}
		url := ""
		if time.Since(known.readyAt) < readyGracePeriod && known.GetShutdown() == peerv1.Shutdown_SHUTDOWN_UNSPECIFIED {
			url = known.GetClientUrl()
		}
		urls = append(urls, url)
	}
	return urls
}

func (p peer) isNearby() bool {
	return p.DescribeResponse != nil && p.minRoundTrip <= maxFollowerRoundTrip
}
