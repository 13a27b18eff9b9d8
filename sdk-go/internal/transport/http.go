package transport

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/dial"
)

// MaxBatchesInFlight is the number of concurrent batches per session. Each needs its own HTTP/1.1
// connection, so the batch pool keeps this many open.
const MaxBatchesInFlight = 2

const (
	dialTimeout = AttemptTimeout << MaxTimeoutLevel // as long as the longest attempt

	pingInterval = 12 * time.Second // renewals at the default TTL come sooner, so pings are rare
	pingTimeout  = 5 * time.Second

	// Both idle timeouts are below the server's 2 minutes, so a request does not race with the server
	// closing its connection.
	idleConnTimeout      = 90 * time.Second
	batchIdleConnTimeout = 30 * time.Second

	batchBufferBytes = 8 << 10 // per connection and direction; holds roughly 100 operations
)

// keyExchanges are the defaults of crypto/tls. Unless they are listed, it also generates a P-384 key share for each
// handshake, which takes a quarter of the client's time and which no node uses.
var keyExchanges = []tls.CurveID{
	tls.X25519MLKEM768, tls.SecP256r1MLKEM768, tls.SecP384r1MLKEM1024, tls.CurveP384, tls.CurveP521, tls.X25519, tls.CurveP256,
}

// newRoundTripper creates a connection pool. Batches use HTTP/1.1, because they need no multiplexing
// and net/http spends less CPU on it. Other RPCs use HTTP/2, which is negotiated over TLS and assumed
// in plaintext.
func (t *Transport) newRoundTripper(ep *Endpoint, kind PoolKind) http.RoundTripper {
	if t.cfg.Network != nil {
		return t.cfg.Network
	}
	if t.cfg.NewRoundTripper != nil {
		return t.cfg.NewRoundTripper()
	}
	rt := &http.Transport{
		Proxy:               dial.Proxy,
		DialContext:         t.dialer(ep),
		TLSClientConfig:     t.tlsConfig().Clone(),
		TLSHandshakeTimeout: dialTimeout,
		DisableCompression:  true,
		Protocols:           new(http.Protocols),
	}
	if config := rt.TLSClientConfig; config != nil && len(config.CurvePreferences) == 0 {
		config.CurvePreferences = keyExchanges
	}
	if t.cfg.Generic != nil {
		t.cfg.Generic.configure(rt)
		return rt
	}
	if kind == BatchPool {
		rt.Protocols.SetHTTP1(true)
		if rt.TLSClientConfig != nil {
			rt.TLSClientConfig.NextProtos = nil // the user's configuration may offer h2
		}
		rt.MaxIdleConnsPerHost = MaxBatchesInFlight
		rt.IdleConnTimeout = batchIdleConnTimeout
		rt.ReadBufferSize, rt.WriteBufferSize = batchBufferBytes, batchBufferBytes
		return bufferedBodyTransport{rt}
	}
	rt.Protocols.SetHTTP2(true)
	rt.Protocols.SetHTTP1(usesTLS(ep.URL))
	rt.Protocols.SetUnencryptedHTTP2(!usesTLS(ep.URL))
	rt.IdleConnTimeout = idleConnTimeout
	rt.HTTP2 = &http.HTTP2Config{SendPingTimeout: pingInterval, PingTimeout: pingTimeout}
	if !usesTLS(ep.URL) {
		return newH2CTransport(rt)
	}
	return rt
}

// bufferedBodyTransport passes request bodies to net/http as a bytes.Reader. For a reader that might
// block, such as Connect's, net/http flushes the headers first, which costs a second packet per batch.
type bufferedBodyTransport struct{ *http.Transport }

func (t bufferedBodyTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.ContentLength <= 0 {
		return t.Transport.RoundTrip(req)
	}
	body := make([]byte, req.ContentLength)
	_, err := io.ReadFull(req.Body, body)
	if err := errors.Join(err, req.Body.Close()); err != nil {
		return nil, err
	}
	buffered := *req
	buffered.Body = io.NopCloser(bytes.NewReader(body))
	return t.Transport.RoundTrip(&buffered)
}

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// newDialer wraps dialTCP, and returns a function that closes all its connections. net/http can close
// only idle connections, and that of a cancelled RPC stays busy for a moment after the RPC returns.
func newDialer(dialTCP dialFunc) (_ dialFunc, closeAll func()) {
	lifetime, closeAll := context.WithCancel(context.Background())
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dialTCP(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &trackedConn{Conn: conn, untrack: context.AfterFunc(lifetime, func() { _ = conn.Close() })}, nil
	}, closeAll
}

type trackedConn struct {
	net.Conn
	untrack func() bool
}

func (c *trackedConn) Close() error {
	c.untrack()
	return c.Conn.Close()
}
