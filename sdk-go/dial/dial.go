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
	rotationBudget    = 2 * time.Second        // in which all addresses of a name have their turn
	minAddressTimeout = 300 * time.Millisecond // a round trip around the world
	keepAlive         = 12 * time.Second
)

// Within gives a function that connects within a limit, like net.Dialer.DialContext. That would give most of the time to
// the first address of a name, each time: a node that is gone or cut off would hide the others. Here they are tried in
// an order of chance, each for its share of 2 s, and the last for all that is left of the limit (HF-11.7).
func Within(timeout time.Duration) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		return connect(ctx, network, address, net.DefaultResolver.LookupNetIP, (&net.Dialer{KeepAlive: keepAlive}).DialContext)
	}
}

func connect(ctx context.Context, network, address string,
	lookup func(ctx context.Context, network, host string) ([]netip.Addr, error),
	dial func(ctx context.Context, network, address string) (net.Conn, error),
) (net.Conn, error) {
	deadline := time.Now().Add(rotationBudget)
	host, port, err := net.SplitHostPort(address)
	if _, notIP := netip.ParseAddr(host); err != nil || host == "" || notIP == nil {
		return dial(ctx, network, address)
	}
	ips, err := lookup(ctx, "ip", host)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	shuffle(ips)
	var firstErr error
	for i, ip := range ips {
		addressCtx, cancel := ctx, func() {}
		if left := len(ips) - i; left > 1 {
			addressCtx, cancel = context.WithTimeout(ctx, max(time.Until(deadline)/time.Duration(left), minAddressTimeout))
		}
		conn, err := dial(addressCtx, network, net.JoinHostPort(ip.Unmap().String(), port))
		cancel()
		if err == nil {
			return conn, nil
		}
		firstErr = cmp.Or(firstErr, err)
	}
	return nil, firstErr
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
