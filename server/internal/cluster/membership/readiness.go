package membership

import (
	"errors"
	"fmt"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/rollback"
)

// maxReadyLag is the number of entries by which a ready follower may lag behind the leader. After a
// start, it must first catch up completely, because one entry can hold thousands of commands.
const maxReadyLag = 1024

// NotReadyReason returns "" if the cluster has a working leader and this node has caught up with it. Otherwise
// it returns the reason, for the body of a failing /readyz response.
func (m *Manager) NotReadyReason() string {
	leader, _ := m.node.Leader()
	switch objection := m.node.Rollback().Objection(); {
	case objection != nil && !errors.Is(objection, rollback.ErrSurveying) && (leader == "" || !m.node.Rollback().Proven()):
		return objection.Error()
	case leader == "":
		for _, member := range m.node.Members() {
			if err := m.port.CheckBuild(member.ID); err != nil {
				return "no known leader: " + err.Error()
			}
		}
		return "no known leader"
	case leader == m.node.ID():
		if !m.config.IsLeader() {
			return "leader is applying entries from earlier terms"
		}
		m.caughtUp.Store(true)
		return ""
	}
	maxLag := int64(0)
	if m.caughtUp.Load() {
		maxLag = maxReadyLag
	}
	known, _ := m.peers.get(leader)
	reason := known.notReadyReason(m.node.AppliedIndex(), maxLag)
	if reason == "" && !m.caughtUp.Load() && m.awaitsPromotion(known) {
		return "waiting to be confirmed as a voter or spare"
	}
	if reason == "" {
		m.caughtUp.Store(true)
	}
	return reason
}

// notReadyReason returns why a follower of leader p is not ready, or "" if it is. The follower's
// applied index may be at most maxLag entries behind the leader's.
func (p peer) notReadyReason(applied uint64, maxLag int64) string {
	behind := int64(p.GetAppliedIndex()) - int64(applied)
	switch {
	case !p.reachable:
		return "leader is not responding"
	case p.GetTakingOver():
		return "leader is applying entries from earlier terms"
	case behind > maxLag:
		return fmt.Sprintf("applied index is %d behind the leader", behind)
	}
	return ""
}

// awaitsPromotion reports whether the leader has yet to confirm this node as a voter or spare. The node is
// not ready until then, because an orchestrator takes readiness as permission to stop the next voter.
func (m *Manager) awaitsPromotion(leader peer) bool {
	return datadir.KindOf(m.node.ID()) == datadir.Regular && !slices.Contains(leader.GetSettledIds(), m.node.ID())
}
