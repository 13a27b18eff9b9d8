package redisproxy

import (
	"net/http"
	"net/url"
	"sync/atomic"
	"testing"
	"testing/synctest"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

func TestEndpointsOfTwoClustersAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := startNode(t), startNode(t)
		f := start(t, func(c *Config) { c.Cluster[0] = holdfast.Endpoints(a, b) })
		f.dial().run(`SET k v NX EX 100 -> -ERR ...different clusters...--endpoints...(FORKED)`)
	})
}

// divertingTransport sends all requests to another host, once that is set.
type divertingTransport struct{ host atomic.Pointer[string] }

func (d *divertingTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if host := d.host.Load(); host != nil {
		req = req.Clone(req.Context())
		req.URL.Host = *host
	}
	return direct.RoundTrip(req)
}

func TestAllCredentialsUseOneCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var transport divertingTransport
		f := start(t, func(c *Config) {
			c.Cluster = append(c.Cluster, holdfast.WithTransport(func() http.RoundTripper { return &transport }))
		})
		other, err := url.Parse(startNode(t))
		f.check(err)
		holder := f.dial()
		holder.run(`SET k a NX EX 100 -> +OK`)
		transport.host.Store(&other.Host)
		f.dial().run(`AUTH second -> -ERR ...restart the proxy...(FORKED)`)
		holder.run(`
		GET k -> -ERR ...(FORKED)
		SET orphan a NX EX 100 -> -ERR ...(FORKED)`)
		if _, ok, err := newSDK(t, other.String()).Lock("orphan").TryAcquire(t.Context()); !ok {
			t.Errorf("got ok=false, error %v, want the name to be free in the other cluster", err)
		}
		transport.host.Store(nil)
		f.dial().run(`
		AUTH second -> +OK
		SET k b NX EX 100 -> nil`)
		holder.run(`DEL k -> :1`)
	})
}
