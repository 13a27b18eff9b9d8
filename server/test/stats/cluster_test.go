package stats

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	api "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
	"github.com/holdfast-dev/holdfast/server/internal/poll"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/rpcclient"
	"github.com/holdfast-dev/holdfast/server/test/testbinary"
)

var binary string

func TestMain(m *testing.M) { testbinary.Main(m, &binary) }

func check(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

// startCluster returns a cluster that the caller must stop.
func startCluster(tb testing.TB, nodes int, args ...string) *devcluster.Cluster {
	cluster, err := devcluster.New(devcluster.Config{Binary: binary, Dir: tb.TempDir(), Nodes: nodes, ServerArgs: args, Env: []string{}})
	check(tb, err)
	check(tb, cluster.Start(tb.Context()))
	return cluster
}

// newClient returns a client that the caller must close.
func newClient(tb testing.TB, cluster *devcluster.Cluster) *holdfast.Client {
	client, err := holdfast.New(holdfast.Endpoints(cluster.Endpoints()...), holdfast.WithTTL(5*time.Minute))
	check(tb, err)
	return client
}

var eventually = poll.Poller{Interval: 20 * time.Millisecond, Timeout: time.Minute}.Until

// statsAt reads one node's statistics, without the fields that differ between nodes.
func statsAt(t *testing.T, node *devcluster.Node, stale bool) (resp *v1.GetStatsResponse) {
	t.Helper()
	eventually(t, node.Name+" to know a leader", func() bool {
		var err error
		resp, err = api.NewStatsServiceClient(rpcclient.New(http.DefaultClient, node.ClientURL)).
			GetStats(t.Context(), &v1.GetStatsRequest{Prefix: "jobs", Window: durationpb.New(time.Hour), Stale: stale})
		if connect.CodeOf(err) != connect.CodeUnavailable {
			check(t, err)
		}
		return err == nil
	})
	resp.NodeId, resp.EndTime, resp.Cluster = "", nil, nil
	return resp
}

// metric returns the value of a series without labels.
func metric(t *testing.T, node *devcluster.Node, name string) float64 {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, node.AdminURL+"/metrics", nil)
	check(t, err)
	resp, err := http.DefaultClient.Do(req)
	check(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	check(t, err)
	return numberAfter(t, body, "\n"+name+" ")
}

func numberAfter(tb testing.TB, text []byte, label string) (value float64) {
	tb.Helper()
	_, rest, _ := strings.Cut(string(text), label)
	if _, err := fmt.Sscan(rest, &value); err != nil {
		tb.Fatalf("no number after %q: %v", label, err)
	}
	return value
}
