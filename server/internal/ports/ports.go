// Package ports reserves loopback TCP ports, so that they stay free before a server starts and
// across its restarts.
//
// A port obtained by binding port 0 can be reassigned as soon as it is closed. This package picks
// ports below the ephemeral range instead, and binds the UDP port with the same number as an
// advisory lock between processes. The conformance suite follows the same convention.
package ports

import (
	"errors"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"syscall"
)

const (
	minPort, maxPort = 10_000, 32_000
	maxAttempts      = 200
)

// Reserve picks a base port and reserves base+offset for each offset until release is called. The
// caller must keep a reference to release, or the garbage collector will close the UDP sockets.
func Reserve(offsets ...int) (base int, release func(), err error) {
	for range maxAttempts {
		base := minPort + rand.IntN(maxPort-minPort-slices.Max(offsets))
		if release, err = tryReserve(base, offsets); err == nil {
			return base, release, nil
		}
	}
	return 0, nil, errors.Join(errors.New("no free ports found"), err)
}

func tryReserve(base int, offsets []int) (release func(), err error) {
	var held []net.PacketConn
	release = func() {
		for _, c := range held {
			_ = c.Close()
		}
	}
	for _, offset := range offsets {
		c, err := net.ListenPacket("udp", address(base+offset))
		if err == nil {
			held = append(held, c)
			err = Check(address(base + offset))
		}
		if err != nil {
			release()
			return nil, err
		}
	}
	return release, nil
}

// Check returns an error if the TCP address cannot be bound.
func Check(address string) error {
	// Block forks: a child would inherit the socket and keep the port bound until it calls exec.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	l, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	return l.Close()
}

// Test is the subset of testing.TB that For uses.
type Test interface {
	Fatal(args ...any)
	Cleanup(func())
}

// For returns a host:port that is reserved until the test ends.
func For(t Test) string {
	port, release, err := Reserve(0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(release)
	return address(port)
}

func address(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
