package cluster

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/selection"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/holdfast-dev/holdfast/server/operator/internal/chart"
)

// checkVolumeSize refuses a size below that of the claims that every cluster has. A single one may have been grown by hand.
func (p *pass) checkVolumeSize(ctx context.Context, release *chart.Release) error {
	claims, err := p.claims(ctx, release, minServers)
	claims = slices.DeleteFunc(claims, func(claim *corev1.PersistentVolumeClaim) bool { return claim == nil })
	if err != nil || len(claims) == 0 {
		return err
	}
	size := release.Servers.Spec.VolumeClaimTemplates[0].Spec.Resources.Requests.Storage()
	for _, claim := range claims {
		if claim.Status.Phase == corev1.ClaimPending || claim.Spec.Resources.Requests.Storage().Cmp(*size) <= 0 {
			return nil
		}
	}
	return stalled("ValuesRejected", "persistence.size: volumes cannot shrink from %s to %s", claims[0].Spec.Resources.Requests.Storage(), size)
}

// claims returns the claims of the first servers, by ordinal. A missing one is nil. Like the StatefulSet, it finds
// them by name, because a claim that was created by hand has no labels.
func (p *pass) claims(ctx context.Context, release *chart.Release, servers int32) ([]*corev1.PersistentVolumeClaim, error) {
	claims := make([]*corev1.PersistentVolumeClaim, servers)
	for ordinal := range servers {
		var claim corev1.PersistentVolumeClaim
		if err := p.Client.Get(ctx, p.key(release.ClaimName(ordinal)), &claim); err == nil {
			claims[ordinal] = &claim
		} else if !apierrors.IsNotFound(err) {
			return nil, err
		}
	}
	return claims, nil
}

// growVolumes gives existing and future claims the size in the values. It stops no pod.
func (p *pass) growVolumes(ctx context.Context) error {
	want := p.want.Servers.Spec.VolumeClaimTemplates[0].Spec
	size := want.Resources.Requests.Storage()
	if set := p.view.set; set != nil {
		have := set.Spec.VolumeClaimTemplates[0].Spec
		if !have.Resources.Requests.Storage().Equal(*size) || !ptr.Equal(have.StorageClassName, want.StorageClassName) {
			p.event("Recreating", "recreating the StatefulSet with another claim template")
			p.view.changed = true
			return orTask(p.delete(ctx, set, client.PropagationPolicy(metav1.DeletePropagationOrphan)), working("Recreating", "recreating the StatefulSet"))
		}
	}
	claims, err := p.claims(ctx, p.want, p.view.replicas)
	if err != nil {
		return err
	}
	var waiting error
	for _, claim := range claims {
		if claim == nil || claim.DeletionTimestamp != nil || claim.Status.Phase != corev1.ClaimBound || claim.Status.Capacity.Storage().Cmp(*size) >= 0 {
			continue
		}
		if claim.Spec.Resources.Requests.Storage().Cmp(*size) < 0 {
			patch := client.MergeFrom(claim.DeepCopy())
			claim.Spec.Resources.Requests[corev1.ResourceStorage] = *size
			if err := p.Client.Patch(ctx, claim, patch); apierrors.IsForbidden(err) || apierrors.IsInvalid(err) {
				return stalled("VolumeNotExpandable", "delete the claim %s to replace it with a larger one: %v", claim.Name, err)
			} else if err != nil {
				return err
			}
		}
		growing := working("GrowingVolumes", "waiting for the claim %s to grow to %s", claim.Name, size)
		for _, condition := range claim.Status.Conditions {
			if condition.Message != "" {
				growing.message += ": " + condition.Message
			}
		}
		waiting = growing
	}
	return waiting
}

// replaceLostVolume deletes the claim and the pod of a server whose volume is lost or whose claim has been deleted.
// The server returns with an empty volume and joins as a new member, and the autopilot removes the old one (HF-26.7).
func (p *pass) replaceLostVolume(ctx context.Context) error {
	claims, err := p.claims(ctx, p.want, p.view.replicas)
	if err != nil || p.view.changed {
		return err
	}
	for ordinal, claim := range claims {
		name := p.view.podName(int32(ordinal))
		pod := p.view.pods[name]
		// The StatefulSet creates a new claim only together with a new pod.
		deleted := claim == nil || claim.DeletionTimestamp != nil
		lost := deleted && pod != nil && pod.DeletionTimestamp == nil
		if !deleted {
			if lost, err = p.isLost(ctx, claim, pod); err != nil {
				return err
			}
		}
		if !lost {
			continue
		}
		if !p.view.canSpare(name) {
			if !p.view.status.GetHealthy() && !p.view.anyPodReady() {
				p.tasks = append(p.tasks, stalled("VolumeLost", "the volume of %s is lost, and is not replaced without a quorum", name))
			}
			continue
		}
		p.event("ReplacingVolume", "replacing the volume of %s", name)
		if !deleted {
			err = p.delete(ctx, claim)
		}
		if err == nil && pod != nil {
			err = p.delete(ctx, pod)
		}
		return orTask(err, working("ReplacingVolume", "replacing the volume of %s", name))
	}
	return nil
}

// isLost reports whether a claim's volume has been deleted, or is on a machine that has left Kubernetes.
// A volume that belongs to a zone is not lost, because the zone can get another machine.
func (p *pass) isLost(ctx context.Context, claim *corev1.PersistentVolumeClaim, pod *corev1.Pod) (bool, error) {
	if claim.Status.Phase == corev1.ClaimLost {
		return true, nil
	}
	if pod == nil || pod.Spec.NodeName != "" || claim.Spec.VolumeName == "" || !p.overdue(pod.CreationTimestamp.Time) {
		return false, nil
	}
	var volume corev1.PersistentVolume
	if err := p.Client.Get(ctx, client.ObjectKey{Name: claim.Spec.VolumeName}, &volume); err != nil {
		return false, client.IgnoreNotFound(err)
	}
	affinity := volume.Spec.NodeAffinity
	if affinity == nil || affinity.Required == nil || len(affinity.Required.NodeSelectorTerms) != 1 {
		return false, nil
	}
	for _, expression := range affinity.Required.NodeSelectorTerms[0].MatchExpressions {
		if expression.Key == corev1.LabelHostname && expression.Operator == corev1.NodeSelectorOpIn {
			hosts, err := labels.NewRequirement(expression.Key, selection.In, expression.Values)
			if err != nil {
				return false, err
			}
			var nodes corev1.NodeList
			err = p.Client.List(ctx, &nodes, client.MatchingLabelsSelector{Selector: labels.NewSelector().Add(*hosts)})
			return len(nodes.Items) == 0, err
		}
	}
	return false, nil
}
