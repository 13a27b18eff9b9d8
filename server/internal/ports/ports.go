// Package ports gives out TCP ports of 127.0.0.1 that stay free for their owner while nothing listens on them: before a
// server has started, and between its end and its restart.
//
// A port that the system has chosen is anybody's once it is closed. These lie below the system's range, and their owner
// holds the UDP port of the same number, which keeps away everybody in any process who asks in this way. The
// conformance suite does.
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
	low, high = 10_000, 32_000
	triesMost = 200
)

// Reserve finds a port such that those at the offsets from it are free. They are the caller's until it calls release, which
// it must keep within reach of the garbage collector so long.
func Reserve(offsets ...int) (first int, release func(), err error) {
	for range triesMost {
		first := low + rand.IntN(high-low-slices.Max(offsets))
		if release, err = tryReserve(first, offsets); err == nil {
			return first, release, nil
		}
	}
	return 0, nil, errors.Join(errors.New("no free ports were found"), err)
}

func tryReserve(first int, offsets []int) (release func(), err error) {
	var held []net.PacketConn
	release = func() {
		for _, c := range held {
			_ = c.Close()
		}
	}
	for _, offset := range offsets {
		c, err := net.ListenPacket("udp", address(first+offset))
		if err == nil {
			held = append(held, c)
			err = Check(address(first + offset))
		}
		if err != nil {
			release()
			return nil, err
		}
	}
	return release, nil
}

// Check returns why one cannot listen at an address, or nil.
func Check(address string) error {
	// A process that starts meanwhile would have a copy of the listener, and hold the port after it was closed.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	l, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	return l.Close()
}

// Test is what For needs of a testing.TB.
type Test interface {
	Fatal(args ...any)
	Cleanup(func())
}

// For gives a host:port that is the test's until it has ended.
func For(t Test) string {
	port, release, err := Reserve(0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(release)
	return address(port)
}

func address(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
