package serve_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/holdfasttest"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

// metricValue returns the value of a series without its holdfast_ prefix, or -1 if it is absent.
func metricValue(t *testing.T, s *holdfasttest.Server, series string) float64 {
	t.Helper()
	_, body := get(t, s.AdminURL()+"/metrics")
	for line := range strings.SplitSeq(body, "\n") {
		if text, ok := strings.CutPrefix(line, "holdfast_"+series+" "); ok {
			value, err := strconv.ParseFloat(text, 64)
			if err != nil {
				t.Fatal(err)
			}
			return value
		}
	}
	return -1
}

func TestMetricsFollowAFailover(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		cluster := startCluster(t)
		old := cluster.Leader()
		peer := fmt.Sprintf("{peer=%q}", old.NodeID())
		onLeader := func(series string) float64 { return metricValue(t, cluster.Leader(), series) }
		old.Kill()
		c := newClient(t, cluster.Leader().URL())
		for i := range 10 {
			c.mustAcquire(&v1.AcquireRequest{Name: strconv.Itoa(i)})
		}
		for series, want := range map[string]float64{
			"leader_changes_total":              1,
			"election_duration_seconds_count":   1,
			"replication_lag_entries" + peer:    10,
			"disk_write_duration_seconds_count": 10,
			"commit_index":                      10,
			"voters":                            3,
		} {
			if got := onLeader(series); got < want {
				t.Errorf("%s is %v, want at least %v", series, got, want)
			}
		}
		waitFor(t, "the old leader to be unreachable", func() bool { return onLeader("peer_reachable"+peer) == 0 })
		old.Restart()
		waitFor(t, "the old leader to catch up", func() bool {
			return onLeader("peer_reachable"+peer) == 1 && onLeader("replication_lag_entries"+peer) == 0
		})
	})
}
