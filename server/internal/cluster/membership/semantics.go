package membership

import (
	"context"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// upgradeSemantics activates the highest semantics version that all members support (HF-10.7). It
// does nothing unless this node is the leader and all members responded to the last poll.
func (m *Manager) upgradeSemantics(ctx context.Context) {
	if !m.config.IsLeader() {
		return
	}
	select {
	case m.changes.lock <- struct{}{}: // keeps a node with an older version from joining meanwhile
		defer func() { <-m.changes.lock }()
	default:
		return
	}
	current := m.semanticsVersion()
	var others []*peerv1.DescribeResponse
	for _, member := range m.otherMembers() {
		known, ok := m.peers.get(member.ID)
		if !ok || !known.reachable {
			return
		}
		others = append(others, known.DescribeResponse)
	}
	version := commonSemantics(lockcmd.MaxSemanticsVersion, others)
	if version <= current {
		return
	}
	if err := m.config.Submit(ctx, &lockcmd.SetSemantics{Version: version}); err != nil {
		m.log.Info("failed to upgrade semantics version; retrying", "from", current, "to", version, "error", err)
		return
	}
	m.log.Info("upgraded semantics version", "from", current, "to", version)
}

func (m *Manager) semanticsVersion() (version uint32) {
	m.node.View(func(t locktable.Table) { version = t.SemanticsVersion() })
	return version
}

// commonSemantics returns the highest version supported by this node and all others.
func commonSemantics(own uint32, others []*peerv1.DescribeResponse) uint32 {
	for _, o := range others {
		own = min(own, o.GetSemanticsVersionMax())
	}
	return own
}
