package test

import (
	"context"
	"fmt"
	"slices"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/operator/api/v1alpha1"
	"github.com/holdfast-dev/holdfast/server/operator/internal/testenv"
)

func TestUpgradeTakesOneServerAtATimeAndTheLeaderLast(t *testing.T) {
	t.Parallel()
	f := startCluster(t, "")
	checkLock := f.holdLock(f.adminToken())
	// A StatefulSet would start with the highest ordinal.
	leader := f.cluster.Status.Voters[2].NodeID
	var term uint64
	testenv.Await(t, func() error {
		if status := f.clusterStatus(); status.GetLeaderId() == leader {
			term = status.GetTerm()
			return nil
		}
		callCluster(f, func(ctx context.Context, c holdfastv1connect.ClusterServiceClient) (*v1.TransferLeadershipResponse, error) {
			return c.TransferLeadership(ctx, &v1.TransferLeadershipRequest{NodeId: leader})
		})
		return fmt.Errorf("%s is not the leader", leader)
	})

	f.crashAfterWrites()
	f.set("image: {tag: next}")
	f.awaitUpToDate()
	for _, name := range []string{"holdfast-0", "holdfast-1", "holdfast-2"} {
		f.must(f.runs(name, "holdfast:next"))
	}
	// On an overloaded machine, a further election can change which server leads. TestNextRestart has no such doubt.
	if stopped, elections := f.stopped(), f.clusterStatus().GetTerm()-term; len(stopped) != 3 || elections == 1 && stopped[2] != "holdfast-2" {
		t.Errorf("the stopped pods are %v after %d elections, want each once and holdfast-2 last", stopped, elections)
	}
	f.wantOneAtATime(0)
	checkLock()
}

func TestUpgradeStopsWhenAServerDoesNotReturn(t *testing.T) {
	t.Parallel()
	f := startCluster(t, "")
	checkLock := f.holdLock(f.adminToken())
	f.crashAfterWrites()
	f.setDeadline(3)

	f.set("image: {tag: " + testenv.CrashingTag + "}")
	f.awaitStalled("ServerDidNotReturn", "this image cannot run a server")
	f.awaitCondition(v1alpha1.ConditionReady, metav1.ConditionTrue, "Quorum", "")
	stopped := f.stopped()
	if len(stopped) != 1 {
		t.Fatalf("the stopped pods are %v, want one", stopped)
	}
	checkLock()

	// Reverting the values restarts only that server.
	f.set(`image: {tag: ""}`)
	f.awaitUpToDate()
	f.wantStopped(stopped[0], stopped[0])

	// While a server is down, the others keep running.
	f.fail("holdfast-0")
	f.set("image: {tag: next}")
	testenv.Await(t, func() error {
		if !slices.Contains(f.stopped()[2:], "holdfast-0") {
			return fmt.Errorf("the stopped pods are %v, want holdfast-0 too", f.stopped())
		}
		return nil
	})
	f.setDeadline(4)
	f.awaitStalled("ServerDidNotReturn", "holdfast-0 is not ready")
	f.wantStopped(stopped[0], stopped[0], "holdfast-0")
	f.repair("holdfast-0")
	f.awaitUpToDate()
	f.wantOneAtATime(3)
	checkLock()
}
