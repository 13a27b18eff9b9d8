package serve

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// The policy names token:billing in a quota, but not token:crawler.
const overloadPolicy = `{"policy":{"quotas":[{"principal":"token:billing","maxSessions":1000}],"roles":[
	{"name":"m","subjects":["token:monitor"],"rules":[{"actions":["monitor"]}]},
	{"name":"l","subjects":["token:crawler","token:billing"],"rules":[{"actions":["lock"],"namespace":"*"}]}]}}`

// overload gives a node a queueing delay of 400ms, and opens sessions there for 12s. Three quarters of the calls come
// from token:crawler, and the others from token:billing. It returns the number of refusals.
func (w *ward) overload(i int) (refused int) {
	w.call(wardToken, "AuthService/SetPolicy", overloadPolicy)
	crawler, billing := w.createToken("crawler", "7776000s").GetSecret(), w.createToken("billing", "7776000s").GetSecret()
	time.Sleep(10 * time.Second) // until the administrator's load is forgotten
	w.nodes[i].delay.Store(400)
	defer w.nodes[i].delay.Store(0)
	for range 20 {
		for _, token := range []string{crawler, crawler, crawler, billing} {
			if out, status := w.post(i, token, "SessionService/OpenSession", `{"namespace":"jobs"}`); status == http.StatusTooManyRequests {
				refused++
			} else if status != http.StatusOK {
				w.t.Fatalf("OpenSession: %s", out)
			}
			time.Sleep(150 * time.Millisecond)
		}
	}
	return refused
}

// scrape returns a node's metrics in the text format.
func (w *ward) scrape(i int) string {
	recorder := httptest.NewRecorder()
	w.nodes[i].server.metrics.Handler().ServeHTTP(recorder, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	return recorder.Body.String()
}

func (w *ward) wantSeries(i int, series string, low, high float64) {
	w.t.Helper()
	_, rest, _ := strings.Cut(w.scrape(i), "\n"+series+" ")
	value, _, _ := strings.Cut(rest, "\n")
	if got, err := strconv.ParseFloat(value, 64); err != nil || got < low || got > high {
		w.t.Errorf("%s on n%d is %q, want %v to %v", series, i, value, low, high)
	}
}

func (w *ward) wantOverloaded(want ...string) {
	w.t.Helper()
	var status v1.GetStatusResponse
	w.must(protojson.Unmarshal(w.call(wardToken, "ClusterService/GetStatus", "{}"), &status))
	var got []string
	for _, m := range status.GetMembers() {
		if m.GetHealth().GetOverloaded() {
			got = append(got, m.GetName())
		}
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		w.t.Errorf("the overloaded members are %v, want %v", got, want)
	}
}

// HF-10.10, HF-26.9
func TestOverloadIsReportedUntilItEnds(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		w := startWard(t, 3, withoutTLS)
		monitor := w.createToken("monitor", "7776000s").GetSecret()
		refused := float64(w.overload(1))

		// The leader decides, but the queue is on the follower.
		w.wantOverloaded("n0")
		w.wantSeries(0, "holdfast_overloaded_ratio", 0.3, 0.6)
		w.wantSeries(0, "holdfast_queueing_delay_seconds", 0, 0)
		w.wantSeries(1, "holdfast_queueing_delay_seconds", 0.15, 0.4)
		w.wantSeries(0, `holdfast_overload_refusals_total{kind="session"}`, refused, refused)
		w.wantSeries(0, `holdfast_overload_refusals_total{kind="acquire"}`, 0, 0)
		w.wantSeries(0, `holdfast_principal_load_ratio{quota="",rank="1"}`, 0.7, 0.8)
		w.wantSeries(0, `holdfast_principal_load_ratio{quota="token:billing",rank="2"}`, 0.2, 0.3)
		if strings.Contains(w.scrape(0), "crawler") {
			t.Error("the metrics name token:crawler, which has no quota")
		}
		if got := w.diagnoseAs(monitor); !got.has("warning load: ... a principal (7...%), token:billing (2") || got.has("...crawler") {
			t.Errorf("without the audit action: got %q, want a finding that names only token:billing", got)
		}

		time.Sleep(21 * time.Second)
		w.want("ok load")
		w.wantOverloaded()
	})
}
