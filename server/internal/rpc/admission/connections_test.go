package admission

import (
	"net/http"
	"strconv"
	"testing"
	"testing/synctest"
)

// HF-16.8: a connection with a stream is never idle, so streams must not occupy all connections.
func TestStreamsLeaveConnectionsToOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const maxConns = 40
		budget := NewBudget(0)
		handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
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
		})
		server, address := serveLimited(t, handler, func() int64 { return maxConns }, budget)
		separate := &http.Transport{DialContext: network.DialContext}
		multiplexed := &http.Transport{DialContext: network.DialContext, Protocols: new(http.Protocols)}
		multiplexed.Protocols.SetUnencryptedHTTP2(true)
		// admitted makes calls until one is rejected, and leaves them open.
		admitted := func(transport http.RoundTripper, path string, calls int) int {
			t.Helper()
			for i := range calls {
				request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+path, nil)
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

		streams := admitted(separate, "/greedy", 2*maxConns)
		if streams != 31 {
			t.Errorf("one principal has %d streams, want 31", streams)
		}
		if got := admitted(multiplexed, "/other", 2*maxConns); got != 2*maxConns {
			t.Errorf("another principal has %d streams on one connection, want %d", got, 2*maxConns)
		}
		streams++
		for i := range maxConns {
			synctest.Wait()
			if open := budget.ConnectionStats().Open; open != int64(streams) {
				t.Fatalf("%d connections are open, want %d: those that were rejected are closed", open, streams)
			}
			streams += admitted(separate, "/"+strconv.Itoa(i), 1)
		}
		if streams != maxConns*maxPinnedPercent/100 || admitted(separate, "/", 1) != 1 {
			t.Errorf("streams use %d of %d connections, want room for a short call", streams, maxConns)
		}

		_ = server.Close()
		synctest.Wait()
		if own, total := budget.pinned.add(Tenant{Principal: "/greedy"}, 0); own != 0 || total != 0 {
			t.Errorf("%d connections are still charged, %d of them to one principal", total, own)
		}
	})
}
