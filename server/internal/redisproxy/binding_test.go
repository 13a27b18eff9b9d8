package redisproxy

import (
	"net/http"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/holdfasttest"
)

func TestEndpointsOfTwoClustersAreRefused(t *testing.T) {
	a, b := holdfasttest.Start(t), holdfasttest.Start(t)
	f := start(t, func(c *Config) { c.Cluster = []holdfast.Option{holdfast.Endpoints(a.URL(), b.URL())} })
	f.dial().run(`SET k v NX EX 100 -> -ERR ...different clusters...--endpoints...(FORKED)`)
}

// divertingTransport sends all requests to another host, once that is set.
type divertingTransport struct{ host atomic.Pointer[string] }

func (d *divertingTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if host := d.host.Load(); host != nil {
		req = req.Clone(req.Context())
		req.URL.Host = *host
	}
	return http.DefaultTransport.RoundTrip(req)
}

func TestAllCredentialsUseOneCluster(t *testing.T) {
	var transport divertingTransport
	f := start(t, func(c *Config) {
		c.Timeout = 2 * time.Second
		c.Cluster = append(c.Cluster, holdfast.WithTransport(func() http.RoundTripper { return &transport }))
	})
	other, err := url.Parse(holdfasttest.Start(t).URL())
	f.check(err)
	holder := f.dial()
	holder.run(`SET k a NX EX 100 -> +OK`)
	transport.host.Store(&other.Host)
	f.dial().run(`AUTH second -> -ERR ...restart the proxy...(FORKED)`)
	holder.run(`
		GET k -> -ERR ...(FORKED)
		SET orphan a NX EX 100 -> -ERR ...(FORKED)`)
	sdk, err := holdfast.New(holdfast.Endpoints(other.String()))
	f.check(err)
	defer sdk.Close(t.Context(), holdfast.ReleaseLocks())
	if _, ok, err := sdk.Lock("orphan").TryAcquire(t.Context()); !ok {
		t.Errorf("got ok=false, error %v, want the name to be free in the other cluster", err)
	}
	transport.host.Store(nil)
	f.dial().run(`
		AUTH second -> +OK
		SET k b NX EX 100 -> nil`)
	holder.run(`DEL k -> :1`)
}
