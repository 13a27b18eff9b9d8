package admission

import (
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

// During a burst, an unthrottled goroutine must be scheduled after a few readers, not after all.
func TestReadThrottleYieldsToOtherGoroutines(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const readers = 10_000
	throttle := &Throttle{}
	var admitted atomic.Int64
	longestRun := int64(0)
	start := make(chan struct{}) // releases the readers together
	var wg sync.WaitGroup
	for range readers {
		wg.Go(func() {
			<-start
			throttle.Wait()
			admitted.Add(1)
		})
	}
	close(start)
	for before := int64(0); before < readers; {
		runtime.Gosched()
		now := admitted.Load()
		longestRun = max(longestRun, now-before)
		before = now
	}
	wg.Wait()
	if longestRun > readers/10 {
		t.Errorf("%d reads were admitted in one scheduler round, want about %d", longestRun, readsPerRound)
	}
}

// Handlers must see the TLS state, whichever of the two listeners is outermost.
func TestThrottledListenerPreservesTLS(t *testing.T) {
	fixture := httptest.NewTLSServer(nil) // provides a certificate and a client that trusts it
	defer fixture.Close()
	for name, wrap := range map[string]func(net.Listener) net.Listener{
		"TLS outermost":      func(l net.Listener) net.Listener { return tls.NewListener(new(Throttle).Listener(l), fixture.TLS) },
		"throttle outermost": func(l net.Listener) net.Listener { return new(Throttle).Listener(tls.NewListener(l, fixture.TLS)) },
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				if r.TLS == nil {
					t.Error("Request.TLS is nil")
				}
			}))
			server.Listener = wrap(server.Listener)
			server.Start()
			defer server.Close()
			resp, err := fixture.Client().Get("https://" + server.Listener.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			_ = resp.Body.Close()
		})
	}
}
