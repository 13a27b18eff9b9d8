package doctor

import v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"

var protoSeverities = map[Severity]v1.FindingSeverity{
	Critical: v1.FindingSeverity_FINDING_SEVERITY_FAILURE,
	Warning:  v1.FindingSeverity_FINDING_SEVERITY_WARNING,
	Unknown:  v1.FindingSeverity_FINDING_SEVERITY_UNKNOWN,
	Note:     v1.FindingSeverity_FINDING_SEVERITY_NOTE,
}

// ToProto returns the findings, followed by one for each check that passed.
func (r Report) ToProto() (findings []*v1.Finding) {
	for _, f := range r.Findings {
		findings = append(findings, &v1.Finding{Check: f.Check, Severity: protoSeverities[f.Severity], Message: f.Problem, Remedy: f.Remedy})
	}
	for _, check := range r.Passed {
		findings = append(findings, &v1.Finding{Check: check, Severity: v1.FindingSeverity_FINDING_SEVERITY_OK})
	}
	return findings
}

// FromProto is the inverse of ToProto. A severity from a later version becomes Unknown.
func FromProto(resp *v1.DiagnoseResponse) Report {
	report := Report{NodeID: resp.GetNodeId(), Findings: []Finding{}, Passed: []string{}}
	for _, f := range resp.GetFindings() {
		if f.GetSeverity() == v1.FindingSeverity_FINDING_SEVERITY_OK {
			report.Passed = append(report.Passed, f.GetCheck())
			continue
		}
		finding := Finding{Severity: Unknown, Check: f.GetCheck(), Problem: f.GetMessage(), Remedy: f.GetRemedy()}
		for severity, encoded := range protoSeverities {
			if encoded == f.GetSeverity() {
				finding.Severity = severity
			}
		}
		report.Findings = append(report.Findings, finding)
	}
	return report
}
