// Package access gives HoldfastAccess resources their roles, quotas and Secrets.
//
//	controller.go   one pass over the resources of a cluster, and their finalizers
//	allowance.go    what a Kubernetes namespace may claim
//	entries.go      the operator's entries in a policy, and their names
//	policy.go       changing the policy
//	credentials.go  API tokens and Secrets
//	status.go       conditions
//
// A cluster has one policy, so the unit of work is a cluster with all its resources. A pass keeps nothing for
// the next, and may stop after any write. The problem of one resource never keeps the others from being served.
package access

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/log"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/holdfast-dev/holdfast/server/operator/api/v1alpha1"
	"github.com/holdfast-dev/holdfast/server/operator/internal/admin"
)

const (
	// finalizer is on a resource whenever the policy may have its role.
	finalizer    = "holdfast.dev/withdraw-access"
	clusterIndex = "spec.cluster"
	// Nothing announces a change to the policy, and watching Secrets would need permission to list them all.
	pollInterval = 10 * time.Second
)

// Reconciler serves the HoldfastAccess resources of the cluster that a request names.
type Reconciler struct {
	// Client must not read from a cache, because a stale Secret would get a team's token revoked.
	Client    client.Client
	Connector admin.Connector

	cache client.Reader
}

// Register adds the controller to a manager.
func (r *Reconciler) Register(ctx context.Context, mgr manager.Manager) error {
	r.cache = mgr.GetCache()
	clusterOf := func(object client.Object) client.ObjectKey {
		return client.ObjectKey(object.(*v1alpha1.HoldfastAccess).Spec.Cluster)
	}
	err := mgr.GetFieldIndexer().IndexField(ctx, &v1alpha1.HoldfastAccess{}, clusterIndex, func(object client.Object) []string {
		return []string{clusterOf(object).String()}
	})
	if err != nil {
		return err
	}
	return builder.ControllerManagedBy(mgr).Named("holdfastaccess").
		Watches(&v1alpha1.HoldfastCluster{}, &handler.EnqueueRequestForObject{}).
		Watches(&v1alpha1.HoldfastAccess{}, handler.EnqueueRequestsFromMapFunc(func(_ context.Context, object client.Object) []reconcile.Request {
			return []reconcile.Request{{NamespacedName: clusterOf(object)}}
		})).
		WithEventFilter(predicate.GenerationChangedPredicate{}).
		Complete(r)
}

// claim is a resource, with what a pass has learned about it.
type claim struct {
	*v1alpha1.HoldfastAccess
	// secret is nil unless the resource owns its Secret, or may create it.
	secret *corev1.Secret
	// problem is the first reason why the spec is not in effect.
	problem *problem
	// applied is the resource's entry in the policy. It is nil if the pass could not update the policy.
	applied *entry
	// withdrawn means that nothing remains for the finalizer to do.
	withdrawn   bool
	tokenExpiry time.Time
}

func (c *claim) deleted() bool { return !c.DeletionTimestamp.IsZero() }

func (c *claim) granted() bool { return c.applied != nil && len(c.applied.rules) > 0 }

func (c *claim) fail(p *problem) { c.problem = cmp.Or(c.problem, p) }

