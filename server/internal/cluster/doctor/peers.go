package doctor

import (
	"slices"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// peers reports what new connections do. Established ones outlive a wrong certificate or firewall rule, until
// a restart isolates the node.
func (e *exam) peers() bool {
	if len(e.status.GetMembers()) < 2 {
		return false
	}
	for _, m := range e.examined() {
		var rejected, failed []*peerv1.DialResult
		var affectsVoters bool
		for _, target := range e.where(func(t *v1.Member) bool { return t != m.Member && (!isGateway(t) || !isGateway(m.Member)) }) {
			i := slices.IndexFunc(m.exam.GetDials(), func(d *peerv1.DialResult) bool { return d.GetNodeId() == target.GetNodeId() })
			if i < 0 {
				e.report(Unknown, retryRemedy, "%s does not know member %s yet", m.GetNodeId(), target.GetNodeId())
				continue
			}
			switch dial := m.exam.GetDials()[i]; {
			case dial.GetRejected():
				rejected = append(rejected, dial)
			case dial.GetError() != "" && target.GetReachable():
				failed = append(failed, dial)
			default:
				continue
			}
			affectsVoters = affectsVoters || votes(m.Member) && votes(target)
		}
		if len(rejected) > 0 {
			e.report(criticalIf(affectsVoters), "restart no node; give every node the CAs of all node certificates and the same "+
				"tls and auth settings, and check the clocks; see docs/guides/security.md",
				"a new connection from %s to %s is not trusted: %s", m.GetNodeId(), ids(rejected), rejected[0].GetError())
		}
		if len(failed) > 0 {
			e.report(criticalIf(affectsVoters), "restart no node; check the firewall, DNS and the advertised peer addresses",
				"a new connection from %s to %s fails: %s", m.GetNodeId(), ids(failed), failed[0].GetError())
		}
		if m.exam.GetFiles().GetTlsChanged() {
			e.report(Unknown, "run the doctor again in a few seconds", "%s has not loaded its new TLS files yet", m.GetNodeId())
		}
	}
	return true
}
