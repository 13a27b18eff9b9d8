package holdfast

import (
	"context"
	"net"
	"net/http"
	"time"

	"github.com/holdfast-dev/holdfast/proto/dial"
)

const (
	connectTimeout  = attemptTimeout << slowest // an attempt with less time gives up by itself (ADR 36)
	pingAfter       = 12 * time.Second          // of silence on a connection; renewals of the usual ttl come sooner
	pingTimeout     = 5 * time.Second
	idleConnTimeout = 90 * time.Second
)

// dialer makes a connection, as net.Dialer.DialContext does.
type dialer = func(ctx context.Context, network, address string) (net.Conn, error)

var dialTCP = dial.Within(connectTimeout)

// dialUntil makes connections that are closed when life ends. net/http closes only those that are idle, and a call
// that was cut short keeps its own busy until a moment after it has returned.
func dialUntil(life context.Context) dialer {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dialTCP(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &boundConn{Conn: conn, unbind: context.AfterFunc(life, func() { _ = conn.Close() })}, nil
	}
}

// boundConn is a connection of dialUntil.
type boundConn struct {
	net.Conn
	unbind func() bool
}

func (c *boundConn) Close() error {
	c.unbind()
	return c.Conn.Close()
}

// defaultHTTP is for everything but batches where there is no TLS; these go direct.
func defaultHTTP(cfg *config, plain bool, dialContext dialer) http.RoundTripper {
	protocols := new(http.Protocols)
	protocols.SetHTTP2(true)
	protocols.SetHTTP1(!plain)
	protocols.SetUnencryptedHTTP2(plain)
	return &http.Transport{
		Proxy:               dial.Proxy,
		DialContext:         dialContext,
		TLSClientConfig:     cfg.tls.Clone(),
		TLSHandshakeTimeout: connectTimeout,
		Protocols:           protocols,
		IdleConnTimeout:     idleConnTimeout,
		HTTP2:               &http.HTTP2Config{SendPingTimeout: pingAfter, PingTimeout: pingTimeout},
	}
}
