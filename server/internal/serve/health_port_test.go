package serve

import (
	"net/http"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/config"
	"github.com/holdfast-dev/holdfast/server/internal/security/pki/pkitest"
)

// HF-13.4
func TestHealthPortServesOnlyHealthChecksWithoutTLS(t *testing.T) {
	InBubble(t, func(t *testing.T) {
		ca, nodes, address := pkitest.NewCA(t), newTestNodes(t, 3), TestNetwork.FreeAddr()
		for _, n := range nodes {
			n.TLS = config.TLS{Dir: ca.Dir(ca.Node("n"))}
		}
		nodes[0].HealthAddr, nodes[0].PublicMetrics, nodes[0].Pprof = address, true, true
		status := func(path string) int {
			response, err := Unpooled.Get("http://" + address + path)
			if err != nil {
				return 0
			}
			defer response.Body.Close()
			return response.StatusCode
		}

		launch(nodes[0])
		waitFor(t, "the node is alive", func() bool { return status("/healthz") == http.StatusOK })
		for path, want := range map[string]int{
			"/readyz": http.StatusServiceUnavailable, "/metrics": http.StatusNotFound, "/debug/pprof/": http.StatusNotFound,
		} {
			if got := status(path); got != want {
				t.Errorf("%s: got status %d, want %d", path, got, want)
			}
		}
		launch(nodes[1:]...)
		waitForCluster(t, nodes...)
		waitFor(t, "the node is ready", func() bool { return status("/readyz") == http.StatusOK })
	})
}
