package serve

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"syscall"

	"github.com/holdfast-dev/holdfast/server/internal/rpc"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/admission"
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
	s.tasks.Go(l.acceptLoop)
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

// ListenError reports a failure to bind the client or admin port.
type ListenError struct {
	Port, Addr string
	InUse      bool
	Err        error
}

func (e *ListenError) Error() string {
	if e.InUse {
		return fmt.Sprintf("%s port %s is already in use", e.Port, e.Addr)
	}
	return fmt.Sprintf("cannot listen on %s port %s: %v", e.Port, e.Addr, e.Err)
}

func (e *ListenError) Unwrap() error { return e.Err }

// Hint suggests a fix to the operator.
func (e *ListenError) Hint() string {
	if e.InUse {
		return "stop the other process (is this node running already?) or choose another port"
	}
	return "check the address"
}

func (s *Server) listen(port, addr string) (net.Listener, error) {
	l, err := s.config.Network.Listen("tcp", addr)
	if err != nil {
		return nil, &ListenError{Port: port, Addr: addr, InUse: errors.Is(err, syscall.EADDRINUSE), Err: err}
	}
	return l, nil
}

// serve starts handling client and peer requests.
func (s *Server) serve() {
	s.opened.Store(true)
	close(s.openedSignal)
	if !s.servingEarly {
		s.serveHTTP(s.services.Handler(), s.services.PeerHandler())
	}
}

func (s *Server) serveHTTP(clients, peers http.Handler) {
	clients = s.config.Hooks.WrapHandler(s.background, s.withConsole(withCORS(s.config.AllowOrigins, clients)))
	clients = s.config.withHostCheck(s.config.ClientAddr, clients)
	s.startHTTPServer(clients, s.withTLS(s.budget.Throttle.Listener(s.clientTraffic.Listener(s.clientListener))),
		admission.NewConnectionLimit("client", admission.MaxClientConnections, s.budget, s.log))
	s.startHTTPServer(peers, s.peerListener(), nil)
}

func (s *Server) startHTTPServer(handler http.Handler, listener net.Listener, limit *admission.ConnectionLimit) {
	server := rpc.NewHTTPServer(handler)
	if limit != nil {
		listener = limit.Install(server, listener)
	}
	server.ErrorLog = slog.NewLogLogger(s.log.Handler(), slog.LevelDebug) // mostly broken connections
	s.tasks.Go(func() {
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			s.fail(fmt.Errorf("serve %s: %w", listener.Addr(), err))
		}
	})
	s.httpServers = append(s.httpServers, server)
}
