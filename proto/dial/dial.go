// Package dial connects Go clients to a host that may have several addresses, one for each node. It is shared by the
// SDK and the command line, and is no part of the contract.
package dial

import (
	"cmp"
	"context"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"time"
)

const (
	timeout    = 2 * time.Second
	shareLeast = 300 * time.Millisecond // a round trip around the world
	keepAlive  = 12 * time.Second
)

// TCP connects within 2 s, like net.Dialer.DialContext. That would give all of the time to the first address of a name,
// each time: a node that is gone or cut off would hide the others. Here they are tried in an order of chance, each for
// its share of the time (HF-11.7).
func TCP(ctx context.Context, network, address string) (net.Conn, error) {
	return connect(ctx, network, address, net.DefaultResolver.LookupNetIP, (&net.Dialer{KeepAlive: keepAlive}).DialContext)
}

func connect(ctx context.Context, network, address string,
	lookup func(ctx context.Context, network, host string) ([]netip.Addr, error),
	dial func(ctx context.Context, network, address string) (net.Conn, error),
) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	host, port, err := net.SplitHostPort(address)
	if _, notIP := netip.ParseAddr(host); err != nil || host == "" || notIP == nil {
		return dial(ctx, network, address)
	}
	ips, err := lookup(ctx, "ip", host)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	shuffle(ips)
	var first error
	for i, ip := range ips {
		until, _ := ctx.Deadline()
		share, cancel := context.WithTimeout(ctx, max(time.Until(until)/time.Duration(len(ips)-i), shareLeast))
		conn, err := dial(share, network, net.JoinHostPort(ip.Unmap().String(), port))
		cancel()
		if err == nil {
			return conn, nil
		}
		first = cmp.Or(first, err)
	}
	return nil, first
}

// shuffle keeps the family of addresses in front that the system prefers. A lookup never gives none.
func shuffle(ips []netip.Addr) {
	preferred := ips[0].Unmap().Is4()
	rank := func(ip netip.Addr) int {
		if ip.Unmap().Is4() == preferred {
			return 0
		}
		return 1
	}
	rand.Shuffle(len(ips), func(i, j int) { ips[i], ips[j] = ips[j], ips[i] })
	slices.SortStableFunc(ips, func(a, b netip.Addr) int { return rank(a) - rank(b) })
}
