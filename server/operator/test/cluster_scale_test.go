package test

import (
	"errors"
	"fmt"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv1 "k8s.io/api/autoscaling/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/operator/internal/testenv"
)

func TestVotersScaleOneAtATime(t *testing.T) {
	t.Parallel()
	f := startCluster(t, "")
	checkLock := f.holdLock(f.adminToken())
	f.crashAfterWrites()
	f.setDeadline(3)
	wantReplicas := func(want int32) {
		t.Helper()
		if got := *get[appsv1.StatefulSet](f, "holdfast").Spec.Replicas; got != want {
			t.Fatalf("the StatefulSet has %d replicas, want %d", got, want)
		}
	}

	env.Kubelet.SetFault(f.namespace, "holdfast-3", testenv.Unschedulable)
	f.set("replicas: 7")
	f.awaitStalled("ServerDidNotReturn", "holdfast-3 is not ready: 0/3 nodes are available")
	wantReplicas(4)
	f.repair("holdfast-3")
	f.awaitUpToDate()
	if got := f.cluster.Status; got.AvailableVoters != "7/7" || len(got.Connection.Endpoints) != 7 {
		t.Fatalf("the voters are %s at %v, want 7/7 at 7 endpoints", got.AvailableVoters, got.Connection.Endpoints)
	}

	f.fail("holdfast-1")
	f.set("replicas: 3")
	f.awaitStalled("ServerDidNotReturn", "holdfast-1 is not ready")
	wantReplicas(7)
	f.repair("holdfast-1")
	f.awaitUpToDate()
	f.wantStopped("holdfast-6", "holdfast-5", "holdfast-4", "holdfast-3")
	for i, stop := range env.Kubelet.Stops(f.namespace) {
		if want := 6 - i; len(stop.Ready) != want {
			t.Errorf("%s was stopped while %v were ready, want %d servers", stop.Pod, stop.Ready, want)
		}
	}
	if members := f.clusterStatus().GetMembers(); len(members) != 3 {
		t.Errorf("the members are %v, want 3", members)
	}
	checkLock()

	// The old volumes remain, and their servers join again.
	f.claim(6)
	f.operator.CrashAfterWrites.Store(false)
	f.set("replicas: 5")
	f.awaitUpToDate()
	if got := f.cluster.Status.AvailableVoters; got != "5/5" {
		t.Errorf("the voters are %s, want 5/5", got)
	}
	checkLock()
}

func TestGatewaysFollowTheAutoscaler(t *testing.T) {
	t.Parallel()
	f := startCluster(t, "gateways: {enabled: true, replicas: 2}")
	f.crashAfterWrites()
	wantGateways := func(want int32) {
		t.Helper()
		f.awaitUpToDate()
		if got := *get[appsv1.Deployment](f, "holdfast-gateway").Spec.Replicas; got != want {
			t.Fatalf("the Deployment has %d replicas, want %d", got, want)
		}
		testenv.Await(t, func() error {
			var gateways int32
			for _, m := range f.clusterStatus().GetMembers() {
				if m.GetKind() == v1.MemberKind_MEMBER_KIND_GATEWAY && m.GetReachable() {
					gateways++
				}
			}
			if gateways != want {
				return fmt.Errorf("the cluster has %d gateways, want %d", gateways, want)
			}
			return nil
		})
	}

	f.set("gateways: {autoscaling: {enabled: true, maxReplicas: 4}}")
	wantGateways(2)
	autoscaler := get[autoscalingv2.HorizontalPodAutoscaler](f, "holdfast-gateway").Spec
	if autoscaler.MaxReplicas != 4 {
		t.Errorf("the autoscaler has at most %d replicas, want 4", autoscaler.MaxReplicas)
	}
	// There are no metrics, so the test acts as the autoscaler.
	f.must(env.Client.SubResource("scale").Patch(t.Context(), get[appsv1.Deployment](f, autoscaler.ScaleTargetRef.Name),
		client.RawPatch(types.MergePatchType, []byte(`{"spec": {"replicas": 3}}`)), client.WithSubResourceBody(&autoscalingv1.Scale{})))
	f.setDeadline(601)
	wantGateways(3)

	f.set("gateways: {enabled: false, autoscaling: {enabled: false}}")
	f.awaitUpToDate()
	f.must(errors.Join(absent[appsv1.Deployment](f, "holdfast-gateway"), absent[corev1.Service](f, "holdfast-gateway"),
		absent[autoscalingv2.HorizontalPodAutoscaler](f, "holdfast-gateway")))
}
