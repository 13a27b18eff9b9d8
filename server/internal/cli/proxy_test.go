package cli

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"
)

// scriptConnectProxy starts a forward proxy that tunnels every CONNECT to the server of tls-proxy,
// and sets https_proxy to it.
func scriptConnectProxy(ts *testscript.TestScript, _ bool, _ []string) {
	target := strings.TrimPrefix(ts.Getenv("PROXY"), "https://")
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		client, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer client.Close()
		server, err := net.Dial("tcp", target)
		if err != nil {
			return
		}
		defer server.Close()
		_, _ = io.WriteString(client, "HTTP/1.1 200 OK\r\n\r\n")
		go func() { _, _ = io.Copy(client, server) }()
		_, _ = io.Copy(server, client)
	}))
	ts.Defer(proxy.Close)
	ts.Setenv("https_proxy", proxy.URL)
}
