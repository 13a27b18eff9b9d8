// Package doctor implements `holdfast cluster doctor` (HF-26.9). A [Doctor] runs on every node and collects
// [Facts] on demand, and [Examine] derives the findings from them without I/O.
//
//	doctor.go                the list of checks
//	cluster.go, nodes.go, peers.go, backups.go, limits.go, load.go, policy.go, sharding.go
//	                         the checks
//	collect.go, local.go     collecting the facts of the cluster and of one member
//	usage.go, trend.go       sampling the usage of resources, its metrics, and forecasts
//
// A check passes only if it was evaluated for every member. Each check needs a case in TestDoctor in package
// serve, which breaks real nodes.
package doctor

import (
	"fmt"
	"slices"
	"strings"
	"time"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// Severity says how urgent a finding is.
type Severity string

// The values of Severity.
const (
	Critical Severity = "critical" // an outage or a loss of data has happened or is one step away
	Warning  Severity = "warning"  // something needs attention
	Unknown  Severity = "unknown"  // the check could not be evaluated
	Note     Severity = "note"     // a choice or a passing state that is worth knowing about
)

var bySeverity = []Severity{Critical, Warning, Unknown, Note}

// Finding is one problem and its remedy.
type Finding struct {
	Severity Severity `json:"severity"`
	Check    string   `json:"check"`
	Problem  string   `json:"problem"`
	Remedy   string   `json:"remedy"`
}

// Report is the result of all checks.
type Report struct {
	NodeID   string    `json:"nodeId"`   // the node whose view was examined
	Findings []Finding `json:"findings"` // most severe first
	Passed   []string  `json:"passed"`   // checks that applied and found nothing
}

// Problems returns the number of findings that are not notes.
func (r Report) Problems() int {
	return len(slices.DeleteFunc(slices.Clone(r.Findings), func(f Finding) bool { return f.Severity == Note }))
}

// A check returns false if it does not apply to the cluster.
var checks = []struct {
	name string
	run  func(*exam) bool
}{
	{"quorum", (*exam).quorum},
	{"members", (*exam).members},
	{"peers", (*exam).peers},
	{"zones", (*exam).zones},
	{"lag", (*exam).lag},
	{"versions", (*exam).versions},
	{"clocks", (*exam).clocks},
	{"disks", (*exam).disks},
	{"memory", (*exam).memory},
	{"load", (*exam).load},
	{"quotas", (*exam).quotas},
	{"forecasts", (*exam).forecasts},
	{"security", (*exam).security},
	{"tokens", (*exam).tokens},
	{"policy", (*exam).policy},
	{"encryption", (*exam).encryption},
	{"restart", (*exam).restart},
	{"rollback", (*exam).rollback},
	{"backups", (*exam).backups},
	{"recovery", (*exam).recovery},
	{"sharding", (*exam).sharding},
}

// Checks returns the names of all checks.
func Checks() (names []string) {
	for _, check := range checks {
		names = append(names, check.name)
	}
	return names
}

// Facts is the input of the checks.
type Facts struct {
	// Status is not redacted.
	Status *v1.GetStatusResponse
	// CommitError says why a read barrier failed although Status is healthy.
	CommitError error
	// Members has the responses of the reachable members by node ID, and MemberErrors the failures.
	Members      map[string]*peerv1.ExamineResponse
	MemberErrors map[string]error
	// Directory is nil if it was not read. DirectoryError then says why, if the node has sharding settings.
	Directory      *v1.GetDirectoryResponse
	DirectoryError error

	// Authenticates, Tokens, Quotas and Policy come from the responding node. Tokens is sorted by expiry.
	Authenticates bool
	Tokens        []Token
	Quotas        []Quota
	Policy        policy.Document
	// WithNames allows findings to name API tokens and tenants, and to quote the policy.
	WithNames bool

	// Now is compared with the expiry of certificates and tokens.
	Now time.Time
}

// Examine runs all checks.
func Examine(facts Facts) Report {
	report := Report{NodeID: facts.Status.GetNodeId(), Findings: []Finding{}, Passed: []string{}}
	for _, check := range checks {
		e := exam{facts: facts, status: facts.Status, directory: facts.Directory, now: facts.Now, check: check.name}
		if check.run(&e) && len(e.findings) == 0 {
			report.Passed = append(report.Passed, check.name)
		}
		report.Findings = append(report.Findings, e.findings...)
	}
	sortFindings(report.Findings)
	return report
}

func sortFindings(findings []Finding) {
	slices.SortStableFunc(findings, func(a, b Finding) int {
		return slices.Index(bySeverity, a.Severity) - slices.Index(bySeverity, b.Severity)
	})
}

// exam collects the findings of one check.
type exam struct {
	facts     Facts
	status    *v1.GetStatusResponse
	directory *v1.GetDirectoryResponse
	now       time.Time
	check     string
	findings  []Finding
}

func (e *exam) report(severity Severity, remedy, format string, args ...any) {
	e.findings = append(e.findings, Finding{Severity: severity, Check: e.check, Problem: fmt.Sprintf(format, args...), Remedy: remedy})
}

func (e *exam) where(keep func(*v1.Member) bool) []*v1.Member {
	return slices.DeleteFunc(slices.Clone(e.status.GetMembers()), func(m *v1.Member) bool { return !keep(m) })
}

func (e *exam) reachable() []*v1.Member { return e.where((*v1.Member).GetReachable) }

const retryRemedy = "resolve the other findings, and run the doctor again"

// responding returns the reachable members, and reports the others as unknown. It ignores an unreachable
// gateway, which is about to be removed.
func (e *exam) responding() []*v1.Member {
	if missing := e.where(func(m *v1.Member) bool { return !m.GetReachable() && !isGateway(m) }); len(missing) > 0 {
		e.report(Unknown, retryRemedy, "unreachable members were not checked: %s", ids(missing))
	} else if len(e.status.GetMembers()) == 0 {
		e.report(Unknown, retryRemedy, "%s knows no members", e.status.GetNodeId())
	}
	return e.reachable()
}

// member is a member with its response to Examine.
type member struct {
	*v1.Member
	exam *peerv1.ExamineResponse
}

// examined is like responding, but also requires a response to Examine.
func (e *exam) examined() (members []member) {
	for _, m := range e.responding() {
		if resp := e.facts.Members[m.GetNodeId()]; resp != nil {
			members = append(members, member{m, resp})
		} else {
			e.report(Unknown, "check its log and its load, and run the doctor again",
				"%s could not be examined: %v", m.GetNodeId(), e.facts.MemberErrors[m.GetNodeId()])
		}
	}
	return members
}

// requireQuorum marks a check of the replicated state as incomplete if that state may be stale.
func (e *exam) requireQuorum() {
	if !e.status.GetHealthy() || e.facts.CommitError != nil {
		e.report(Unknown, retryRemedy, "the state of %s may be out of date", e.status.GetNodeId())
	}
}

func isGateway(m *v1.Member) bool { return m.GetKind() == v1.MemberKind_MEMBER_KIND_GATEWAY }

func isRegular(m *v1.Member) bool { return m.GetKind() == v1.MemberKind_MEMBER_KIND_REGULAR }

func ids[M interface{ GetNodeId() string }](members []M) string {
	var list []string
	for _, m := range members {
		list = append(list, m.GetNodeId())
	}
	return strings.Join(list, ", ")
}

func criticalIf(condition bool) Severity {
	if condition {
		return Critical
	}
	return Warning
}
