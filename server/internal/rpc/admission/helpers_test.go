package admission

import (
	"log/slog"
	"net/http"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/dev/memnet"
)

var network memnet.Network

// serveLimited serves HTTP/1 and HTTP/2 in memory, behind a ConnectionLimit, and returns the address too.
func serveLimited(t *testing.T, handler http.Handler, maxConns func() int64, budget *Budget) (*http.Server, string) {
	listener, err := network.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: handler, ConnContext: ConnContext, HTTP2: new(http.HTTP2Config), Protocols: new(http.Protocols)}
	server.Protocols.SetHTTP1(true)
	limited := NewConnectionLimit("test", maxConns, budget, slog.New(slog.DiscardHandler)).Install(server, listener)
	go func() { _ = server.Serve(limited) }()
	t.Cleanup(func() { _ = server.Close() })
	return server, listener.Addr().String()
}
