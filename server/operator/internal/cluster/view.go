package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect/v2"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/operator/internal/chart"
)

const statusTimeout = 5 * time.Second

// view is the state of the servers, as Kubernetes and Holdfast report it.
type view struct {
	// pods are the servers' pods by name, including those that are stopping.
	pods map[string]*corev1.Pod
	// status is the leader's if it has responded. It is nil if no server has, and err then says why.
	status *v1.GetStatusResponse
	err    error
	// node is the server that status came from.
	node holdfastv1connect.ClusterServiceClient

	// The other fields are set once the release is known.
	name         string
	replicas     int32
	set          *appsv1.StatefulSet // nil if it does not exist
	changed      bool                // the status of set does not describe its current spec
	bootstrapped bool
}

// serverLabels selects the servers' pods and claims.
func (p *pass) serverLabels() []client.ListOption {
	return []client.ListOption{
		client.InNamespace(p.cluster.Namespace),
		client.MatchingLabels{chart.NameLabel: "holdfast", chart.InstanceLabel: p.cluster.Name, chart.ComponentLabel: "server"},
	}
}

// observe asks all servers for the cluster's status, and lists their pods.
func (p *pass) observe(ctx context.Context) error {
	p.admin, p.view.err = p.Connector.Connect(ctx, p.cluster)
	if p.admin != nil {
		p.askServers(ctx)
	}
	var pods corev1.PodList
	err := p.Client.List(ctx, &pods, p.serverLabels()...)
	p.view.pods = map[string]*corev1.Pod{}
	for i := range pods.Items {
		p.view.pods[pods.Items[i].Name] = &pods.Items[i]
	}
	return err
}

func (p *pass) askServers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	var mu sync.Mutex // guards p.view
	var wg sync.WaitGroup
	endpoints := p.admin.Nodes()
	errs := make([]error, len(endpoints))
	for i, endpoint := range endpoints {
		wg.Go(func() {
			node := holdfastv1connect.NewClusterServiceClient(endpoint.Client())
			status, err := node.GetStatus(ctx, &v1.GetStatusRequest{})
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err != nil:
				errs[i] = err
			case status.GetHealthy() && status.GetNodeId() == status.GetLeaderId():
				p.view.status, p.view.node = status, node
				cancel()
			case !p.view.status.GetHealthy():
				p.view.status, p.view.node = status, node
			}
		})
	}
	wg.Wait()
	p.view.err = cmp.Or(errs...)
}

// loadServers completes the view with the StatefulSet.
func (p *pass) loadServers(ctx context.Context) error {
	v := &p.view
	v.name = p.want.Servers.Name
	var set appsv1.StatefulSet
	if err := p.Client.Get(ctx, p.key(v.name), &set); err == nil {
		v.set, v.replicas = &set, *set.Spec.Replicas
		return nil
	} else if client.IgnoreNotFound(err) != nil {
		return err
	}
	// The pods outlive a StatefulSet that is being replaced.
	for ordinal := range int32(maxServers) {
		if pod := v.pods[v.podName(ordinal)]; pod != nil && pod.DeletionTimestamp == nil {
			v.replicas = max(minServers, ordinal+1)
		}
	}
	return nil
}

func (v *view) podName(ordinal int32) string { return fmt.Sprintf("%s-%d", v.name, ordinal) }

func (v *view) anyPodReady() bool {
	for _, pod := range v.pods {
		if isReady(pod) {
			return true
		}
	}
	return false
}

// tokenRejected reports whether the servers were started without the operator's admin token.
func (v *view) tokenRejected() bool {
	return v.status == nil && connect.CodeOf(v.err) == connect.CodeUnauthenticated
}

// member returns the reachable member that runs in a pod, or nil. Members whose volume was lost have the same name.
func (v *view) member(pod string) *v1.Member {
	for _, m := range v.status.GetMembers() {
		if m.GetName() == pod && m.GetReachable() && m.GetKind() == v1.MemberKind_MEMBER_KIND_REGULAR {
			return m
		}
	}
	return nil
}

