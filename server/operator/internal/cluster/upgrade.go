package cluster

import (
	"context"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/operator/api/v1alpha1"
)

// restartServer deletes the next outdated pod, which the StatefulSet recreates from the current template.
// Otherwise it reports what the cluster is waiting for.
func (p *pass) restartServer(ctx context.Context) error {
	v := &p.view
	if v.changed {
		return working("Updating", "waiting for Kubernetes to update the StatefulSet")
	}
	outdated, updated := v.byRevision()
	if pod := v.nextRestart(outdated, updated); pod != nil {
		p.event("Upgrading", "restarting %s", pod.Name)
		return orTask(p.delete(ctx, pod), working("Upgrading", "restarting %s", pod.Name))
	}
	reason := "WaitingForServer"
	switch {
	case v.replicas != *p.want.Servers.Spec.Replicas:
		reason = "Scaling"
	case len(outdated) > 0:
		reason = "Upgrading"
	}
	o := v.outage("")
	if o == nil {
		return nil
	}
	if degraded := meta.FindStatusCondition(p.saved.Conditions, v1alpha1.ConditionDegraded); o.since.IsZero() && degraded != nil &&
		degraded.Status == metav1.ConditionTrue && degraded.Reason == reasonServerUnavailable {
		o.since = degraded.LastTransitionTime.Time
	}
	if p.overdue(o.since) {
		return stalled("ServerDidNotReturn", "no other server will be stopped, because %s", o.message)
	}
	return working(reason, "%s", o.message)
}

// overdue reports whether the progress deadline has passed since a time, which may be zero if it is unknown.
func (p *pass) overdue(since time.Time) bool {
	return !since.IsZero() && time.Since(since) > time.Duration(p.cluster.Spec.ProgressDeadlineSeconds)*time.Second
}

// byRevision divides the servers' pods by whether they have the current template. The highest ordinal comes first.
func (v *view) byRevision() (outdated, updated []*corev1.Pod) {
	for ordinal := v.replicas - 1; ordinal >= 0; ordinal-- {
		switch pod := v.pods[v.podName(ordinal)]; {
		case pod == nil:
		case pod.Labels[appsv1.StatefulSetRevisionLabel] == v.set.Status.UpdateRevision:
			updated = append(updated, pod)
		default:
			outdated = append(outdated, pod)
		}
	}
	return outdated, updated
}

// nextRestart returns the outdated pod to delete now, or nil.
func (v *view) nextRestart(outdated, updated []*corev1.Pod) *corev1.Pod {
	healthy := v.status.GetHealthy()
	// A pod that is down costs no quorum, so it goes first. That is how reverting the values repairs a failed
	// upgrade. It must not get a template with which another pod is failing.
	templateWorks := !slices.ContainsFunc(updated, func(pod *corev1.Pod) bool {
		return !isReady(pod) && (healthy || !hasRunSinceStart(pod))
	})
	complete := len(outdated)+len(updated) == int(v.replicas) && !slices.ContainsFunc(outdated, func(pod *corev1.Pod) bool { return pod.DeletionTimestamp != nil })
	for _, pod := range outdated {
		down := !isReady(pod) && (!v.bootstrapped || !isRunning(pod) || healthy && v.member(pod.Name) == nil)
		if down && complete && (templateWorks || !v.bootstrapped) {
			return pod
		}
	}
	switch {
	case len(outdated) == 0:
		return nil
	case v.tokenRejected() && v.podOutage("") == nil:
		// Once one server has the token, it reports on the others.
		return outdated[0]
	case v.outage("") != nil:
		return nil
	}
	for _, pod := range outdated {
		if v.member(pod.Name).GetRole() != v1.MemberRole_MEMBER_ROLE_LEADER {
			return pod
		}
	}
	return outdated[0] // The leader transfers its role when it is asked to stop.
}

func isRunning(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.ContainerStatuses, func(c corev1.ContainerStatus) bool { return c.State.Running != nil })
}

func hasRunSinceStart(pod *corev1.Pod) bool {
	return isRunning(pod) && !slices.ContainsFunc(pod.Status.ContainerStatuses, func(c corev1.ContainerStatus) bool { return c.RestartCount > 0 })
}
