package serve

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/admission"
)

// HF-10.14
func TestBusyLeaderNamesItsReadyFollowers(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		var delay atomic.Int64
		w := startWard(t, 3, func(w *ward) {
			withoutTLS(w)
			w.nodes[0].cpuDelay = func(*admission.Throttle) time.Duration { return time.Duration(delay.Load()) }
		})
		w.client.Transport.(*http.Transport).DisableKeepAlives = false
		defer w.client.CloseIdleConnections()
		time.Sleep(10 * time.Second) // until the followers vote
		sessions := make([]v1.OpenSessionResponse, 40)
		for i := range sessions {
			w.must(protojson.Unmarshal(w.call(wardToken, "SessionService/OpenSession", `{"ttl":"3600s"}`), &sessions[i]))
		}
		request := 0
		// expect sends a batch from each session to a node once a second, and checks the URLs that the last round names.
		expect := func(when string, node, seconds int, want ...string) {
			t.Helper()
			named := map[string]bool{}
			for range seconds {
				clear(named)
				request++
				for i := range sessions {
					out, status := w.post(node, wardToken, "LockService/Execute", fmt.Sprintf(
						`{"sessionId":"%d","operations":[{"acquire":{"name":"%d-%d","requestId":"%[3]d"}}]}`, sessions[i].GetSessionId(), i, request))
					var resp v1.ExecuteResponse
					if status != http.StatusOK || protojson.Unmarshal(out, &resp) != nil {
						t.Fatalf("Execute: %s", out)
					}
					named[resp.GetCluster().GetPreferredEndpoint()] = true
				}
				time.Sleep(time.Second)
			}
			if got := slices.Sorted(maps.Keys(named)); !slices.Equal(got, want) {
				t.Errorf("%s: the responses name %q, want %q", when, got, want)
			}
		}
		first, second := w.nodes[1].server.ClientURL(), w.nodes[2].server.ClientURL()

		expect("calm", 0, 3, "")
		delay.Store(int64(20 * time.Millisecond))
		expect("busy", 0, 5, first, second)
		expect("forwarded", 1, 1, first, second)
		w.nodes[2].server.Kill()
		expect("with a dead follower", 0, 7, "", first)
		time.Sleep(3 * time.Second)
		expect("after a quiet period", 1, 1, "")
	})
}
