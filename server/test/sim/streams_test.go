package sim

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"
)

// streams is a process's peer port. It implements transport.Streams on the simulated network.
type streams struct {
	host   *host
	accept chan net.Conn
	closed chan struct{}

	mu      sync.Mutex
	conns   []net.Conn
	gone    func(node string) bool
	respond func(request []byte) []byte
}

func newStreams(h *host) *streams {
	return &streams{host: h, accept: make(chan net.Conn, 64), closed: make(chan struct{})}
}

// acceptedConn is an incoming connection with the dialer's node ID.
type acceptedConn struct {
	net.Conn
	node string
}

func (a acceptedConn) Node() string { return a.node }

func (s *streams) Accept() (net.Conn, error) {
	select {
	case conn := <-s.accept:
		return conn, nil
	case <-s.closed:
		return nil, net.ErrClosed
	}
}

// Close closes the listener and all connections, as a process exit would.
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

// track registers conn for Close. If s is already closed, it closes conn and returns false.
func (s *streams) track(conn net.Conn) bool {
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

// withTimeout calls f with a channel that is closed on timeout or when the process exits.
func (s *streams) withTimeout(timeout time.Duration, to string, f func(stop <-chan struct{}) error) error {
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

// reach simulates the trip to addr and returns the host and peer port of the expected node.
func (s *streams) reach(node, addr string, stop <-chan struct{}) (*host, *streams, error) {
	h := s.host.sim.hostAt(addr)
	if !s.host.net.transmit(s.host.name, h.name, stop) {
		return nil, nil, os.ErrDeadlineExceeded
	}
	port := h.port()
	if port == nil {
		s.host.net.transmit(h.name, s.host.name, stop)
		return nil, nil, connRefused(addr)
	}
	if h.id() != node {
		return nil, nil, fmt.Errorf("node %s is at %s instead of %s", h.id(), addr, node)
	}
	return h, port, nil
}

// Dial implements transport.Streams.
func (s *streams) Dial(node, addr string, timeout time.Duration) (conn net.Conn, err error) {
	err = s.withTimeout(timeout, addr, func(stop <-chan struct{}) error {
		h, port, err := s.reach(node, addr, stop)
		if err != nil {
			return err
		}
		near, far := s.host.net.connect(s.host.name, h.name)
		if !port.track(far) || !s.track(near) {
			_ = near.Close()
			return connRefused(addr)
		}
		select {
		case port.accept <- acceptedConn{far, s.host.id()}:
		case <-stop:
		case <-port.closed:
			return connRefused(addr)
		}
		s.host.net.transmit(h.name, s.host.name, stop)
		conn = near
		return nil
	})
	return conn, err
}

func (s *streams) Ask(node, addr, target string, timeout time.Duration) (gone bool, err error) {
	err = s.withTimeout(timeout, addr, func(stop <-chan struct{}) error {
		h, port, err := s.reach(node, addr, stop)
		if err != nil {
			return err
		}
		port.mu.Lock()
		handler := port.gone
		port.mu.Unlock()
		gone = handler != nil && handler(target)
		s.host.net.transmit(h.name, s.host.name, stop)
		return nil
	})
	return gone, err
}

func (s *streams) Answer(gone func(node string) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gone = gone
}

func (s *streams) Exchange(node, addr string, request []byte, timeout time.Duration) (response []byte, err error) {
	if s.host.sim.hostAt(addr).faked.Load() {
		return nil, errors.ErrUnsupported
	}
	err = s.withTimeout(timeout, addr, func(stop <-chan struct{}) error {
		h, port, err := s.reach(node, addr, stop)
		if err != nil {
			return err
		}
		port.mu.Lock()
		respond := port.respond
		port.mu.Unlock()
		if respond == nil {
			return io.EOF
		}
		response = respond(request)
		s.host.net.transmit(h.name, s.host.name, stop)
		return nil
	})
	return response, err
}

func (s *streams) OnExchange(respond func(request []byte) []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.respond = respond
}
