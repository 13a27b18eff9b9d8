package sim

import (
	"fmt"
	"net"
	"os"
	"sync"
	"time"
)

// streams is the peer port of a process: what transport.Streams asks for, over the network of the world.
type streams struct {
	host   *host
	accept chan net.Conn
	closed chan struct{}

	mu    sync.Mutex
	conns []net.Conn
	gone  func(node string) bool
}

func newStreams(h *host) *streams {
	return &streams{host: h, accept: make(chan net.Conn, 64), closed: make(chan struct{})}
}

// accepted is a connection that knows who has dialled.
type accepted struct {
	net.Conn
	node string
}

func (a accepted) Node() string { return a.node }

// Accept implements net.Listener, as the two below.
func (s *streams) Accept() (net.Conn, error) {
	select {
	case conn := <-s.accept:
		return conn, nil
	case <-s.closed:
		return nil, net.ErrClosed
	}
}

// Close ends the listener and, as the end of the process would, all connections.
func (s *streams) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.closed:
		return nil
	default:
	}
	close(s.closed)
	for _, c := range s.conns {
		_ = c.Close()
	}
	return nil
}

func (s *streams) Addr() net.Addr { return address(s.host.addr) }

// keep notes a connection, so that it ends with the process; if that has ended, the connection does.
func (s *streams) keep(conn net.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.closed:
		_ = conn.Close()
		return false
	default:
		s.conns = append(s.conns, conn)
		return true
	}
}

// within runs a way to another host that takes no longer than a time-out, or than the process lives.
func (s *streams) within(timeout time.Duration, to string, f func(stop <-chan struct{}) error) error {
	stop, done := make(chan struct{}), make(chan struct{})
	defer close(done)
	go func() {
		select {
		case <-time.After(timeout):
			close(stop)
		case <-s.closed:
			close(stop)
		case <-done:
		}
	}()
	err := f(stop)
	select {
	case <-s.closed:
		return net.ErrClosed
	case <-stop:
		return &net.OpError{Op: "dial", Net: "sim", Addr: address(to), Err: os.ErrDeadlineExceeded}
	default:
		return err
	}
}

// reach goes to a host and finds the port of the process that runs there.
func (s *streams) reach(node, addr string, stop <-chan struct{}) (*host, *streams, error) {
	h := s.host.world.hostAt(addr)
	if !s.host.net.pass(s.host.name, h.name, stop) {
		return nil, nil, os.ErrDeadlineExceeded
	}
	port := h.port()
	if port == nil {
		s.host.net.pass(h.name, s.host.name, stop)
		return nil, nil, refused(addr)
	}
	if h.id() != node {
		return nil, nil, fmt.Errorf("node %s is at %s instead of %s", h.id(), addr, node)
	}
	return h, port, nil
}

// Dial implements transport.Streams, as those below.
func (s *streams) Dial(node, addr string, timeout time.Duration) (conn net.Conn, err error) {
	err = s.within(timeout, addr, func(stop <-chan struct{}) error {
		h, port, err := s.reach(node, addr, stop)
		if err != nil {
			return err
		}
		near, far := s.host.net.connect(s.host.name, h.name)
		if !port.keep(far) || !s.keep(near) {
			_ = near.Close()
			return refused(addr)
		}
		select {
		case port.accept <- accepted{far, s.host.id()}:
		case <-stop:
		case <-port.closed:
			return refused(addr)
		}
		s.host.net.pass(h.name, s.host.name, stop)
		conn = near
		return nil
	})
	return conn, err
}

func (s *streams) Ask(node, addr, about string, timeout time.Duration) (gone bool, err error) {
	err = s.within(timeout, addr, func(stop <-chan struct{}) error {
		h, port, err := s.reach(node, addr, stop)
		if err != nil {
			return err
		}
		port.mu.Lock()
		answer := port.gone
		port.mu.Unlock()
		gone = answer != nil && answer(about)
		s.host.net.pass(h.name, s.host.name, stop)
		return nil
	})
	return gone, err
}

func (s *streams) Answer(gone func(node string) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gone = gone
}
