// Package ports reserves loopback TCP ports, so that they stay free before a server starts and
// across its restarts.
//
// A port obtained by binding port 0 can be reassigned as soon as it is closed. This package picks
// ports below the ephemeral range instead, and binds the UDP port with the same number as an
// advisory lock between processes. The conformance suite follows the same convention.
package ports

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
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

// Check returns an error if the IPv4 TCP address cannot be bound.
func Check(address string) error {
	syscall.ForkLock.RLock() // keeps commands from inheriting the socket
	defer syscall.ForkLock.RUnlock()
	fd, err := probe(address)
	if err != nil {
		return fmt.Errorf("check %s: %w", address, err)
	}
	return syscall.Close(fd)
}

// probe binds a socket without listening on it. A child process that is created meanwhile keeps a
// copy of the socket for a moment, and a listening copy would make the port appear to be in use.
// ForkLock cannot prevent that, because package os tests for pidfd support with a clone that does
// not take the lock.
func probe(address string) (fd int, err error) {
	parsed, err := netip.ParseAddrPort(address)
	if err != nil || !parsed.Addr().Is4() {
		return -1, errors.New("not an IPv4 address and port")
	}
	if fd, err = syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0); err != nil {
		return -1, os.NewSyscallError("socket", err)
	}
	if err = syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1); err == nil {
		err = syscall.Bind(fd, &syscall.SockaddrInet4{Port: int(parsed.Port()), Addr: parsed.Addr().As4()})
	}
	if err != nil {
		_ = syscall.Close(fd)
		return -1, os.NewSyscallError("bind", err)
	}
	return fd, nil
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
