package admission

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"
	"time"
)

// HF-16.8: a connection with a stream is never idle, so streams must not occupy all connections.
func TestStreamsLeaveConnectionsToOthers(t *testing.T) {
	const maxConns = 40
	budget := NewBudget(0)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/" {
			return
		}
		release, rejection := budget.Reserve(r.Context(), Tenant{Principal: r.URL.Path})
		if rejection != nil {
			w.WriteHeader(http.StatusTooManyRequests)
			return
		}
		defer release()
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	}))
	config := server.Config
	config.ConnContext, config.HTTP2, config.Protocols = ConnContext, new(http.HTTP2Config), new(http.Protocols)
	config.Protocols.SetHTTP1(true)
	limit := NewConnectionLimit("test", func() int64 { return maxConns }, budget, slog.New(slog.DiscardHandler))
	server.Listener = limit.Install(config, server.Listener)
	server.Start()
	t.Cleanup(server.Close)

	multiplexed := &http.Transport{Protocols: new(http.Protocols)}
	multiplexed.Protocols.SetUnencryptedHTTP2(true)
	// admitted makes calls until one is rejected, and leaves them open.
	admitted := func(transport http.RoundTripper, path string, calls int) int {
		t.Helper()
		for i := range calls {
			request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL+path, nil)
			response, err := transport.RoundTrip(request)
			if err != nil {
				t.Fatalf("call %d of %s: %v", i, path, err)
			}
			t.Cleanup(func() { _ = response.Body.Close() })
			if response.StatusCode != http.StatusOK {
				return i
			}
		}
		return calls
	}
	waitUntil := func(what string, done func() bool) {
		t.Helper()
		for deadline := time.Now().Add(10 * time.Second); !done(); <-time.After(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatal("timed out waiting until ", what)
			}
		}
	}

	streams := admitted(server.Client().Transport, "/greedy", 2*maxConns)
	if streams != 31 {
		t.Errorf("one principal has %d streams, want 31", streams)
	}
	if got := admitted(multiplexed, "/other", 2*maxConns); got != 2*maxConns {
		t.Errorf("another principal has %d streams on one connection, want %d", got, 2*maxConns)
	}
	streams++
	for i := range maxConns {
		waitUntil("rejected connections are closed", func() bool { return budget.ConnectionStats().Open == int64(streams) })
		streams += admitted(server.Client().Transport, "/"+strconv.Itoa(i), 1)
	}
	if streams != maxConns*maxPinnedPercent/100 || admitted(server.Client().Transport, "/", 1) != 1 {
		t.Errorf("streams use %d of %d connections, want room for a short call", streams, maxConns)
	}

	server.CloseClientConnections()
	waitUntil("no connection is charged", func() bool {
		own, total := budget.pinned.add(Tenant{Principal: "/greedy"}, 0)
		return own == 0 && total == 0
	})
}
