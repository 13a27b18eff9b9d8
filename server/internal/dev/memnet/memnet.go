// Package memnet is an in-memory network for tests. A goroutine that waits for a socket keeps the clock of
// testing/synctest from advancing, and one that waits for this network does not. Whole nodes can thus run
// in virtual time.
package memnet

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"syscall"
)

// A connection buffers up to maxChunks reads of chunkBytes in each direction.
const (
	chunkBytes = 4 << 10
	maxChunks  = 1024
)

// Network connects listeners and dialers by address. The zero value is ready to use. It is safe for
// concurrent use.
type Network struct {
	listeners sync.Map // by address
}

// Listen is like net.Listen. The address must be an IP address with a nonzero port.
func (n *Network) Listen(_, address string) (net.Listener, error) {
	parsed, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, err
	}
	l := &listener{addr: net.TCPAddrFromAddrPort(parsed), conns: make(chan net.Conn), closed: make(chan struct{})}
	l.unbind = sync.OnceFunc(func() {
		n.listeners.Delete(address)
		close(l.closed)
	})
	if _, taken := n.listeners.LoadOrStore(address, l); taken {
		return nil, fmt.Errorf("listen on %s: %w", address, syscall.EADDRINUSE)
	}
	return l, nil
}

// DialContext is like net.Dialer.DialContext, but blocks until the connection is accepted.
func (n *Network) DialContext(ctx context.Context, _, address string) (net.Conn, error) {
	refused := fmt.Errorf("dial %s: %w", address, syscall.ECONNREFUSED)
	found, _ := n.listeners.Load(address)
	l, ok := found.(*listener)
	if !ok {
		return nil, refused
	}
	client, clientEnd := net.Pipe()
	server, serverEnd := net.Pipe()
	select {
	case l.conns <- server:
	case <-l.closed:
		return nil, refused
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	go relay(serverEnd, clientEnd)
	go relay(clientEnd, serverEnd)
	return client, nil
}

// relay copies src to dst and then closes dst. It adds the buffer that net.Pipe lacks, without which two
// peers that write at the same time would block each other.
func relay(dst, src net.Conn) {
	defer dst.Close()
	chunks := make(chan []byte, maxChunks)
	go func() {
		defer close(chunks)
		for {
			chunk := make([]byte, chunkBytes)
			n, err := src.Read(chunk)
			if err != nil {
				return
			}
			chunks <- chunk[:n]
		}
	}()
	for chunk := range chunks {
		_, _ = dst.Write(chunk) // data for a closed peer is discarded
	}
}

type listener struct {
	addr   net.Addr
	conns  chan net.Conn
	closed chan struct{}
	unbind func()
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.unbind()
	return nil
}

func (l *listener) Addr() net.Addr { return l.addr }
