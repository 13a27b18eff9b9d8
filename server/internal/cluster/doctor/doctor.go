// Package doctor derives the findings of `holdfast cluster doctor` from a cluster status (HF-26.9).
package doctor

import (
	"fmt"
	"slices"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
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

// A check returns false if it had nothing to examine.
var checks = []struct {
	name string
	run  func(*exam) bool
}{
	{"quorum", (*exam).quorum},
	{"members", (*exam).members},
	{"zones", (*exam).zones},
	{"lag", (*exam).lag},
	{"versions", (*exam).versions},
	{"disks", (*exam).disks},
	{"memory", (*exam).memory},
	{"security", (*exam).security},
	{"backups", (*exam).backups},
	{"recovery", (*exam).recovery},
	{"sharding", (*exam).sharding},
}

// Examine runs all checks on a status that is not redacted, and on a directory that may be nil.
// It compares certificates with now.
func Examine(status *v1.GetStatusResponse, directory *v1.GetDirectoryResponse, now time.Time) Report {
	report := Report{NodeID: status.GetNodeId(), Findings: []Finding{}, Passed: []string{}}
	for _, check := range checks {
		e := exam{status: status, directory: directory, now: now, check: check.name}
		if check.run(&e) && len(e.findings) == 0 {
			report.Passed = append(report.Passed, check.name)
		}
		report.Findings = append(report.Findings, e.findings...)
	}
	slices.SortStableFunc(report.Findings, func(a, b Finding) int {
		return slices.Index(bySeverity, a.Severity) - slices.Index(bySeverity, b.Severity)
	})
	return report
}

// exam collects the findings of one check.
type exam struct {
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

func criticalIf(condition bool) Severity {
	if condition {
		return Critical
	}
	return Warning
}
