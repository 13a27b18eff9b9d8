// Package cluster is the controller of HoldfastCluster resources. DESIGN.md in the module's root describes it.
package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/tools/events"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/log"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/holdfast-dev/holdfast/server/operator/api/v1alpha1"
	"github.com/holdfast-dev/holdfast/server/operator/internal/admin"
	"github.com/holdfast-dev/holdfast/server/operator/internal/chart"
)

const (
	// Kubernetes has no event for a change of leader or membership, so the controller also polls.
	busyInterval = 2 * time.Second
	idleInterval = 15 * time.Second
	passTimeout  = time.Minute
)

// Reconciler maintains clusters. It keeps no state between passes.
type Reconciler struct {
	// Client must not read from a cache.
	Client      client.Client
	Connector   admin.Connector
	Events      events.EventRecorder
	Environment chart.Environment
}

// CacheFilters limits the kinds that the controller watches to the chart's objects.
func CacheFilters() map[client.Object]cache.ByObject {
	filter := cache.ByObject{Label: labels.SelectorFromSet(labels.Set{chart.NameLabel: "holdfast"})}
	return map[client.Object]cache.ByObject{
		&corev1.Pod{}: filter, &corev1.PersistentVolumeClaim{}: filter, &appsv1.StatefulSet{}: filter, &batchv1.Job{}: filter,
	}
}

// Register adds the controller to a manager.
func (r *Reconciler) Register(mgr manager.Manager) error {
	controller := builder.ControllerManagedBy(mgr).For(&v1alpha1.HoldfastCluster{}, builder.WithPredicates(predicate.GenerationChangedPredicate{}))
	byInstance := handler.EnqueueRequestsFromMapFunc(func(_ context.Context, object client.Object) []reconcile.Request {
		if name := object.GetLabels()[chart.InstanceLabel]; name != "" {
			return []reconcile.Request{{NamespacedName: client.ObjectKey{Namespace: object.GetNamespace(), Name: name}}}
		}
		return nil
	})
	for kind := range CacheFilters() {
		controller.WatchesMetadata(kind, byInstance)
	}
	return controller.Complete(r)
}

// pass is the state of one call of Reconcile.
type pass struct {
	*Reconciler
	cluster *v1alpha1.HoldfastCluster
	saved   *v1alpha1.HoldfastClusterStatus // the status that the API server has

	admin   *admin.Client  // nil if the cluster's Secrets are unusable
	view    view           // from the start of the pass
	tasks   []task         // what remains to be done, most important first
	want    *chart.Release // nil if no values have been accepted
	rollout *task          // for gateways or proxies, which Kubernetes updates
}

// task is something that the operator is doing or waiting for. As an error, it ends a step.
type task struct {
	reason, message string
	// stalled means that the task needs help.
	stalled bool
}

func (t task) Error() string { return t.message }

func working(reason, format string, args ...any) task {
	return task{reason: reason, message: fmt.Sprintf(format, args...)}
}

func stalled(reason, format string, args ...any) task {
	return task{reason: reason, message: fmt.Sprintf(format, args...), stalled: true}
}

// note records err if it is a task, and returns any other error.
func (p *pass) note(err error) error {
	if t, ok := errors.AsType[task](err); ok {
		p.tasks = append(p.tasks, t)
		return nil
	}
	return err
}

// Reconcile takes the next step towards the spec, and reports the cluster's state.
func (r *Reconciler) Reconcile(ctx context.Context, request reconcile.Request) (reconcile.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, passTimeout)
	defer cancel()
	p := &pass{Reconciler: r, cluster: &v1alpha1.HoldfastCluster{}}
	if err := r.Client.Get(ctx, request.NamespacedName, p.cluster); err != nil || p.cluster.DeletionTimestamp != nil {
		return reconcile.Result{}, client.IgnoreNotFound(err)
	}
	p.saved = p.cluster.Status.DeepCopy()
	err := p.observe(ctx)
	if p.admin != nil {
		defer p.admin.Close()
	}
	if err != nil {
		return reconcile.Result{}, err
	}
	// An error is retried at the polling interval, because a backoff would let the status become stale.
	if err := p.note(p.converge(ctx)); err != nil && ctx.Err() == nil {
		log.FromContext(ctx).Error(err, "a step has failed")
		p.tasks = append([]task{working("Retrying", "%v", err)}, p.tasks...)
	}
	p.report(ctx)
	if err := p.saveStatus(ctx); err != nil {
		return reconcile.Result{}, err
	}
	for _, t := range p.tasks {
		if !t.stalled {
			return reconcile.Result{RequeueAfter: busyInterval}, nil
		}
	}
	return reconcile.Result{RequeueAfter: idleInterval}, nil
}

// converge applies the release, and then stops or adds at most one server.
func (p *pass) converge(ctx context.Context) error {
	if err := p.chooseRelease(ctx); err != nil || p.want == nil {
		return err
	}
	if err := p.note(p.maintainSecrets(ctx)); err != nil {
		return err
	}
	if err := p.loadServers(ctx); err != nil {
		return err
	}
	if err := p.preventBootstrap(ctx); err != nil {
		return err
	}
	before, next := p.view.replicas, p.nextReplicas()
	if err := p.applyRelease(ctx, next); err != nil {
		return err
	}
	if p.want.Stopped {
		return p.recover(ctx)
	}
	if before == 0 {
		return working("Starting", "waiting for %d servers", next)
	} else if before != next {
		p.event("Scaling", "changed the number of servers from %d to %d", before, next)
		return working("Scaling", "waiting for %d servers", next)
	}
	if err := p.note(p.growVolumes(ctx)); err != nil {
		return err
	}
	for _, step := range []func(context.Context) error{p.replaceLostVolume, p.removeFormerServer, p.restartServer} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	if p.rollout != nil {
		return *p.rollout
	}
	return nil
}

// event records an action on the resource.
func (p *pass) event(reason, format string, args ...any) {
	p.Events.Eventf(p.cluster, nil, corev1.EventTypeNormal, reason, reason, format, args...)
}

// key names an object in the cluster's namespace.
func (p *pass) key(name string) client.ObjectKey {
	return client.ObjectKey{Namespace: p.cluster.Namespace, Name: name}
}
