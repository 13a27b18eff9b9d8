// Package dial opens the client's TCP connections.
package dial

import (
	"context"
	"net"
	"time"
)

const keepAlive = 12 * time.Second

// Within returns a replacement for net.Dialer.DialContext that is paced, and has the given timeout.
func Within(timeout time.Duration) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		if err := processPacer.wait(ctx); err != nil {
			return nil, &net.OpError{Op: "dial", Net: network, Err: err}
		}
		return (&net.Dialer{KeepAlive: keepAlive}).DialContext(ctx, network, address)
	}
}
