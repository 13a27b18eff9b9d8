package cluster

import (
	"context"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/holdfast-dev/holdfast/server/operator/api/v1alpha1"
	"github.com/holdfast-dev/holdfast/server/operator/internal/chart"
)

// installers are the field managers with which people install the chart.
var installers = []string{"helm", "helm-controller", "argocd-controller", "kubectl", "kubectl-client-side-apply"}

// checkObjects verifies that the operator may write the release's objects, and that the API server accepts them.
func (p *pass) checkObjects(ctx context.Context, release *chart.Release) error {
	for _, object := range release.Objects {
		live, err := p.claim(ctx, object)
		if err == nil && (live == nil || metav1.IsControlledBy(live, p.cluster)) {
			err = p.applyOwned(ctx, object.DeepCopy(), live, client.DryRunAll)
		}
		// Server-side apply reports a field of the wrong type as an internal error.
		if meta.IsNoMatchError(err) || apierrors.IsInvalid(err) || apierrors.IsBadRequest(err) || apierrors.IsForbidden(err) || apierrors.IsInternalError(err) {
			return stalled("ValuesRejected", "%s %s: %v", object.GetKind(), object.GetName(), err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// applyRelease applies the release with the given number of servers, and deletes the objects of earlier ones.
func (p *pass) applyRelease(ctx context.Context, replicas int32) error {
	if err := p.recordObjects(ctx); err != nil {
		return err
	}
	for _, object := range p.want.Retained {
		if err := p.apply(ctx, object); err != nil {
			return err
		}
	}
	for _, object := range p.want.Objects {
		live, err := p.claim(ctx, object)
		if err != nil {
			return err
		}
		if live != nil && live.GetDeletionTimestamp() != nil {
			return working("Recreating", "waiting until the old %s %s is gone", live.GetKind(), live.GetName())
		}
		if live != nil && !metav1.IsControlledBy(live, p.cluster) {
			if err := p.adopt(ctx, live); err != nil {
				return err
			}
		}
		if object.GetKind() == "StatefulSet" {
			object.Object["spec"].(map[string]any)["replicas"] = int64(replicas)
		}
		if err := p.applyOwned(ctx, object, live); err != nil {
			return fmt.Errorf("apply %s %s: %w", object.GetKind(), object.GetName(), err)
		}
		switch object.GetKind() {
		case "StatefulSet":
			p.view.changed = p.view.set == nil || object.GetGeneration() != p.view.set.Status.ObservedGeneration
		case "Deployment":
			p.noteRollout(object)
		}
	}
	p.view.replicas = replicas
	p.cluster.Status.Connection = p.want.Connection(max(minServers, replicas))
	return p.prune(ctx)
}

// claim returns the existing version of an object, or nil. It fails unless the object is the resource's or may be adopted.
func (p *pass) claim(ctx context.Context, object *unstructured.Unstructured) (*unstructured.Unstructured, error) {
	live := &unstructured.Unstructured{}
	live.SetGroupVersionKind(object.GroupVersionKind())
	if err := p.Client.Get(ctx, p.key(object.GetName()), live); err != nil {
		return nil, client.IgnoreNotFound(err)
	}
	labels := live.GetLabels()
	switch {
	case metav1.IsControlledBy(live, p.cluster):
	case metav1.GetControllerOf(live) != nil || labels[chart.NameLabel] != "holdfast" || labels[chart.InstanceLabel] != p.cluster.Name:
		return nil, stalled("Conflict", "the %s %s exists, and does not belong to this cluster", live.GetKind(), live.GetName())
	case labels[chart.ManagedByLabel] != chart.Operator && !p.cluster.Spec.Adopt:
		return nil, stalled("Conflict", "the %s %s belongs to a release of the chart: set spec.adopt to take it over", live.GetKind(), live.GetName())
	}
	return live, nil
}

// adopt takes over the fields that the installer has set. Otherwise they would remain when the values no longer have them.
func (p *pass) adopt(ctx context.Context, live *unstructured.Unstructured) error {
	before := live.DeepCopy()
	entries := live.GetManagedFields()
	for i, entry := range entries {
		if entry.Subresource == "" && slices.Contains(installers, entry.Manager) {
			entries[i].Manager, entries[i].Operation = chart.Operator, metav1.ManagedFieldsOperationApply
		}
	}
	live.SetManagedFields(entries)
	p.own(live)
	p.event("Adopting", "taking over the %s %s", live.GetKind(), live.GetName())
	return p.Client.Patch(ctx, live, client.MergeFromWithOptions(before, client.MergeFromWithOptimisticLock{}))
}

// applyOwned applies one of the release's objects. live is its existing version, or nil.
func (p *pass) applyOwned(ctx context.Context, object, live *unstructured.Unstructured, options ...client.ApplyOption) error {
	p.own(object)
	if live != nil {
		spec, _ := object.Object["spec"].(map[string]any)
		liveSpec, _ := live.Object["spec"].(map[string]any)
		switch {
		case object.GetKind() == "StatefulSet":
			// The field is immutable, so growVolumes replaces the StatefulSet.
			spec["volumeClaimTemplates"] = liveSpec["volumeClaimTemplates"]
		case object.GetKind() == "Deployment" && spec["replicas"] == nil:
			// The number is the autoscaler's. Until it first acts, omitting the field would reset it to 1.
			spec["replicas"] = liveSpec["replicas"]
			object.SetResourceVersion(live.GetResourceVersion())
		}
	}
	return p.apply(ctx, object, options...)
}

// apply writes an object, and replaces it with the result.
func (p *pass) apply(ctx context.Context, object *unstructured.Unstructured, options ...client.ApplyOption) error {
	return p.Client.Apply(ctx, client.ApplyConfigurationFromUnstructured(object), append(options, client.ForceOwnership)...)
}

// own makes Kubernetes delete an object together with the resource.
func (p *pass) own(object client.Object) {
	object.SetOwnerReferences(append(object.GetOwnerReferences(), metav1.OwnerReference{
		APIVersion: v1alpha1.GroupVersion.String(), Kind: "HoldfastCluster", Name: p.cluster.Name, UID: p.cluster.UID, Controller: new(true),
	}))
}

// delete deletes an object and its dependents, unless another has taken its name since it was read.
func (p *pass) delete(ctx context.Context, object client.Object, options ...client.DeleteOption) error {
	all := []client.DeleteOption{client.PropagationPolicy(metav1.DeletePropagationBackground)}
	if uid := object.GetUID(); uid != "" {
		all = append(all, client.Preconditions{UID: &uid})
	}
	return client.IgnoreNotFound(p.Client.Delete(ctx, object, append(all, options...)...))
}

// noteRollout reports a Deployment whose pods are not all up to date and available.
func (p *pass) noteRollout(deployment *unstructured.Unstructured) {
	number := func(path ...string) int64 {
		n, _, _ := unstructured.NestedInt64(deployment.Object, path...)
		return n
	}
	want := number("spec", "replicas")
	if number("status", "observedGeneration") != deployment.GetGeneration() || number("status", "replicas") != want ||
		number("status", "updatedReplicas") != want || number("status", "availableReplicas") != want {
		p.rollout = new(working("UpdatingDeployment", "waiting for %d up-to-date pods of the Deployment %s", want, deployment.GetName()))
	}
}

// references identifies objects, and skips those that are nil.
func references(objects ...*unstructured.Unstructured) (all []v1alpha1.ObjectReference) {
	for _, object := range objects {
		if object != nil {
			all = append(all, v1alpha1.ObjectReference{APIVersion: object.GetAPIVersion(), Kind: object.GetKind(), Name: object.GetName()})
		}
	}
	return all
}

// owned lists the objects of the release that the resource owns.
func (p *pass) owned() []v1alpha1.ObjectReference {
	return append(references(p.want.Objects...), references(p.want.RecoveryJob)...)
}

// recordObjects saves the names of the release's objects before they are created, so that none is forgotten in a crash.
func (p *pass) recordObjects(ctx context.Context, others ...v1alpha1.ObjectReference) error {
	applied := p.cluster.Status.Applied
	for _, reference := range append(p.owned(), others...) {
		if !slices.Contains(applied.Objects, reference) {
			applied.Objects = append(applied.Objects, reference)
		}
	}
	return p.saveStatus(ctx)
}

func (p *pass) prune(ctx context.Context) error {
	current := p.owned()
	for _, reference := range p.cluster.Status.Applied.Objects {
		if slices.Contains(current, reference) {
			continue
		}
		object := &unstructured.Unstructured{Object: map[string]any{"apiVersion": reference.APIVersion, "kind": reference.Kind}}
		err := p.Client.Get(ctx, p.key(reference.Name), object)
		if err == nil && object.GetDeletionTimestamp() == nil && metav1.IsControlledBy(object, p.cluster) {
			err = p.delete(ctx, object)
		}
		if client.IgnoreNotFound(err) != nil && !meta.IsNoMatchError(err) {
			return err
		}
	}
	p.cluster.Status.Applied.Objects = current
	if p.want.RecoveryJob == nil {
		p.cluster.Status.Applied.RecoveryJob = ""
	}
	return nil
}
