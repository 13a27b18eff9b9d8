package cluster

import (
	"context"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// preventBootstrap creates the chart's marker as soon as the cluster exists, and again if it is deleted.
// Servers that start with it never create a cluster, which would grant held locks again.
func (p *pass) preventBootstrap(ctx context.Context) error {
	marker := p.want.BootstrapMarker
	if marker == nil {
		return nil
	}
	err := p.Client.Get(ctx, p.key(marker.GetName()), &corev1.ConfigMap{})
	if client.IgnoreNotFound(err) != nil {
		return err
	}
	p.view.bootstrapped = err == nil || p.cluster.Status.ClusterID != "" || p.view.status.GetCluster().GetClusterId() != "" || p.view.anyPodReady()
	if err != nil && p.view.bootstrapped {
		return p.apply(ctx, marker)
	}
	return nil
}

// recover carries out a step of a disaster recovery. The chart has checked that it follows the right one.
func (p *pass) recover(ctx context.Context) error {
	want, applied := p.want.RecoveryJob, p.cluster.Status.Applied
	if want == nil {
		if len(p.view.pods) > 0 {
			return working("Stopping", "waiting until the servers have stopped")
		}
		return stalled("Stopped", "all servers are stopped until recovery.step is none")
	}
	running := working("Recovering", "waiting for the Job %s", want.GetName())
	if applied.RecoveryJob != want.GetName() {
		p.own(want)
		if err := client.IgnoreAlreadyExists(p.Client.Create(ctx, want)); err != nil {
			return err
		}
		applied.RecoveryJob = want.GetName()
		return running
	}
	var job batchv1.Job
	switch err := p.Client.Get(ctx, p.key(want.GetName()), &job); {
	case client.IgnoreNotFound(err) != nil:
		return err
	case err != nil:
		return stalled("Stopped", "the Job %s was deleted: to run it again, set recovery.step to stop first", want.GetName())
	case hasCondition(&job, batchv1.JobComplete) && isDryRun(job.Spec.Template.Spec.Containers[0].Args):
		return stalled("Stopped", "the Job %s was a dry run, so keep all claims: read its log, and remove --dry-run from recovery.args", job.Name)
	case hasCondition(&job, batchv1.JobComplete):
		return stalled("Recovered", "read the log of the Job %s before you delete the other claims and set recovery.step to none", job.Name)
	}
	return running // The chart rejects the values once the Job has failed.
}

func isDryRun(args []string) bool {
	return slices.Contains(args, "--dry-run") || slices.Contains(args, "--dry-run=true")
}
