package peerport

import (
	"context"
	"net"
	"sync"
)

// addr is an unresolved net.Addr, which may contain a host name.
type addr string

func (addr) Network() string  { return "tcp" }
func (a addr) String() string { return string(a) }

// listener yields the connections of one Kind. Closing it also closes those connections.
type listener struct {
	addr     net.Addr
	conns    chan net.Conn
	lifetime context.Context // cancelled by Close
	cancel   context.CancelFunc
	once     sync.Once

	mu   sync.Mutex
	open map[*conn]struct{} // nil once closed
}

func newListener(a net.Addr) *listener {
	lifetime, cancel := context.WithCancel(context.Background())
	return &listener{addr: a, conns: make(chan net.Conn), lifetime: lifetime, cancel: cancel, open: map[*conn]struct{}{}}
}

// deliver blocks until Accept takes the connection or the listener is closed.
func (l *listener) deliver(c net.Conn, node string) {
	tracked, err := l.track(c, node)
	if err != nil {
		return
	}
	select {
	case l.conns <- tracked:
	case <-l.lifetime.Done():
		_ = tracked.Close()
	}
}

// track registers c to be closed with the listener. If the listener is already closed, it closes c
// and returns net.ErrClosed.
func (l *listener) track(c net.Conn, node string) (net.Conn, error) {
	tracked := &conn{Conn: c, owner: l, node: node}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open == nil {
		_ = c.Close()
		return nil, net.ErrClosed
	}
	l.open[tracked] = struct{}{}
	return tracked, nil
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.lifetime.Done():
		return nil, net.ErrClosed
	}
}

// Close unblocks Accept and closes all tracked connections.
func (l *listener) Close() error {
	l.once.Do(func() {
		l.cancel()
		l.mu.Lock()
		open := l.open
		l.open = nil
		l.mu.Unlock()
		for c := range open {
			_ = c.Conn.Close()
		}
	})
	return nil
}

// disconnect closes the connections with the nodes that match.
func (l *listener) disconnect(match func(node string) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.open {
		if match(c.node) {
			_ = c.Conn.Close()
		}
	}
}

// Addr implements net.Listener.
func (l *listener) Addr() net.Addr { return l.addr }

// conn is a connection tracked by a listener.
type conn struct {
	net.Conn
	owner *listener
	node  string
}

// Node returns the remote node's ID.
func (c *conn) Node() string { return c.node }

func (c *conn) Close() error {
	c.owner.mu.Lock()
	delete(c.owner.open, c)
	c.owner.mu.Unlock()
	return c.Conn.Close()
}