func isVoter(m *v1.Member) bool {
	return m.GetRole() == v1.MemberRole_MEMBER_ROLE_LEADER || m.GetRole() == v1.MemberRole_MEMBER_ROLE_FOLLOWER
}

// omittedVoter returns the last voter that the StatefulSet does not run, or "". A new resource can have fewer
// replicas than the cluster that it continues.
func (v *view) omittedVoter() string {
	for ordinal := int32(maxServers - 1); ordinal >= v.replicas; ordinal-- {
		name := v.podName(ordinal)
		if slices.ContainsFunc(v.status.GetMembers(), func(m *v1.Member) bool { return isVoter(m) && m.GetName() == name }) {
			return name
		}
	}
	return ""
}

// outage is a reason why the cluster has no server to spare.
type outage struct {
	message string
	since   time.Time // zero if unknown
}

// podOutage returns nil if the pods of all servers but one are ready, and no former server has a pod.
func (v *view) podOutage(except string) *outage {
	for ordinal := range int32(maxServers) {
		name := v.podName(ordinal)
		switch pod := v.pods[name]; {
		case name == except, pod == nil && ordinal >= v.replicas:
		case pod == nil:
			return &outage{message: "the pod " + name + " does not exist"}
		case pod.DeletionTimestamp != nil || ordinal >= v.replicas:
			return &outage{message: "the pod " + name + " is stopping"}
		case !isReady(pod):
			return &outage{message: "the pod " + name + " is not ready" + describeProblem(pod), since: readyChanged(pod)}
		}
	}
	return nil
}

// outage returns nil if the cluster is complete and healthy, apart from one server. The pods' readiness
// shows that the servers have caught up, but it is seconds old, so the cluster must also reach them now.
func (v *view) outage(except string) *outage {
	if o := v.podOutage(except); o != nil {
		return o
	}
	if v.status == nil {
		return &outage{message: fmt.Sprintf("no server responds to the operator: %v", v.err)}
	}
	if !v.status.GetHealthy() {
		return &outage{message: "the cluster has no quorum"}
	}
	for ordinal := range v.replicas {
		if name := v.podName(ordinal); name != except && v.member(name) == nil {
			return &outage{message: "the cluster cannot reach " + name}
		}
	}
	for _, m := range v.status.GetMembers() {
		if isVoter(m) && !m.GetReachable() && m.GetName() != except {
			return &outage{message: "the voter " + m.GetNodeId() + " is unreachable"}
		}
	}
	return nil
}

// canSpare reports whether a server may be stopped. That costs nothing if it is down already.
func (v *view) canSpare(pod string) bool {
	return v.status.GetHealthy() && (v.member(pod) == nil && !isReady(v.pods[pod]) || v.outage(pod) == nil)
}

// isReady reports whether a pod, which may be nil, is ready and not stopping.
func isReady(pod *corev1.Pod) bool {
	return pod != nil && pod.DeletionTimestamp == nil && slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}

// readyChanged returns when a pod last became ready or unready.
func readyChanged(pod *corev1.Pod) time.Time {
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodReady {
			return c.LastTransitionTime.Time
		}
	}
	return pod.CreationTimestamp.Time
}

// describeProblem returns what Kubernetes says about a pod that does not work, after ": ", or nothing.
func describeProblem(pod *corev1.Pod) string {
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodScheduled && c.Status == corev1.ConditionFalse {
			return ": " + c.Message
		}
	}
	for _, c := range pod.Status.ContainerStatuses {
		if exit := cmp.Or(c.State.Terminated, c.LastTerminationState.Terminated); exit != nil && exit.ExitCode != 0 {
			return fmt.Sprintf(": exit status %d: %s", exit.ExitCode, exit.Message)
		}
		if waiting := c.State.Waiting; waiting != nil && waiting.Message != "" {
			return ": " + waiting.Reason + ": " + waiting.Message
		}
	}
	return ""
}
