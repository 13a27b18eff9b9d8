package rpc

import (
	"bufio"
	"bytes"
	"context"
	"net"
	"net/http"
	"time"

	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// streamsMax bounds the calls that share one HTTP/2 connection. A call that waits for a lock keeps
// its stream, and a proxy may put the waits of a whole site on one connection, so this is far
// above the usual hundreds; but each stream is a goroutine with its buffers (10 to 20 KiB), so it
// is not without bound either. A Go client that needs more opens another connection by itself.
const streamsMax = 10_000

// NewHTTPServer gives the HTTP server of a port, HTTP/1.1 and HTTP/2 without TLS. It has no limit
// on the time of a response, which waits and streams may take: a connection is given up when it is
// idle, when its request does not come, or when it does not answer a ping.
func NewHTTPServer(handler http.Handler) *http.Server {
	protocols := &http.Protocols{}
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(true)
	return &http.Server{
		Handler:           handler,
		Protocols:         protocols,
		ConnContext:       func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, connKey{}, c) },
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       30 * time.Second, // it ends with the body
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    16 << 10,
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams: streamsMax,
			SendPingTimeout:      30 * time.Second,
			PingTimeout:          10 * time.Second,
			WriteByteTimeout:     sendTimeout,
		},
	}
}

// connKey is the key of a call's connection in its context.
type connKey struct{}

// Buffered gives a listener whose connections read no more often than they must. Without TLS, HTTP/2 reads the head
// and the body of every frame from the socket on its own; here it has a buffer, as HTTP/1.1 has already. That one
// reads on while it serves a request, in a goroutine that notices if the caller goes. An Execute never waits, so
// nobody needs to know; with thousands of clients these are a quarter of all goroutines.
func Buffered(l net.Listener) net.Listener { return bufferedListener{l} }

type bufferedListener struct{ net.Listener }

func (l bufferedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &bufferedConn{Conn: c}, nil
}

type bufferedConn struct {
	net.Conn
	begun  bool
	reader *bufio.Reader // nil: no HTTP/2
	prompt bool          // the request being served is an Execute of HTTP/1.1
}

var (
	postLine    = []byte("POST /")
	executeLine = []byte("POST " + holdfastv1connect.LockServiceExecuteProcedure + " ")
)

func (c *bufferedConn) Read(p []byte) (int, error) {
	if c.reader != nil {
		return c.reader.Read(p)
	}
	if c.prompt && len(p) == 1 { // as that goroutine does
		c.prompt = false
		return 0, nil
	}
	n, err := c.Conn.Read(p)
	if bytes.HasPrefix(p[:n], postLine) {
		c.prompt = bytes.HasPrefix(p[:n], executeLine)
	}
	if !c.begun && n > 0 {
		c.begun = true
		if bytes.HasPrefix(p[:n], []byte("PRI ")) { // no request of HTTP/1.1 begins like this
			c.reader = bufio.NewReaderSize(c.Conn, 4<<10)
		}
	}
	return n, err
}

// CloseWrite lets the server end a connection without cutting off what it has written.
func (c *bufferedConn) CloseWrite() error { return closeWrite(c.Conn) }

func closeWrite(c net.Conn) error {
	if half, ok := c.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}
