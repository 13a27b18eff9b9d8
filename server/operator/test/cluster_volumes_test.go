package test

import (
	"fmt"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/holdfast-dev/holdfast/server/operator/internal/testenv"
)

func TestVolumesGrowWithoutARestart(t *testing.T) {
	t.Parallel()
	f := startCluster(t, "")
	checkLock := f.holdLock(f.adminToken())
	f.crashAfterWrites()
	wantSize := func(ordinal int, want string) {
		t.Helper()
		if got := f.claim(ordinal).Status.Capacity.Storage().String(); got != want {
			t.Errorf("the volume of server %d has %s, want %s", ordinal, got, want)
		}
	}

	f.set("persistence: {size: 30Gi, storageClass: " + testenv.FixedClass + "}")
	f.awaitUpToDate()
	for ordinal := range 3 {
		wantSize(ordinal, "30Gi")
	}
	if got := get[appsv1.StatefulSet](f, "holdfast").Spec.VolumeClaimTemplates[0].Spec.Resources.Requests.Storage().String(); got != "30Gi" {
		t.Errorf("new claims get %s, want 30Gi", got)
	}
	f.wantStopped()

	// A deleted claim is replaced, and the new one cannot grow.
	f.replace(0, func(claim *corev1.PersistentVolumeClaim) { f.must(env.Client.Delete(t.Context(), claim)) })
	f.set("persistence: {size: 40Gi}")
	f.awaitStalled("VolumeNotExpandable", "data-holdfast-0")
	f.replace(0, func(claim *corev1.PersistentVolumeClaim) { f.must(env.Client.Delete(t.Context(), claim)) })
	for ordinal := range 3 {
		wantSize(ordinal, "40Gi")
	}
	f.wantOneAtATime(0)
	checkLock()
}

func TestLostVolumesAreReplaced(t *testing.T) {
	t.Parallel()
	f := startCluster(t, "")
	checkLock := f.holdLock(f.adminToken())
	f.crashAfterWrites()
	f.setDeadline(2)

	// The server still runs, and the quorum needs it until another has returned.
	f.fail("holdfast-1")
	f.replace(0, func(claim *corev1.PersistentVolumeClaim) {
		f.markLost(claim)
		f.setDeadline(3)
		f.awaitStalled("ServerDidNotReturn", "holdfast-1")
		f.wantStopped()
		f.repair("holdfast-1")
	})

	// A local volume is lost only when its machine has left Kubernetes.
	f.replace(2, func(claim *corev1.PersistentVolumeClaim) {
		machine := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: f.namespace, Labels: map[string]string{corev1.LabelHostname: f.namespace}}}
		f.must(env.Client.Create(t.Context(), machine))
		f.must(env.Client.Create(t.Context(), &corev1.PersistentVolume{
			ObjectMeta: metav1.ObjectMeta{Name: claim.Spec.VolumeName},
			Spec: corev1.PersistentVolumeSpec{
				AccessModes: claim.Spec.AccessModes, Capacity: corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("20Gi")},
				PersistentVolumeSource: corev1.PersistentVolumeSource{Local: &corev1.LocalVolumeSource{Path: "/mnt/disk"}},
				NodeAffinity: &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{
					MatchExpressions: []corev1.NodeSelectorRequirement{{Key: corev1.LabelHostname, Operator: corev1.NodeSelectorOpIn, Values: []string{machine.Name}}},
				}}}},
			},
		}))
		env.Kubelet.SetFault(f.namespace, "holdfast-2", testenv.Unschedulable)
		f.must(env.Client.Delete(t.Context(), get[corev1.Pod](f, "holdfast-2")))
		f.awaitStalled("ServerDidNotReturn", "holdfast-2 is not ready: 0/3 nodes")
		if now := f.claim(2); now.UID != claim.UID || now.DeletionTimestamp != nil {
			t.Fatal("the claim was deleted while its machine existed")
		}
		f.must(env.Client.Delete(t.Context(), machine))
		f.setDeadline(2)
		f.awaitNewClaim(claim)
		f.repair("holdfast-2")
	})
	checkLock()
}

// A StatefulSet does not label the claims that exist already, such as those restored from snapshots.
func TestClaimsWithoutLabelsAreNotLost(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for ordinal := range 3 {
		f.must(env.Client.Create(t.Context(), &corev1.PersistentVolumeClaim{
			ObjectMeta: f.meta(fmt.Sprint("data-holdfast-", ordinal)),
			Spec: corev1.PersistentVolumeClaimSpec{
				AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
				Resources:   corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("20Gi")}},
			},
		}))
	}
	f.create("")
	f.awaitUpToDate()
	f.wantStopped()
	f.set("persistence: {size: 1Gi}")
	f.awaitStalled("ValuesRejected", "cannot shrink from 20Gi to 1Gi")
}

func (f *fixture) claim(ordinal int) *corev1.PersistentVolumeClaim {
	f.t.Helper()
	return get[corev1.PersistentVolumeClaim](f, fmt.Sprint("data-holdfast-", ordinal))
}

// markLost does what Kubernetes does when a claim's volume is deleted.
func (f *fixture) markLost(claim *corev1.PersistentVolumeClaim) {
	f.t.Helper()
	f.must(env.Client.Status().Patch(f.t.Context(), claim, client.RawPatch(types.MergePatchType, []byte(`{"status": {"phase": "Lost"}}`))))
}

func (f *fixture) awaitNewClaim(old *corev1.PersistentVolumeClaim) {
	f.t.Helper()
	testenv.Await(f.t, func() error {
		var claim corev1.PersistentVolumeClaim
		if err := env.Client.Get(f.t.Context(), client.ObjectKeyFromObject(old), &claim); err != nil || claim.UID != old.UID {
			return err
		}
		return fmt.Errorf("the claim %s has not been replaced", old.Name)
	})
}

// replace loses a server's volume, and waits until a new member votes in place of the old one.
func (f *fixture) replace(ordinal int, lose func(*corev1.PersistentVolumeClaim)) {
	f.t.Helper()
	claim, old := f.claim(ordinal), f.cluster.Status.Voters[ordinal]
	lose(claim.DeepCopy())
	f.awaitNewClaim(claim)
	testenv.Await(f.t, func() error {
		f.refresh()
		if status := f.cluster.Status; status.AvailableVoters != "3/3" || status.Voters[ordinal].NodeID == old.NodeID {
			return fmt.Errorf("the voters are %+v, want three without %s", status.Voters, old.NodeID)
		}
		return nil
	})
	f.awaitUpToDate()
}
