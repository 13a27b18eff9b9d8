package stats

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	api "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
)

// HF-19.1, HF-19.3: a hold and a wait span the leader's death, and all nodes report the same figures.
func TestStatisticsSurviveFailover(t *testing.T) {
	cluster, ctx := startCluster(t, 3), t.Context()
	defer cluster.Stop(ctx)
	client := newClient(t, cluster)
	nothing := func(context.Context, *holdfast.Handle) error { return nil }
	slow := client.Lock("jobs/slow")
	held, err := slow.Acquire(ctx, holdfast.WithMetadata("import"))
	check(t, err)
	round := func() { // 12 requests
		for range 10 {
			check(t, client.Lock("jobs/quick").Do(ctx, nothing))
		}
		if _, ok, err := slow.TryAcquire(ctx); ok || err != nil {
			t.Fatalf("TryAcquire of a held lock: %v, %v", ok, err)
		}
		if _, err := slow.Acquire(ctx, holdfast.WithWaitLimit(500*time.Millisecond)); !errors.Is(err, holdfast.ErrWaitLimit) {
			t.Fatalf("Acquire of a held lock: %v", err)
		}
	}
	round()
	waited := make(chan error, 1)
	go func() { waited <- slow.Do(ctx, nothing) }()
	counted := 0.0
	for _, node := range cluster.Nodes {
		eventually(t, "the waiter", func() bool { return statsAt(t, node, false).GetTotal().GetActivity().GetRequests() == 14 })
		statsAt(t, node, false) // its barrier follows the entry, so the metrics have seen that too
		counted += metric(t, node, "holdfast_lock_requests_total")
	}
	if counted != 14 {
		t.Errorf("the metrics of all nodes add up to %v requests, want 14", counted)
	}

	leader := -1
	eventually(t, "a leader", func() bool {
		leader = slices.IndexFunc(cluster.Nodes, func(n *devcluster.Node) bool { return metric(t, n, "holdfast_leader") == 1 })
		return leader >= 0
	})
	killed, survivor := cluster.Nodes[leader], cluster.Nodes[(leader+1)%3]
	killed.Kill()
	round()
	check(t, held.Release(ctx))
	check(t, <-waited)
	check(t, client.Close(ctx))
	check(t, killed.Start())
	check(t, killed.WaitReady(ctx))

	report := statsAt(t, survivor, false)
	verifyScript(t, report)
	for _, node := range cluster.Nodes {
		if got := statsAt(t, node, false); !proto.Equal(got, report) {
			t.Errorf("%s reports %v, want %v", node.Name, got, report)
		}
	}
	if got := metric(t, killed, "holdfast_lock_requests_total"); got != 0 {
		t.Errorf("the restarted node counted %v replayed requests", got)
	}
	killed.Kill()
	cluster.Nodes[(leader+2)%3].Kill()
	verifyScript(t, statsAt(t, survivor, true))
}

func verifyScript(t *testing.T, report *v1.GetStatsResponse) {
	t.Helper()
	got := report.GetTotal().GetActivity()
	want := &v1.LockActivity{
		Accuracy: v1.StatsAccuracy_STATS_ACCURACY_EXACT, Requests: 26, Acquisitions: 22, Contended: 5, Refused: 2, Timeouts: 2, MaxQueueLength: 2,
		WaitTime: got.GetWaitTime(), HoldTime: got.GetHoldTime(),
	}
	if !proto.Equal(got, want) || got.GetWaitTime().GetCount() != 3 || got.GetHoldTime().GetCount() != 22 || report.GetTruncated() {
		t.Errorf("the activity is %v, want %v with 3 waits and 22 holds", got, want)
	}
	blocker := report.GetWorstBlockers()[0]
	if blocker.GetMetadata() != "import" || !proto.Equal(blocker.GetBlockedTime(), got.GetWaitTime().GetTotal()) {
		t.Errorf("the worst blocker is %v, want the import with all waiting time", blocker)
	}
}

// HF-19.7.
func TestDisabledStatisticsKeepTheMetrics(t *testing.T) {
	cluster, ctx := startCluster(t, 1, "--stats-enabled=false"), t.Context()
	defer cluster.Stop(ctx)
	client := newClient(t, cluster)
	_, err := client.Lock("a").Acquire(ctx)
	check(t, err)
	_, err = api.NewStatsServiceClient(rpcclient.New(http.DefaultClient, cluster.Nodes[0].ClientURL)).GetStats(ctx, &v1.GetStatsRequest{})
	if connect.CodeOf(err) != connect.CodeInvalidArgument || !strings.Contains(err.Error(), "disabled") {
		t.Errorf("Stats returned %v, want an error that says that they are disabled", err)
	}
	if got := metric(t, cluster.Nodes[0], "holdfast_lock_requests_total"); got != 1 {
		t.Errorf("counted %v requests, want 1", got)
	}
	check(t, client.Close(ctx, holdfast.ReleaseLocks()))
}