// Reconcile implements [reconcile.Reconciler]. It reports failures in the resources' conditions and retries
// them at the usual interval, because a backoff would delay every team.
func (r *Reconciler) Reconcile(ctx context.Context, request reconcile.Request) (reconcile.Result, error) {
	var list v1alpha1.HoldfastAccessList
	if err := r.cache.List(ctx, &list, client.MatchingFields{clusterIndex: request.String()}); err != nil {
		return reconcile.Result{}, err
	}
	var claims []*claim
	for i := range list.Items {
		claims = append(claims, &claim{HoldfastAccess: &list.Items[i]})
	}
	// The older resource wins where two compete.
	slices.SortFunc(claims, func(a, b *claim) int {
		return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})

	var cluster v1alpha1.HoldfastCluster
	switch err := r.cache.Get(ctx, request.NamespacedName, &cluster); {
	case client.IgnoreNotFound(err) != nil:
		return reconcile.Result{}, err
	case apierrors.IsNotFound(err) && len(claims) == 0:
		return reconcile.Result{}, nil
	case apierrors.IsNotFound(err) || !cluster.DeletionTimestamp.IsZero():
		// If the cluster returns on its volumes, its first pass removes the entries of deleted resources. The
		// others still have their roles then, so they keep their finalizers.
		for _, c := range claims {
			c.fail(refuse(reasonClusterNotFound, "the HoldfastCluster %s does not exist", request))
			c.applied, c.withdrawn = &entry{}, c.deleted()
		}
	default:
		if err := r.serve(ctx, &cluster, claims); err != nil {
			if !errors.Is(err, admin.ErrNotInstalled) {
				log.FromContext(ctx).Error(err, "cannot update the cluster's policy and tokens")
			}
			for _, c := range claims {
				c.fail(unknown(reasonClusterUnavailable, err))
			}
		}
	}
	for _, c := range claims {
		err := r.report(ctx, &cluster, c)
		if c.withdrawn {
			err = errors.Join(err, r.setFinalizer(ctx, c, controllerutil.RemoveFinalizer))
		}
		if client.IgnoreNotFound(err) != nil {
			log.FromContext(ctx).Error(err, "cannot update a HoldfastAccess", "resource", client.ObjectKeyFromObject(c))
		}
	}
	return reconcile.Result{RequeueAfter: pollInterval}, nil
}

// serve returns only the errors that affect all resources.
func (r *Reconciler) serve(ctx context.Context, cluster *v1alpha1.HoldfastCluster, claims []*claim) error {
	for _, c := range claims {
		if !c.deleted() {
			r.screen(ctx, cluster, c)
		}
	}
	holdfast, err := r.Connector.Connect(ctx, cluster)
	if err != nil {
		return err
	}
	defer holdfast.Close()
	if err := r.updatePolicy(ctx, holdfast, cluster, claims); err != nil {
		return err
	}
	tokens, err := pruneTokens(ctx, holdfast, claims)
	if err != nil {
		return err
	}
	for _, c := range claims {
		c.withdrawn = !c.granted()
		if c.secret == nil {
			continue
		}
		if err := r.updateSecret(ctx, holdfast, cluster.Status.Connection, c, tokens); err != nil {
			c.fail(refuse(reasonSecretNotWritten, "%v", err))
		}
	}
	return nil
}

// screen finds the problems that are evident without asking the nodes.
func (r *Reconciler) screen(ctx context.Context, cluster *v1alpha1.HoldfastCluster, c *claim) {
	c.fail(allowedFor(cluster.Spec.Access, c.Namespace).check(c.Spec.Rules))
	if connection := cluster.Status.Connection; connection != nil && connection.ServiceAccountAudience == "" && c.Spec.ServiceAccount != "" {
		c.fail(refuse(reasonInvalid, "the cluster does not accept service account tokens; use a resource without serviceAccount"))
	}
	// Anyone may create a refused resource, so one that has never had access costs no request.
	if c.problem == nil || controllerutil.ContainsFinalizer(c, finalizer) {
		c.fail(r.readSecret(ctx, c))
	}
}

// setFinalizer fails if the resource has changed since it was read, so one that is being deleted gets no role.
func (r *Reconciler) setFinalizer(ctx context.Context, c *claim, change func(client.Object, string) bool) error {
	changed := c.DeepCopy()
	if !change(changed, finalizer) {
		return nil
	}
	if err := r.Client.Patch(ctx, changed, client.MergeFromWithOptions(c.HoldfastAccess, client.MergeFromWithOptimisticLock{})); err != nil {
		return err
	}
	c.HoldfastAccess = changed
	return nil
}
