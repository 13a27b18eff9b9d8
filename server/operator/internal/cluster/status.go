package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/log"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/operator/api/v1alpha1"
)

const (
	// A diagnosis makes every member dial every other and write to the backup store.
	diagnosisInterval = time.Minute
	diagnosisTimeout  = 15 * time.Second
	maxFindings       = 20
	maxMessageBytes   = 4096

	reasonServerUnavailable = "ServerUnavailable"
)

// severities are named as in the CLI.
var severities = map[v1.FindingSeverity]string{
	v1.FindingSeverity_FINDING_SEVERITY_FAILURE: "critical",
	v1.FindingSeverity_FINDING_SEVERITY_WARNING: "warning",
	v1.FindingSeverity_FINDING_SEVERITY_UNKNOWN: "unknown",
	v1.FindingSeverity_FINDING_SEVERITY_NOTE:    "note",
}

// saveStatus writes the status if it has changed. It fails if the resource has changed since it was read.
func (p *pass) saveStatus(ctx context.Context) error {
	if equality.Semantic.DeepEqual(p.saved, &p.cluster.Status) {
		return nil
	}
	updated := p.cluster.DeepCopy()
	if err := p.Client.Status().Update(ctx, updated); err != nil {
		return err
	}
	p.cluster.ResourceVersion, p.saved = updated.ResourceVersion, p.cluster.Status.DeepCopy()
	return nil
}

// report puts the view and the tasks in the status.
func (p *pass) report(ctx context.Context) {
	status := &p.cluster.Status
	status.ObservedGeneration = p.cluster.Generation
	p.reportMembers()
	p.reportReady()
	isReady := func(s *v1alpha1.HoldfastClusterStatus) bool {
		return meta.IsStatusConditionTrue(s.Conditions, v1alpha1.ConditionReady)
	}
	changed := isReady(status) != isReady(p.saved) || !slices.Equal(status.Voters, p.saved.Voters)
	if p.view.status == nil {
		status.Diagnosis = nil
	} else if d := status.Diagnosis; d == nil || time.Since(d.Time.Time) > diagnosisInterval || changed {
		status.Diagnosis = p.diagnose(ctx)
	}
	p.reportDegraded()

	switch i := slices.IndexFunc(p.tasks, func(t task) bool { return t.stalled }); {
	case i >= 0:
		p.setCondition(v1alpha1.ConditionStalled, metav1.ConditionTrue, p.tasks[i].reason, p.tasks[i].message)
		p.setCondition(v1alpha1.ConditionProgressing, metav1.ConditionFalse, p.tasks[i].reason, p.tasks[i].message)
	case len(p.tasks) > 0:
		p.setCondition(v1alpha1.ConditionStalled, metav1.ConditionFalse, "Progressing", "")
		p.setCondition(v1alpha1.ConditionProgressing, metav1.ConditionTrue, p.tasks[0].reason, p.tasks[0].message)
	default:
		p.setCondition(v1alpha1.ConditionStalled, metav1.ConditionFalse, "UpToDate", "")
		p.setCondition(v1alpha1.ConditionProgressing, metav1.ConditionFalse, "UpToDate", "")
	}
}

func (p *pass) reportMembers() {
	status := &p.cluster.Status
	if id := p.view.status.GetCluster().GetClusterId(); id != "" {
		status.ClusterID = id
	}
	status.Leader, status.Voters, status.AvailableVoters = "", nil, ""
	reachable := 0
	for _, m := range p.view.status.GetMembers() {
		if m.GetNodeId() == p.view.status.GetLeaderId() {
			status.Leader = m.GetName()
		}
		if !isVoter(m) {
			continue
		}
		if m.GetReachable() {
			reachable++
		}
		status.Voters = append(status.Voters, v1alpha1.Voter{
			Name: m.GetName(), NodeID: m.GetNodeId(), Reachable: m.GetReachable(), Version: m.GetServerVersion(), Zone: m.GetZone(),
		})
		status.AvailableVoters = fmt.Sprintf("%d/%d", reachable, len(status.Voters))
	}
	slices.SortFunc(status.Voters, func(a, b v1alpha1.Voter) int { return strings.Compare(a.NodeID, b.NodeID) })
}

