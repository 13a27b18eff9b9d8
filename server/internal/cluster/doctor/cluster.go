package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

const (
	maxLagEntries = 1024             // as for readiness
	maxStandbyLag = 10 * time.Second // as for the alert
)

func votes(m *v1.Member) bool { return m.GetRole() != v1.MemberRole_MEMBER_ROLE_LEARNER }

func isWorkingVoter(m *v1.Member) bool {
	return votes(m) && m.GetReachable() && m.GetLag() <= maxLagEntries
}

func (e *exam) quorum() bool {
	voters, working := len(e.where(votes)), len(e.where(isWorkingVoter))
	var expected int
	for _, resp := range e.facts.Members {
		expected = max(expected, int(resp.GetExpectedVoters()))
	}
	switch quorum := voters/2 + 1; {
	case voters == 0:
		e.report(Critical, "check its log, or use the endpoint of another node", "%s has not joined the cluster yet", e.status.GetNodeId())
	case !e.status.GetHealthy() && working < quorum:
		remedy := "restart or reconnect the missing voters; only if their data is lost, see `holdfast cluster recover --help`"
		if slices.ContainsFunc(e.reachable(), func(m *v1.Member) bool { return m.GetKind() == v1.MemberKind_MEMBER_KIND_STANDBY }) {
			remedy = "restart or reconnect the missing voters; if the primary is lost, see `holdfast standby promote --help`, " +
				"or `holdfast cluster recover --help` to rebuild it from a surviving voter"
		}
		e.report(Critical, remedy, "the cluster cannot commit: %d of %d voters are working, and it needs %d", working, voters, quorum)
	case !e.status.GetHealthy():
		e.report(Critical, "if this lasts for more than a few seconds, check the voters' logs and the network between them",
			"there is no leader, although %d of %d voters are working", working, voters)
	case e.facts.CommitError != nil:
		e.report(Critical, "if this lasts for more than a few seconds, check the leader's log and the voters' disks",
			"the cluster has a leader, but a linearizable read failed: %v", e.facts.CommitError)
	case voters == 1 && expected <= 1:
		e.report(Note, "for production, start two more nodes with --join", "the cluster has one voter and tolerates no failure")
	case voters > 1 && working <= quorum:
		e.report(Critical, "stop no other node; restart any that is down, or start a new one with --join",
			"%d of %d voters are working, so one more failure stops the cluster", working, voters)
	case voters%2 == 0:
		e.report(Warning, "add or remove one node", "%d voters tolerate no more failures than %d", voters, voters-1)
	}
	if voters > 0 && voters < expected {
		e.report(criticalIf(voters < 3), "start the missing nodes with --join, and check their logs if they are running; "+
			"to keep a smaller cluster, see docs/guides/runbooks.md#holdfastvotersmissing",
			"the cluster has %d of %d expected voters", voters, expected)
	} else if len(e.facts.Members) == 0 && voters > 0 {
		e.report(Unknown, retryRemedy, "no member reported how many voters it expects")
	}
	return true
}

func (e *exam) members() bool {
	for _, m := range e.status.GetMembers() {
		id := m.GetNodeId()
		switch {
		case m.GetReachable():
			if !votes(m) && m.GetKind() == v1.MemberKind_MEMBER_KIND_REGULAR {
				e.report(Note, "the leader promotes it when it is stable and needed; see --autopilot-max-voters and --zone", "%s does not vote", id)
			}
		case votes(m):
			e.report(Warning, "if it is running, check its CPU load and network, and otherwise restart it; "+
				"if its data is lost and the others have a quorum, start a new node with --join",
				"voter %s is unreachable at %s", id, m.GetPeerAddress())
		case m.GetKind() == v1.MemberKind_MEMBER_KIND_GATEWAY:
			e.report(Note, "the leader removes it after --autopilot-failure-timeout", "gateway %s is unreachable", id)
		case m.GetKind() == v1.MemberKind_MEMBER_KIND_STANDBY:
			e.report(Warning, "restart it or, if it is gone for good, run `holdfast cluster remove "+id+"`", "standby %s is unreachable", id)
		default:
			e.report(Warning, "restart it, wait for --autopilot-cleanup-after, or run `holdfast cluster remove "+id+"`",
				"learner %s is unreachable", id)
		}
	}
	return len(e.status.GetMembers()) > 0
}

func (e *exam) zones() bool {
	working, size := e.where(isWorkingVoter), map[string]int{}
	for _, m := range working {
		size[m.GetZone()]++
	}
	quorum := len(e.where(votes))/2 + 1
	if size[""] == len(working) || len(working) <= quorum { // the quorum check reports the latter
		return false
	}
	for _, zone := range slices.Sorted(maps.Keys(size)) {
		if zone == "" {
			e.report(Warning, "set --zone on every node", "zones are ignored, because %d of %d working voters have none", size[zone], len(working))
		} else if len(working)-size[zone] < quorum {
			e.report(Warning, "spread the nodes over at least three zones",
				"the loss of zone %s, which has %d of %d working voters, would stop the cluster", zone, size[zone], len(working))
		}
	}
	return true
}

func (e *exam) lag() bool {
	for _, m := range e.responding() {
		if m.GetStandby() != nil {
			e.standbyLag(m)
		} else if m.GetLag() > maxLagEntries {
			e.report(Warning, "unless it has just started, check its disk, CPU and network", "%s is %d entries behind", m.GetNodeId(), m.GetLag())
		}
	}
	return len(e.reachable()) > 1
}

// standbyLag uses time, because a healthy standby is a round trip's worth of entries behind.
func (e *exam) standbyLag(m *v1.Member) {
	const remedy = "check its disk and the network between the regions; if the primary is lost, see `holdfast standby promote --help`"
	if lag := m.GetStandby().GetLag(); lag == nil {
		e.report(Warning, remedy, "standby %s has not caught up since it started", m.GetNodeId())
	} else if lag.AsDuration() > maxStandbyLag {
		e.report(Warning, remedy, "standby %s is up to %s behind", m.GetNodeId(), lag.AsDuration().Round(time.Second))
	}
}

func (e *exam) versions() bool {
	nodes, active := map[string][]string{}, e.status.GetSemanticsVersion()
	for _, m := range e.responding() {
		version := fmt.Sprintf("%s (semantics version %d)", m.GetServerVersion(), m.GetMaxSemanticsVersion())
		nodes[version] = append(nodes[version], m.GetNodeId())
	}
	var groups []string
	for _, version := range slices.Sorted(maps.Keys(nodes)) {
		groups = append(groups, version+" on "+strings.Join(nodes[version], ", "))
	}
	if len(groups) > 1 {
		e.report(Warning, "finish the rolling upgrade, or roll it back", "members run different versions: %s", strings.Join(groups, "; "))
	} else if len(groups) == 1 && e.status.GetHealthy() && e.reachable()[0].GetMaxSemanticsVersion() > active {
		// Without a leader, a node that has restarted has not applied the activation again.
		e.report(Warning, "it is activated once every member responds and supports it; upgrade or remove any that is unreachable",
			"semantics version %d is not active yet", e.reachable()[0].GetMaxSemanticsVersion())
	}
	return true
}

func (e *exam) recovery() bool {
	remaining := e.status.GetGraceRemaining().AsDuration()
	if remaining > 0 {
		e.report(Warning, "blocking acquires continue when the grace period ends; "+activity.EndGraceHint,
			"%s, so a grace period blocks all grants for another %s",
			activity.GraceReason(lockcmd.GraceCause(e.status.GetGraceCause())), remaining.Round(time.Second))
	}
	return remaining > 0
}
