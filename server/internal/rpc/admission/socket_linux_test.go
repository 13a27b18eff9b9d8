package admission

import (
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

// connect returns the server's end of a TCP connection on which request has arrived, followed by the client's
// close if hangUp is set.
func connect(t *testing.T, request string, hangUp bool) net.Conn {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	check(err)
	defer func() { _ = listener.Close() }()
	client, err := net.Dial("tcp", listener.Addr().String())
	check(err)
	server, err := listener.AcceptTCP()
	check(err)
	t.Cleanup(func() { _, _ = client.Close(), server.Close() })
	_, err = io.WriteString(client, request)
	check(err)
	event := int16(unix.POLLIN)
	if hangUp {
		event = unix.POLLRDHUP
		check(client.Close())
	}
	raw, err := server.SyscallConn()
	check(err)
	check(raw.Read(func(fd uintptr) bool {
		ready, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: event}}, 0) //nolint:gosec // descriptors are small
		return ready > 0
	}))
	return wrappedConn{server}
}

// wrappedConn hides the socket, like the connections that count a node's traffic.
type wrappedConn struct{ net.Conn }

func (c wrappedConn) NetConn() net.Conn { return c.Conn }

// HF-10.10: a new connection that has waited long for the CPU is dropped only if its client has disconnected.
func TestStaleRequestOfHungUpClientIsDropped(t *testing.T) {
	for hangUp, want := range map[bool]string{false: "data", true: ""} {
		socket := connect(t, "data", hangUp)
		synctest.Test(t, func(t *testing.T) {
			throttle := stalledThrottle()
			time.AfterFunc(staleDelay, throttle.refillLoop)
			request := make([]byte, 4)
			n, err := (&throttledConn{Conn: socket, throttle: throttle}).Read(request)
			if string(request[:n]) != want || errors.Is(err, io.EOF) != hangUp {
				t.Errorf("hung up: %v; read %q, %v; want %q", hangUp, request[:n], err, want)
			}
		})
	}
}