func (p *pass) reportReady() {
	set := func(status metav1.ConditionStatus, reason, message string) {
		p.setCondition(v1alpha1.ConditionReady, status, reason, message)
	}
	switch v := &p.view; {
	case v.status.GetHealthy() && v.status.GetGraceRemaining() != nil:
		set(metav1.ConditionFalse, "GracePeriod", "the cluster grants no locks until its grace period ends")
		p.tasks = append(p.tasks, working("GracePeriod", "waiting for the grace period to end"))
	case v.status.GetHealthy():
		set(metav1.ConditionTrue, "Quorum", "")
	case v.status == nil && v.anyPodReady():
		set(metav1.ConditionUnknown, "Unreachable", fmt.Sprintf("no server responds to the operator: %v", v.err))
	case p.want != nil && p.want.Stopped:
		set(metav1.ConditionFalse, "Stopped", "recovery.step is not none")
	case p.cluster.Status.ClusterID == "" && !v.bootstrapped:
		set(metav1.ConditionFalse, "NotBootstrapped", "the servers have not formed a cluster yet")
	case v.omittedVoter() != "":
		set(metav1.ConditionFalse, "NoQuorum", "the cluster has no quorum, and replicas omits its voter "+v.omittedVoter()+": raise replicas until it has one")
	default:
		set(metav1.ConditionFalse, "NoQuorum", "the cluster has no quorum; if its volumes are lost for good, recover it with recovery.step")
	}
}

func (p *pass) reportDegraded() {
	if o := p.view.outage(""); p.view.bootstrapped && o != nil {
		// The time of the transition starts the progress deadline.
		if c := meta.FindStatusCondition(p.cluster.Status.Conditions, v1alpha1.ConditionDegraded); c != nil && c.Reason != reasonServerUnavailable {
			c.LastTransitionTime = metav1.Now()
		}
		p.setCondition(v1alpha1.ConditionDegraded, metav1.ConditionTrue, reasonServerUnavailable, o.message)
	} else if d := p.cluster.Status.Diagnosis; d != nil && len(d.Findings) > 0 && d.Findings[0].Severity == "critical" {
		p.setCondition(v1alpha1.ConditionDegraded, metav1.ConditionTrue, "CriticalFinding", d.Findings[0].Check+": "+d.Findings[0].Message)
	} else {
		p.setCondition(v1alpha1.ConditionDegraded, metav1.ConditionFalse, "NoProblemFound", "")
	}
}

func (p *pass) setCondition(kind string, status metav1.ConditionStatus, reason, message string) {
	meta.SetStatusCondition(&p.cluster.Status.Conditions, metav1.Condition{
		Type: kind, Status: status, Reason: reason, ObservedGeneration: p.cluster.Generation,
		Message: strings.ToValidUTF8(strings.TrimSpace(message[:min(len(message), maxMessageBytes)]), ""),
	})
}

// diagnose runs the doctor's checks. It returns nil if that fails.
func (p *pass) diagnose(ctx context.Context) *v1alpha1.Diagnosis {
	ctx, cancel := context.WithTimeout(ctx, diagnosisTimeout)
	defer cancel()
	response, err := p.view.node.Diagnose(ctx, &v1.DiagnoseRequest{})
	if err != nil {
		log.FromContext(ctx).Info("the diagnosis has failed", "error", err)
		return nil
	}
	diagnosis := &v1alpha1.Diagnosis{Time: metav1.Now(), Summary: "ok"}
	counts := map[string]int{}
	for _, f := range response.GetFindings() {
		severity, ok := severities[f.GetSeverity()]
		counts[severity]++
		if ok && len(diagnosis.Findings) < maxFindings {
			diagnosis.Findings = append(diagnosis.Findings, v1alpha1.Finding{Check: f.GetCheck(), Severity: severity, Message: f.GetMessage(), Remedy: f.GetRemedy()})
		}
	}
	var problems []string
	for _, severity := range []string{"critical", "warning", "unknown"} {
		if counts[severity] > 0 {
			problems = append(problems, fmt.Sprintf("%d %s", counts[severity], severity))
		}
	}
	if len(problems) > 0 {
		diagnosis.Summary = strings.Join(problems, ", ")
	}
	return diagnosis
}
