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

type backlogListener struct {
	net.Listener
	backlog []net.Conn
}

func (l *backlogListener) Accept() (conn net.Conn, _ error) {
	conn, l.backlog = l.backlog[0], l.backlog[1:]
	return conn, nil
}

// HF-10.10: a connection whose client gave up while it was in the backlog is closed without being served.
func TestAcceptSkipsHungUpConnections(t *testing.T) {
	gone := connect(t, "gone", true)
	conn, err := new(Throttle).Listener(&backlogListener{backlog: []net.Conn{gone, connect(t, "live", false)}}).Accept()
	if err != nil {
		t.Fatal(err)
	}
	request := make([]byte, 4)
	if _, err := io.ReadFull(conn, request); err != nil || string(request) != "live" {
		t.Errorf("read %q, %v; want the request of the connected client", request, err)
	}
	if err := gone.Close(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("closing the skipped connection: %v, want it to be closed already", err)
	}
}

// HF-10.10: a request that has waited long for the CPU is dropped only if its client has disconnected.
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
