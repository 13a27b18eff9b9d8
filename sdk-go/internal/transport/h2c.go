package transport

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
)

// h2cTransport explains the failure of plaintext HTTP/2 if the endpoint responds in HTTP/1, as a TLS
// port does. The error from net/http depends on whether it had already sent the request.
type h2cTransport struct {
	*http.Transport
	sawHTTP1 atomic.Bool // describes the latest connection
}

func newH2CTransport(base *http.Transport) *h2cTransport {
	t, dial := &h2cTransport{Transport: base}, base.DialContext
	base.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			t.sawHTTP1.Store(false)
			return nil, err
		}
		return &h2cConn{Conn: conn, sawHTTP1: &t.sawHTTP1}, nil
	}
	return t
}

func (t *h2cTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := t.Transport.RoundTrip(req)
	if err != nil && t.sawHTTP1.Load() {
		err = fmt.Errorf("%w: %w", apierror.ErrNoH2C, err)
	}
	return resp, err
}

type h2cConn struct {
	net.Conn
	sawHTTP1 *atomic.Bool // nil after the first Read
}

func (c *h2cConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.sawHTTP1 != nil {
		c.sawHTTP1.Store(bytes.HasPrefix(p[:n], []byte("HTTP/1")))
		c.sawHTTP1 = nil
	}
	return n, err
}
