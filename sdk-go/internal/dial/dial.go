// Package dial connects to a host name that may resolve to several cluster nodes.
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
	rotationBudget    = 2 * time.Second        // time within which every address should be tried
	minAddressTimeout = 300 * time.Millisecond // enough for an intercontinental round trip
	keepAlive         = 12 * time.Second
)

// Within returns a replacement for net.Dialer.DialContext with the given timeout. It tries a host's
// addresses in random order, each for a share of 2s, and the last for the rest of the timeout
// (HF-11.7). net.Dialer would spend a whole attempt on the first address every time, so one
// unreachable node would hide the others.
func Within(timeout time.Duration) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		if err := processPacer.wait(ctx); err != nil {
			return nil, &net.OpError{Op: "dial", Net: network, Err: err}
		}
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

// shuffle randomizes ips, which must not be empty, but keeps the system's preferred address family
// first.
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
