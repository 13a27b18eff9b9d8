package peerport

import (
	"net"
	"slices"
	"sync"
)

// pendingConns lists the inbound connections that have not finished their handshakes, oldest first.
// It is safe for concurrent use.
type pendingConns struct {
	mu    sync.Mutex
	conns []pendingConn
}

type pendingConn struct {
	conn net.Conn
	host string
}

func (p *pendingConns) add(conn net.Conn) {
	host, _, _ := net.SplitHostPort(conn.RemoteAddr().String()) // a TCP address always has a port
	p.mu.Lock()
	defer p.mu.Unlock()
	p.conns = append(p.conns, pendingConn{conn, host})
}

func (p *pendingConns) remove(conn net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.conns = slices.DeleteFunc(p.conns, func(c pendingConn) bool { return c.conn == conn })
}

// evict closes the oldest connection of the host that has the most. Without it, a host with no
// certificate could keep all nodes out by opening maxHandshakes silent connections.
func (p *pendingConns) evict() {
	p.mu.Lock()
	defer p.mu.Unlock()
	counts, most := map[string]int{}, 0
	for _, c := range p.conns {
		counts[c.host]++
		most = max(most, counts[c.host])
	}
	if i := slices.IndexFunc(p.conns, func(c pendingConn) bool { return counts[c.host] == most }); i >= 0 {
		_ = p.conns[i].conn.Close()
	}
}
