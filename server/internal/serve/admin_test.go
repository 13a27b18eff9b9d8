package serve_test

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/dev/memdir"
	"github.com/holdfast-dev/holdfast/server/internal/serve"
)

func TestAdminPort(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		srv := startServer(t)
		newClient(t, srv.URL()).mustAcquire(&v1.AcquireRequest{Name: "a"})
		for path, want := range map[string]string{
			"/healthz": "ok",
			"/readyz":  "ok",
			"/metrics": `holdfast_operations_total{kind="acquire",outcome="granted"} 1`,
		} {
			if status, body := get(t, srv.AdminURL()+path); status != http.StatusOK || !strings.Contains(body, want) {
				t.Errorf("%s: %d %.200s", path, status, body)
			}
		}
	})
}

// A node that is waiting for a cluster must pass liveness probes and fail readiness probes.
func TestAdminPortDuringDiscovery(t *testing.T) {
	serve.InBubble(t, func(t *testing.T) {
		admin := serve.TestNetwork.FreeAddr()
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() {
			_, err := serve.StartInMemory(ctx, serve.Config{
				Dir: memdir.New(t), ClientAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:0", AdminAddr: admin,
				Join: []string{"127.0.0.1:1"}, Logger: slog.New(slog.DiscardHandler),
			})
			ended <- err
		}()
		synctest.Wait()
		for path, want := range map[string]int{
			"/healthz": http.StatusOK, "/readyz": http.StatusServiceUnavailable, "/metrics": http.StatusServiceUnavailable,
		} {
			if status, body := get(t, "http://"+admin+path); status != want {
				t.Errorf("%s: %d %s", path, status, body)
			}
		}
		cancel()
		if err := <-ended; err == nil {
			t.Error("Start succeeded without a cluster to join")
		}
	})
}

func get(t *testing.T, url string) (status int, body string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := serve.Unpooled.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, string(text)
}
