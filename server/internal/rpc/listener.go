package rpc

import (
	"context"
	"net"
	"net/http"
	"time"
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

func closeWrite(c net.Conn) error {
	if half, ok := c.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}
