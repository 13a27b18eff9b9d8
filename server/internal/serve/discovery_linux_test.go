package serve

import (
	"context"
	"net"
	"testing"
)

// HF-10.9: one name resolves to all nodes, and to an IPv6 address on which none listens. Only Linux
// routes all of 127.0.0.0/8 to the loopback interface by default.
func TestDiscoveryWithOneDNSName(t *testing.T) {
	t.Parallel()
	nodes := newTestNodes(t, 3)
	_, port, _ := net.SplitHostPort(nodes[0].PeerAddr)
	hosts := []string{"127.0.0.1", "127.0.0.2", "127.0.0.3"}
	for i, n := range nodes {
		n.PeerAddr, n.Join = net.JoinHostPort(hosts[i], port), []string{"localhost:" + port}
		n.lookupHost = func(context.Context, string) ([]string, error) { return append([]string{"::1"}, hosts...), nil }
	}
	launch(nodes[:2]...)
	waitForNotReady(t, "found 2 of 3 nodes", nodes[:2]...)
	launch(nodes[2])
	waitForCluster(t, nodes...)
}
