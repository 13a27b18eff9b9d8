package cluster

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/holdfast-dev/holdfast/server/operator/api/v1alpha1"
	"github.com/holdfast-dev/holdfast/server/operator/internal/chart"
)

const checksumAnnotation = "holdfast.dev/checksum"

// chooseRelease sets p.want. New values change nothing until they have passed all checks. Meanwhile, the
// operator maintains the cluster with the previous ones.
func (p *pass) chooseRelease(ctx context.Context) (err error) {
	applied := p.cluster.Status.Applied
	if applied == nil || !bytes.Equal(applied.Values.Raw, p.cluster.Spec.Values.Raw) {
		err = p.accept(ctx)
		if err = p.note(err); err != nil || p.want != nil || applied == nil {
			return err
		}
	}
	p.want, err = p.render(ctx, applied.Values.Raw)
	return err
}

func (p *pass) render(ctx context.Context, values []byte) (*chart.Release, error) {
	release, err := p.Environment.Render(ctx, p.Client, p.cluster, values)
	if _, ok := errors.AsType[chart.RejectedError](err); ok {
		return nil, stalled("ValuesRejected", "%v", err)
	}
	return release, err
}

// accept checks the values in the spec. If they pass, it records them and sets p.want.
func (p *pass) accept(ctx context.Context) error {
	release, err := p.render(ctx, p.cluster.Spec.Values.Raw)
	if err != nil {
		return err
	}
	for _, check := range []func(context.Context, *chart.Release) error{p.checkName, p.checkObjects, p.checkSecrets, p.checkVolumeSize, p.checkConnection, p.checkConfig} {
		if err := check(ctx, release); err != nil {
			return err
		}
	}
	status := &p.cluster.Status
	if status.Applied == nil {
		status.Applied = &v1alpha1.Applied{}
	}
	status.Applied.Values = *p.cluster.Spec.Values.DeepCopy()
	p.want = release
	// The finished Job is deleted with the other objects that the release does not have.
	return p.recordObjects(ctx, references(release.ConfigCheck)...)
}

func (p *pass) checkName(ctx context.Context, release *chart.Release) error {
	if p.cluster.Status.Applied == nil {
		return p.checkClaimNames(ctx, release)
	}
	for _, object := range p.cluster.Status.Applied.Objects {
		if object.Kind == "StatefulSet" && object.Name != release.Servers.Name {
			return stalled("ValuesRejected", "fullnameOverride: changing the name from %s to %s would create an empty cluster", object.Name, release.Servers.Name)
		}
	}
	return nil
}

// checkClaimNames verifies that a new resource would use the volumes of the release or resource that had its name.
func (p *pass) checkClaimNames(ctx context.Context, release *chart.Release) error {
	var claims corev1.PersistentVolumeClaimList
	if err := p.Client.List(ctx, &claims, p.serverLabels()...); err != nil || len(claims.Items) == 0 {
		return err
	}
	for ordinal := range int32(maxServers) {
		if slices.ContainsFunc(claims.Items, func(c corev1.PersistentVolumeClaim) bool { return c.Name == release.ClaimName(ordinal) }) {
			return nil
		}
	}
	return stalled("ValuesRejected", "fullnameOverride: the name %s would create an empty cluster beside the one that has the claim %s", release.Servers.Name, claims.Items[0].Name)
}

// checkConnection refuses values with which the operator would lose contact with the servers. It could not roll
// them out, and the running servers would load a certificate for another domain at once, which clients reject.
func (p *pass) checkConnection(ctx context.Context, release *chart.Release) error {
	// Rejected values are checked again in every pass, so an outage must not skip the check.
	current := p.cluster.Status.Connection
	if current == nil || p.cluster.Status.ClusterID == "" || len(p.view.pods) == 0 || release.Stopped {
		return nil
	}
	next := release.Connection(int32(len(current.Endpoints)))
	// These Secrets are created only after the values have been accepted.
	if release.GenerateAdminToken {
		next.AdminTokenSecret = current.AdminTokenSecret
	}
	if slices.ContainsFunc(release.Objects, func(o *unstructured.Unstructured) bool { return o.GetKind() == "Certificate" }) {
		next.TLSSecret = current.TLSSecret
	}
	if equality.Semantic.DeepEqual(next, current) {
		return nil
	}
	trial := &pass{Reconciler: p.Reconciler, cluster: p.cluster.DeepCopy()}
	trial.cluster.Status.Connection = next
	trial.admin, trial.view.err = p.Connector.Connect(ctx, trial.cluster)
	if trial.admin != nil {
		defer trial.admin.Close()
		trial.askServers(ctx)
	}
	// The servers learn a new admin token when they restart.
	if trial.view.status != nil || trial.view.tokenRejected() {
		return nil
	}
	return stalled("ValuesRejected", "the operator cannot reach the servers with the new clusterDomain, tls or auth.adminTokenSecret; "+
		"correct them, or stop all servers with recovery.step=stop first: %v", trial.view.err)
}

// checkConfig runs the chart's Job that validates the settings with the new image.
func (p *pass) checkConfig(ctx context.Context, release *chart.Release) error {
	want := release.ConfigCheck
	if want == nil {
		return nil
	}
	spec, err := json.Marshal(want.Object["spec"])
	if err != nil {
		return err
	}
	checksum := fmt.Sprintf("%x", sha256.Sum256(spec))
	checking := working("CheckingConfig", "waiting for the Job %s", want.GetName())

	var job batchv1.Job
	if err := p.Client.Get(ctx, p.key(want.GetName()), &job); client.IgnoreNotFound(err) != nil {
		return err
	} else if err != nil {
		want.SetAnnotations(map[string]string{checksumAnnotation: checksum})
		p.own(want)
		err := p.Client.Create(ctx, want)
		if apierrors.IsForbidden(err) || apierrors.IsInvalid(err) || apierrors.IsBadRequest(err) {
			return stalled("ConfigCheckFailed", "the Job %s cannot be created: %v", want.GetName(), err)
		}
		return orTask(err, checking)
	}
	if job.Annotations[checksumAnnotation] != checksum {
		return orTask(p.delete(ctx, &job), checking)
	}
	if hasCondition(&job, batchv1.JobComplete) {
		return nil
	}
	var pods corev1.PodList
	if err := p.Client.List(ctx, &pods, client.InNamespace(job.Namespace), client.MatchingLabels(job.Spec.Selector.MatchLabels)); err != nil {
		return err
	}
	problem := ""
	if len(pods.Items) > 0 {
		problem = describeProblem(&pods.Items[0])
	}
	if hasCondition(&job, batchv1.JobFailed) {
		return stalled("ConfigCheckFailed", "the Job %s has failed; correct the values, or delete it to try again%s", job.Name, problem)
	}
	checking.message += problem
	return checking
}

func hasCondition(job *batchv1.Job, condition batchv1.JobConditionType) bool {
	for _, c := range job.Status.Conditions {
		if c.Type == condition {
			return c.Status == corev1.ConditionTrue
		}
	}
	return false
}

// orTask returns the error of an action, or the task that follows its success.
func orTask(err error, next task) error {
	if err != nil {
		return err
	}
	return next
}
