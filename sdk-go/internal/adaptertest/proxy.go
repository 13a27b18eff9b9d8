package adaptertest

import (
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// Proxy is a TCP proxy in front of the node. It holds traffic back without closing connections, as a
// network that drops packets does.
type Proxy struct {
	holdRequests, holdResponses atomic.Bool
}

// NewProxiedClient is like NewClient, but the client reaches the node only through a new proxy.
func NewProxiedClient(t *testing.T, opts ...holdfast.Option) (*holdfast.Client, *Proxy) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	Must(t, err)
	t.Cleanup(func() { listener.Close() })
	p := &Proxy{}
	go p.serve(listener, strings.TrimPrefix(os.Getenv(endpointsVariable), "http://"))
	c := newClient(t, listener.Addr().String(), opts)
	t.Cleanup(p.Heal) // before the client closes
	return c, p
}

// Cut holds back all traffic.
func (p *Proxy) Cut() {
	p.holdRequests.Store(true)
	p.holdResponses.Store(true)
}

// HoldResponses holds back the traffic from the node.
func (p *Proxy) HoldResponses() { p.holdResponses.Store(true) }

// Heal delivers the traffic that was held back, and all later traffic.
func (p *Proxy) Heal() {
	p.holdRequests.Store(false)
	p.holdResponses.Store(false)
}

func (p *Proxy) serve(listener net.Listener, target string) {
	for {
		client, err := listener.Accept()
		if err != nil {
			return
		}
		server, err := net.Dial("tcp", target)
		if err != nil {
			client.Close()
			continue
		}
		go relay(server, client, &p.holdRequests)
		go relay(client, server, &p.holdResponses)
	}
}

func relay(to, from net.Conn, hold *atomic.Bool) {
	defer to.Close()
	buffer := make([]byte, 32<<10)
	for {
		n, readErr := from.Read(buffer)
		for hold.Load() {
			time.Sleep(5 * time.Millisecond)
		}
		if _, err := to.Write(buffer[:n]); err != nil || readErr != nil {
			return
		}
	}
}
