package metrics

import (
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

func TestScrapeReportsCountersAndCurrentState(t *testing.T) {
	state := State{Sessions: 2, Grants: 3, Leader: true, ClusterTime: 1500 * time.Millisecond, SnapshotPause: 2 * time.Millisecond}
	m := New("n1", "1.2.3", func() State { return state })
	m.Operations("acquire", "granted", 1)
	m.Operations("acquire", "granted", 1)
	m.Operations("release", "not_holder", 1)
	m.Called("LockService/Acquire", "ok", time.Millisecond)
	m.Called("LockService/Acquire", "unavailable", time.Millisecond)
	m.Called("SessionService/Events", "unavailable", time.Hour)
	m.Parked(2)
	m.Parked(-1)
	m.Applied(&journal.Entry{Commands: make([]lockcmd.Command, 7)})
	state.Waiting, state.Freezes = 4, 5
	state.SuspectedInOneSession, state.SuspectedBetweenSessions = 6, 7

	recorder := httptest.NewRecorder()
	m.Handler().ServeHTTP(recorder, httptest.NewRequest("GET", "/metrics", nil))
	lines := strings.Split(recorder.Body.String(), "\n")
	for _, want := range []string{
		`holdfast_node_info{node="n1",version="1.2.3"} 1`,
		`holdfast_operations_total{kind="acquire",outcome="granted"} 2`,
		`holdfast_operations_total{kind="release",outcome="not_holder"} 1`,
		`holdfast_requests_total{code="ok",method="LockService/Acquire"} 1`,
		`holdfast_request_results_total{result="ok"} 1`,
		`holdfast_request_results_total{result="server_error"} 1`,
		`holdfast_request_results_total{result="client_error"} 0`,
		`holdfast_blocked_requests 1`,
		`holdfast_entry_commands_sum 7`,
		`holdfast_sessions 2`,
		`holdfast_grants 3`,
		`holdfast_waiters 4`,
		`holdfast_freezes 5`,
		`holdfast_suspected_deadlocks{sessions="one"} 6`,
		`holdfast_suspected_deadlocks{sessions="several"} 7`,
		`holdfast_leader 1`,
		`holdfast_has_leader 0`,
		`holdfast_cluster_time_seconds 1.5`,
		`holdfast_snapshot_pause_seconds 0.002`,
	} {
		found := false
		for _, line := range lines {
			found = found || line == want
		}
		if !found {
			t.Errorf("scrape is missing %s", want)
		}
	}
}
