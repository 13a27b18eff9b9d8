// Package memnet is an in-memory network for tests. A goroutine that waits for a socket keeps the clock of
// testing/synctest from advancing, and one that waits for this network does not. Whole nodes can thus run
// in virtual time.
package memnet

import (
	"context"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
)

const (
	// firstFreePort is the first port that a Network chooses by itself.
	firstFreePort = 10_000
	// backlog is the number of connections that can wait for Accept. Further dials are refused.
	backlog = 1024
)

var loopback = netip.AddrFrom4([4]byte{127, 0, 0, 1})

// Network connects listeners and dialers by address. It has a single host, which owns every IP address and
// the name localhost. The zero value is ready to use. It is safe for concurrent use.
//
// Tests in different synctest bubbles can share a Network, as long as each dials only its own listeners.
type Network struct {
	mu        sync.Mutex
	listeners map[netip.AddrPort]*listener
	ports     uint16 // number of ports that freePort has returned
	dials     uint16 // source port of the last connection
}

// FreeAddr returns a loopback address on which nothing listens. It never returns the same port twice.
func (n *Network) FreeAddr() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return netip.AddrPortFrom(loopback, n.freePort()).String()
}

func (n *Network) freePort() uint16 {
	n.ports++
	if firstFreePort+n.ports == 0 {
		panic("memnet: out of ports")
	}
	return firstFreePort + n.ports
}

// Listen is like net.Listen.
func (n *Network) Listen(network, address string) (net.Listener, error) {
	addr, err := resolve(address)
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: network, Err: err}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if addr.Port() == 0 {
		addr = netip.AddrPortFrom(addr.Addr(), n.freePort())
	}
	if n.find(addr) != nil {
		return nil, opError("listen", addr, os.NewSyscallError("bind", syscall.EADDRINUSE))
	}
	if n.listeners == nil {
		n.listeners = map[netip.AddrPort]*listener{}
	}
	l := &listener{network: n, addr: addr, pending: make(chan net.Conn, backlog)}
	n.listeners[addr] = l
	return l, nil
}

// DialContext is like net.Dialer.DialContext. The connection comes from 127.0.0.1.
func (n *Network) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	addr, err := resolve(address)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	if err := ctx.Err(); err != nil {
		return nil, opError("dial", addr, err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.find(addr)
	if l == nil || len(l.pending) == backlog {
		return nil, opError("dial", addr, os.NewSyscallError("connect", syscall.ECONNREFUSED))
	}
	n.dials++
	client, server := newConnPair(netip.AddrPortFrom(loopback, n.dials), addr)
	l.pending <- server
	return client, nil
}

// find returns the listener that receives connections to addr, or nil. The caller holds n.mu.
func (n *Network) find(addr netip.AddrPort) *listener {
	for _, ip := range []netip.Addr{addr.Addr(), netip.IPv4Unspecified(), netip.IPv6Unspecified()} {
		if l, ok := n.listeners[netip.AddrPortFrom(ip, addr.Port())]; ok {
			return l
		}
	}
	return nil
}

func resolve(address string) (netip.AddrPort, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return netip.AddrPort{}, err
	}
	switch host {
	case "":
		host = netip.IPv6Unspecified().String()
	case "localhost":
		host = loopback.String()
	}
	return netip.ParseAddrPort(net.JoinHostPort(host, port))
}

func opError(op string, addr netip.AddrPort, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Addr: net.TCPAddrFromAddrPort(addr), Err: err}
}

type listener struct {
	network *Network
	addr    netip.AddrPort
	pending chan net.Conn // sends and the close are guarded by network.mu
}

func (l *listener) Accept() (net.Conn, error) {
	if conn, ok := <-l.pending; ok {
		return conn, nil
	}
	return nil, opError("accept", l.addr, net.ErrClosed)
}

// Close also closes the connections that were not accepted.
func (l *listener) Close() error {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	if l.network.listeners[l.addr] != l {
		return opError("close", l.addr, net.ErrClosed)
	}
	delete(l.network.listeners, l.addr)
	close(l.pending)
	for conn := range l.pending {
		_ = conn.Close()
	}
	return nil
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.addr) }
