package test

import (
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/holdfast-dev/holdfast/server/operator/api/v1alpha1"
	"github.com/holdfast-dev/holdfast/server/operator/internal/testenv"
)

func TestEmptyServersNeverBootstrapAgain(t *testing.T) {
	t.Parallel()
	f := startCluster(t, "")
	id := f.cluster.Status.ClusterID
	f.crashAfterWrites()
	f.must(env.Client.Delete(t.Context(), get[corev1.ConfigMap](f, "holdfast-bootstrapped")))
	f.setDeadline(1)
	f.awaitUpToDate()
	get[corev1.ConfigMap](f, "holdfast-bootstrapped")

	f.operator.Stop()
	f.wipeVolumes()
	time.Sleep(5 * time.Second) // A bootstrap takes about two.
	f.operator.Start()
	f.awaitCondition(v1alpha1.ConditionReady, metav1.ConditionFalse, "NoQuorum", "")
	f.awaitStalled("ServerDidNotReturn", "is not ready")
	f.must(f.hasCondition(v1alpha1.ConditionReady, metav1.ConditionFalse, "NoQuorum", ""))
	if got := f.cluster.Status; got.ClusterID != id || len(got.Voters) > 0 {
		t.Errorf("the cluster is %s with the voters %v, want %s without any", got.ClusterID, got.Voters, id)
	}

	// Neither does a new resource.
	f.deleteCluster()
	for ordinal := range 3 {
		f.deleteClaim(ordinal)
	}
	f.create("")
	f.awaitStalled("ValuesRejected", "has lost its volumes")
}

func TestRestoreRunsOnlyWhenAsked(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	backups := &corev1.PersistentVolumeClaim{ObjectMeta: f.meta("backups"), Spec: corev1.PersistentVolumeClaimSpec{
		AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteMany},
		Resources:   corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}},
	}}
	f.must(env.Client.Create(t.Context(), backups))
	f.create("backup: {existingClaim: backups}")
	f.awaitUpToDate()
	before := f.clusterStatus().GetCluster()
	testenv.Await(t, func() error {
		if backup := f.clusterStatus().GetBackup(); backup.GetLastBackupTime() == nil {
			return fmt.Errorf("the backups are %v, want one", backup)
		}
		return nil
	})
	f.crashAfterWrites()

	// Without a quorum, the operator touches nothing.
	f.operator.Stop()
	for ordinal := range 3 {
		env.Kubelet.SetFault(f.namespace, fmt.Sprint("holdfast-", ordinal), testenv.Down)
	}
	f.operator.Start()
	f.awaitCondition(v1alpha1.ConditionReady, metav1.ConditionFalse, "NoQuorum", "")
	for ordinal := range 3 {
		f.markLost(f.claim(ordinal))
	}
	f.awaitStalled("VolumeLost", "not replaced without a quorum")
	f.set("recovery: {step: restore, args: [--grace=1s]}")
	f.awaitStalled("ValuesRejected", "recovery.step=stop first")
	f.wantStopped()
	f.wantNoJob()

	f.set("recovery: {step: stop}")
	f.awaitStalled("Stopped", "")
	for ordinal := range 3 {
		f.deleteClaim(ordinal)
		f.repair(fmt.Sprint("holdfast-", ordinal))
	}
	f.set("recovery: {step: restore, args: [--dry-run]}")
	f.awaitStalled("Stopped", "was a dry run")
	f.set("recovery: {args: [--grace=1s]}")
	f.awaitStalled("Recovered", "")
	job := get[batchv1.Job](f, f.cluster.Status.Applied.RecoveryJob)
	f.must(env.Client.Delete(t.Context(), job, client.PropagationPolicy(metav1.DeletePropagationBackground)))
	f.awaitStalled("Stopped", "was deleted")
	f.wantNoJob()

	f.set("recovery: {step: none, args: []}")
	f.awaitUpToDate()
	if after := f.clusterStatus().GetCluster(); after.GetClusterId() != before.GetClusterId() || after.GetEpoch() <= before.GetEpoch() {
		t.Errorf("the cluster is %v, want a later epoch of %v", after, before)
	}
	f.holdLock(f.adminToken())()

	// The backups outlive the resource, and its old values restore nothing.
	f.deleteCluster()
	if files, err := os.ReadDir(env.Kubelet.VolumeDir(get[corev1.PersistentVolumeClaim](f, "backups"))); len(files) == 0 {
		t.Errorf("the backups are gone: %v", err)
	}
	f.create("{backup: {existingClaim: backups}, recovery: {step: restore}}")
	f.awaitStalled("ValuesRejected", "recovery.step=stop first")
	f.wantNoJob()
}

// wipeVolumes kills all servers, and starts them again without their data.
func (f *fixture) wipeVolumes() {
	f.t.Helper()
	for ordinal := range 3 {
		env.Kubelet.SetFault(f.namespace, fmt.Sprint("holdfast-", ordinal), testenv.Down)
	}
	for ordinal := range 3 {
		testenv.Await(f.t, func() error {
			if get[corev1.Pod](f, fmt.Sprint("holdfast-", ordinal)).Status.ContainerStatuses[0].State.Terminated == nil {
				return errors.New("a server is still running")
			}
			return nil
		})
		f.must(os.RemoveAll(env.Kubelet.VolumeDir(f.claim(ordinal))))
	}
	for ordinal := range 3 {
		name := fmt.Sprint("holdfast-", ordinal)
		f.repair(name)
		testenv.Await(f.t, func() error { return f.runs(name, get[corev1.Pod](f, name).Spec.Containers[0].Image) })
	}
}

func (f *fixture) deleteClaim(ordinal int) {
	f.t.Helper()
	claim := f.claim(ordinal)
	f.must(env.Client.Delete(f.t.Context(), claim))
	testenv.Await(f.t, func() error { return absent[corev1.PersistentVolumeClaim](f, claim.Name) })
}

func (f *fixture) wantNoJob() {
	f.t.Helper()
	var jobs batchv1.JobList
	f.must(env.Client.List(f.t.Context(), &jobs, client.InNamespace(f.namespace)))
	for _, job := range jobs.Items {
		if job.Spec.Template.Labels["app.kubernetes.io/component"] == "recovery" {
			f.t.Fatalf("the Job %s exists, want none", job.Name)
		}
	}
}
