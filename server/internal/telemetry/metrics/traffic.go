package metrics

import (
	"net"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
)

// Traffic counts the bytes on one port's connections. The zero value is ready for concurrent use.
// The standard process_network_* metrics cannot replace it, because they cover every process in the
// network namespace.
type Traffic struct{ received, sent atomic.Uint64 }

// RegisterTraffic exports the traffic of a port.
func (m *Metrics) RegisterTraffic(port string, t *Traffic) {
	prometheus.WrapRegistererWith(prometheus.Labels{"port": port}, m.registry).MustRegister(
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "holdfast_network_received_bytes_total",
			Help: "Total number of bytes received, including TLS overhead.",
		}, func() float64 { return float64(t.received.Load()) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "holdfast_network_sent_bytes_total",
			Help: "Total number of bytes sent, including TLS overhead.",
		}, func() float64 { return float64(t.sent.Load()) }))
}

// Conn returns a wrapper of c whose traffic is counted.
func (t *Traffic) Conn(c net.Conn) net.Conn { return &countedConn{c, t} }

// Listener returns a wrapper of l that applies Conn to each connection.
func (t *Traffic) Listener(l net.Listener) net.Listener { return countedListener{l, t} }

type countedListener struct {
	net.Listener
	traffic *Traffic
}

func (l countedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.traffic.Conn(c), nil
}

type countedConn struct {
	net.Conn
	traffic *Traffic
}

func (c *countedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.traffic.received.Add(uint64(n))
	return n, err
}

func (c *countedConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.traffic.sent.Add(uint64(n))
	return n, err
}

// CloseWrite lets net/http half-close the connection.
func (c *countedConn) CloseWrite() error {
	if tcp, ok := c.Conn.(*net.TCPConn); ok {
		return tcp.CloseWrite()
	}
	return nil
}

// NetConn returns the underlying connection.
func (c *countedConn) NetConn() net.Conn { return c.Conn }
