package serve

import (
	"net"
	"sync"
)

// drainingListener leaves accepted connections open when it is closed. http.Server.Shutdown closes
// its listener first, and closing the peer port's own listener would abort in-flight requests.
type drainingListener struct {
	net.Listener
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

// peerListener returns the listener for the peer service.
func (s *Server) peerListener() net.Listener {
	l := &drainingListener{Listener: s.port.HTTP(), conns: make(chan net.Conn), closed: make(chan struct{})}
	s.serving.Go(l.acceptLoop)
	return l
}

// acceptLoop relays connections until the underlying listener is closed.
func (l *drainingListener) acceptLoop() {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			_ = l.Close()
			return
		}
		select {
		case l.conns <- c:
		case <-l.closed:
			_ = c.Close()
		}
	}
}

func (l *drainingListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *drainingListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}
