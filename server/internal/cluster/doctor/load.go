package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/overload"
)

const (
	// maxOverloaded is the share of the time in which a node may tell clients to wait, as for the alert. Constant
	// overload exceeds it after about 4s, and the finding ends at most 21s after the overload.
	maxOverloaded = 0.25

	loadRemedy = "slow those clients down or limit their rate with `holdfast quota set`, or add CPU to the node with the delay; " +
		"`holdfast top --all-namespaces` shows the busiest locks"
)

func loadReport(status overload.Status) *peerv1.LoadReport {
	report := &peerv1.LoadReport{Delay: durationpb.New(status.Delay), Overloaded: status.Overloaded}
	for _, p := range status.Principals {
		report.Principals = append(report.Principals, &peerv1.PrincipalLoad{Principal: p.Principal, Quota: p.Quota, Share: p.Share})
	}
	return report
}

// load reports the members that tell clients to wait (HF-10.10). A follower refuses only reads and sessions. The leader
// decides on the commands of all nodes, so the queue that causes its finding may be on another member.
func (e *exam) load() bool {
	members := e.examined()
	for _, m := range members {
		load := m.exam.GetLoad()
		if load.GetOverloaded() <= maxOverloaded {
			continue
		}
		slowest := m
		if m.GetNodeId() == e.status.GetLeaderId() {
			slowest = slices.MaxFunc(members, func(a, b member) int { return cmp.Compare(a.queueingDelay(), b.queueingDelay()) })
		}
		e.report(Warning, loadRemedy, "%s has told clients to wait for %.0f%% of the last 15 seconds; the queueing delay is %s on %s; %s",
			m.GetNodeId(), 100*load.GetOverloaded(), slowest.queueingDelay().Round(time.Millisecond), slowest.GetNodeId(), e.sources(load))
	}
	return true
}

func (m member) queueingDelay() time.Duration { return m.exam.GetLoad().GetDelay().AsDuration() }

// sources names a principal if the caller may see the name, or if the metrics reveal it anyway.
func (e *exam) sources(load *peerv1.LoadReport) string {
	var list []string
	for _, p := range load.GetPrincipals() {
		name := "a principal"
		if p.GetPrincipal() == "" {
			name = "anonymous clients"
		} else if e.facts.WithNames || p.GetPrincipal() == p.GetQuota() {
			name = p.GetPrincipal()
		}
		list = append(list, fmt.Sprintf("%s (%.0f%%)", name, 100*p.GetShare()))
	}
	if len(list) == 0 {
		return "no principal causes a tenth of the load"
	}
	return "the load comes from " + strings.Join(list, ", ")
}
