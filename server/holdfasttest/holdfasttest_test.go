package holdfasttest_test

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/holdfasttest"
)

// acquire sends a JSON Acquire request and returns the response body.
func acquire(t *testing.T, url, name string) string {
	t.Helper()
	response, err := http.Post(url+"/holdfast.v1.LockService/Acquire", "application/json",
		strings.NewReader(`{"name":"`+name+`"}`))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

func TestServerKeepsLocksAcrossRestart(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	srv := holdfasttest.Start(t, holdfasttest.WithLog(&log, 0))
	if got := acquire(t, srv.URL(), "a"); !strings.Contains(got, `"outcome":"OUTCOME_GRANTED"`) {
		t.Error(got)
	}
	srv.Stop()
	srv.Restart()
	if got := acquire(t, srv.URL(), "a"); !strings.Contains(got, `"outcome":"OUTCOME_HELD"`) {
		t.Error(got)
	}
	srv.Stop()
	if !strings.Contains(log.String(), "became leader") || strings.Contains(log.String(), "level=DEBUG") {
		t.Error(log.String())
	}
}

// HF-6.2: a cluster that has lost all its data is a new one, and still continues above the old tokens.
func TestTokensStartAtTheClock(t *testing.T) {
	t.Parallel()
	for range 2 {
		before := time.Now().UnixMicro()
		var response struct {
			Grant struct {
				Token int64 `json:",string"`
			}
		}
		err := json.Unmarshal([]byte(acquire(t, holdfasttest.Start(t).URL(), "a")), &response)
		if token, after := response.Grant.Token, time.Now().UnixMicro(); err != nil || token <= before || token > after {
			t.Errorf("got token %d (%v), want one between %d and %d", token, err, before, after)
		}
	}
}

func TestClusterSurvivesLeaderKill(t *testing.T) {
	t.Parallel()
	cluster := holdfasttest.StartCluster(t, 3)
	if got := acquire(t, cluster.Follower().URL(), "a"); !strings.Contains(got, `"outcome":"OUTCOME_GRANTED"`) {
		t.Error(got)
	}
	leader := cluster.Leader()
	leader.Kill()
	if got := acquire(t, cluster.Leader().URL(), "a"); !strings.Contains(got, `"outcome":"OUTCOME_HELD"`) {
		t.Error(got)
	}
	if follower := cluster.Follower(); follower == leader || follower.IsLeader() {
		t.Errorf("%s is not a running follower", follower.NodeID())
	}
	leader.Restart()
	cluster.WaitReady()
	for _, url := range cluster.URLs() {
		if got := acquire(t, url, "a"); !strings.Contains(got, `"outcome":"OUTCOME_HELD"`) {
			t.Error(got)
		}
	}
}

// Readiness requires a quorum, so Restart must start all servers before it waits for any.
func TestClusterRestartAfterQuorumLoss(t *testing.T) {
	t.Parallel()
	cluster := holdfasttest.StartCluster(t, 3)
	acquire(t, cluster.Leader().URL(), "a")
	cluster.Servers()[0].Kill()
	cluster.Servers()[1].Kill()
	cluster.Restart()
	for _, url := range cluster.URLs() {
		if got := acquire(t, url, "a"); !strings.Contains(got, `"outcome":"OUTCOME_HELD"`) {
			t.Error(got)
		}
	}
}

func BenchmarkStart(b *testing.B) {
	for b.Loop() {
		holdfasttest.Start(b).Kill()
	}
}
