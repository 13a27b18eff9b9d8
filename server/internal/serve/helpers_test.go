package serve

import (
	"context"
	"net"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/dev/memnet"
	"github.com/holdfast-dev/holdfast/server/internal/poll"
	"github.com/holdfast-dev/holdfast/server/internal/security/pki"
	"github.com/holdfast-dev/holdfast/server/internal/security/pki/pkitest"
)

// The exported names are shared with the tests in package serve_test.

// TestNetwork connects the nodes and clients of all tests that need no network faults.
var TestNetwork = new(memnet.Network)

// Unpooled opens a connection for each request, so that none outlives a bubble.
var Unpooled = &http.Client{Transport: &http.Transport{DialContext: TestNetwork.DialContext, DisableKeepAlives: true}}

// WaitFor lets virtual time pass until a condition holds.
var WaitFor = waitFor

var waitFor = poll.Poller{Interval: 20 * time.Millisecond, Timeout: 20 * time.Second}.Until

// InBubble runs test in virtual time, which starts at a date from which a recovery can derive an epoch.
func InBubble(t *testing.T, test func(*testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)))
		// net/http sleeps before it closes some connections, and time stops when the bubble ends.
		t.Cleanup(func() { time.Sleep(time.Second) })
		test(t)
	})
}

// StartInMemory is like Start, but defaults to TestNetwork and never asks DNS.
func StartInMemory(ctx context.Context, config Config) (*Server, error) {
	if config.Network == nil {
		config.Network = TestNetwork
	}
	if config.lookupHost == nil {
		config.lookupHost = resolving("localhost", "127.0.0.1")
	}
	return Start(ctx, config)
}

// resolving returns a resolver that knows one name.
func resolving(name string, ips ...string) func(context.Context, string) ([]string, error) {
	return func(_ context.Context, host string) ([]string, error) {
		switch {
		case host == name:
			return slices.Clone(ips), nil
		case net.ParseIP(host) != nil:
			return []string{host}, nil
		}
		return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
}

// TLSClient returns an HTTP/2 client on TestNetwork that trusts ca and presents cert.
func TLSClient(t *testing.T, ca *pkitest.CA, cert *pki.Certificate) *http.Client {
	transport := &http.Transport{TLSClientConfig: ca.ClientConfig(cert), ForceAttemptHTTP2: true, DialContext: TestNetwork.DialContext}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}
