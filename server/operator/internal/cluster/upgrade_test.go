package cluster

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"connectrpc.com/connect/v2"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/operator/internal/chart"
)

// newView describes a cluster with one word for each server, separated by commas. A word starts with "old" or
// "new", for the pod's template, and can continue with these states:
//
//	-leader       it leads the cluster
//	-unready      it is reachable, but has not caught up
//	-unreachable  it has failed, and its pod is still ready
//	-crashed      its container is not running
//	-stopping     its pod is being deleted
//	-missing      it has no pod
func newView(servers string) *view {
	v := &view{
		name: "s", bootstrapped: true, pods: map[string]*corev1.Pod{}, status: &v1.GetStatusResponse{},
		set: &appsv1.StatefulSet{Status: appsv1.StatefulSetStatus{UpdateRevision: "new"}},
	}
	reachable := 0
	for word := range strings.SplitSeq(servers, ",") {
		name := v.podName(v.replicas)
		v.replicas++
		is := func(state string) bool { return strings.Contains(word, state) }
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{appsv1.StatefulSetRevisionLabel: word[:3]}}}
		if !is("crashed") {
			pod.Status.ContainerStatuses = []corev1.ContainerStatus{{State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}}
		}
		if !is("crashed") && !is("unready") {
			pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
		}
		if is("stopping") {
			pod.DeletionTimestamp = new(metav1.Now())
		}
		if !is("missing") {
			v.pods[name] = pod
		}
		member := &v1.Member{
			Name: name, Kind: v1.MemberKind_MEMBER_KIND_REGULAR, Role: v1.MemberRole_MEMBER_ROLE_FOLLOWER,
			Reachable: !is("crashed") && !is("unreachable") && !is("missing"),
		}
		if is("leader") {
			member.Role = v1.MemberRole_MEMBER_ROLE_LEADER
		}
		if member.Reachable {
			reachable++
		}
		v.status.Members = append(v.status.Members, member)
	}
	v.status.Healthy = 2*reachable > int(v.replicas)
	return v
}

func nextRestartName(v *view) string {
	if pod := v.nextRestart(v.byRevision()); pod != nil {
		return pod.Name
	}
	return ""
}

func TestNextRestart(t *testing.T) {
	for servers, want := range map[string]string{
		"new,new-leader,new":                 "",
		"old-leader,old,old":                 "s-2",
		"old,old,old-leader":                 "s-1",
		"old,new,old-leader":                 "s-0",
		"new,new,old-leader":                 "s-2",
		"old-leader,old,new-unready":         "",
		"old-leader,old,new-unreachable":     "",
		"old-leader,old,new-crashed":         "",
		"old-leader,old,old-stopping":        "",
		"old-leader,old,old-missing":         "",
		"old-leader,old-unready,old":         "",
		"old-crashed,old-leader,old":         "s-0",
		"old-leader,old-crashed,new-crashed": "",
		// The template that was reverted is on every pod, and none can become ready alone.
		"old-crashed,old-crashed,new-unready": "s-1",
	} {
		if got := nextRestartName(newView(servers)); got != want {
			t.Errorf("%s: the next restart is %q, want %q", servers, got, want)
		}
	}
}

func TestNextRestartWithoutAStatus(t *testing.T) {
	rejected := connect.NewError(connect.CodeUnauthenticated, "unknown token")
	for _, c := range []struct {
		servers string
		err     error
		want    string
	}{
		{"old,old,old", errors.New("connection refused"), ""},
		{"old,old,old", rejected, "s-2"},
		{"old-unready,old,old", rejected, ""},
		{"new,new,new", rejected, ""},
	} {
		v := newView(c.servers)
		v.status, v.err = nil, c.err
		if got := nextRestartName(v); got != c.want {
			t.Errorf("%s with %v: the next restart is %q, want %q", c.servers, c.err, got, c.want)
		}
	}
}

func TestNoDecisionStopsAWorkingServerWhileAnotherIsDown(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	states := []string{"-unready", "-unreachable", "-crashed", "-stopping", "-missing"}
	stops := 0
	for range 5000 {
		words, failing := make([]string, minServers+random.IntN(maxServers-minServers+1)), map[int32]bool{}
		for i := range words {
			words[i] = []string{"old", "new"}[random.IntN(2)]
			if random.IntN(5) == 0 {
				words[i] += states[random.IntN(len(states))]
				failing[int32(i)] = true
			}
		}
		p := &pass{view: *newView(strings.Join(words, ",")), want: &chart.Release{}}
		p.want.Servers.Spec.Replicas = new(int32(minServers))
		replicas := p.nextReplicas()
		if replicas < p.view.replicas-1 {
			t.Fatalf("%v: scaled to %d servers", words, replicas)
		}
		for ordinal := range p.view.replicas {
			name := p.view.podName(ordinal)
			if name != nextRestartName(&p.view) && ordinal != replicas && !p.view.canSpare(name) || p.view.member(name) == nil {
				continue
			}
			stops++
			if len(failing) > 1 || len(failing) == 1 && !failing[ordinal] {
				t.Fatalf("%v: %s may be stopped", words, name)
			}
		}
	}
	if stops == 0 {
		t.Error("no working server was ever stopped")
	}
}
