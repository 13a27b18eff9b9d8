package loadgen

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
)

func TestCheckFileLimit(t *testing.T) {
	for _, c := range []struct {
		config Config
		enough bool
	}{
		{Config{Clients: 5000, Outstanding: 16}, false},
		{Config{Clients: 4900, Outstanding: 16}, true},
		{Config{Clients: 6700, Outstanding: 1, Connections: 10_000}, false},
		{Config{Clients: 10_000, Outstanding: 1, Connections: 100}, true},
		{Config{Scenario: Hold, Clients: 10_000, Outstanding: 100, Connections: 100}, true},
	} {
		err := checkFileLimit(c.config, 20_000)
		if c.enough != (err == nil) {
			t.Errorf("%+v with 20000 files: %v", c.config, err)
		}
		if err != nil && !strings.Contains(err.Error(), "but the limit is 20000: ") {
			t.Errorf("unexpected error message %q", err)
		}
	}
	if limit := openFilesLimit(); limit < 100 {
		t.Errorf("openFilesLimit() = %d, want at least 100", limit)
	}
}

func TestForEachStopsAtFirstError(t *testing.T) {
	var done atomic.Int64
	if err := forEach(t.Context(), 1000, 64, func(context.Context, int) error { done.Add(1); return nil }); err != nil || done.Load() != 1000 {
		t.Errorf("completed %d of 1000 calls: %v", done.Load(), err)
	}
	errBad := errors.New("bad")
	err := forEach(t.Context(), 1000, 64, func(ctx context.Context, i int) error {
		if i == 500 {
			return errBad
		}
		return nil
	})
	if !errors.Is(err, errBad) {
		t.Errorf("got %v, want the callback's error", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := forEach(ctx, 10, 64, func(context.Context, int) error { return nil }); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want context.Canceled", err)
	}
}

func TestPoolSeparatesTraffic(t *testing.T) {
	p := newPools(1, Config{})[0]
	for procedure, want := range map[string]*http.Transport{
		"/holdfast.v1.SessionService/RenewSession":      p.control,
		"/holdfast.v1.SessionService/OpenSession":       p.control,
		"/holdfast.v1.SessionService/Events":            p.data,
		"/behind/proxy/holdfast.v1.LockService/Execute": p.batches,
		"/holdfast.v1.LockService/GetLock":              p.data,
	} {
		if p.transportFor(procedure) != want {
			t.Errorf("%s uses the wrong transport", procedure)
		}
	}
	if !p.batches.Protocols.HTTP1() || p.batches.Protocols.HTTP2() || !p.data.Protocols.UnencryptedHTTP2() {
		t.Errorf("protocols: batches %v, data %v", p.batches.Protocols, p.data.Protocols)
	}
}

func TestPoolsUseDistinctSourceAddresses(t *testing.T) {
	callers := make(chan string, 2)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		host, _, _ := net.SplitHostPort(r.RemoteAddr)
		callers <- host
	}))
	defer server.Close()
	for i, p := range newPools(2, Config{}) {
		response, err := p.batches.RoundTrip(httptest.NewRequestWithContext(t.Context(), http.MethodGet, server.URL, nil))
		if err != nil {
			t.Fatal(err)
		}
		_ = response.Body.Close()
		p.close()
		want := "127.0.0.1"
		if runtime.GOOS == "linux" {
			want = fmt.Sprintf("127.0.1.%d", 1+i)
		}
		if got := <-callers; got != want {
			t.Errorf("pool %d dials from %s, want %s", i, got, want)
		}
	}
}
