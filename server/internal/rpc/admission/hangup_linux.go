package admission

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// hasHungUp reports whether the client has closed a connection, even if its last data is still unread.
func hasHungUp(conn net.Conn) (closed bool) {
	if wrapper, ok := conn.(interface{ NetConn() net.Conn }); ok {
		return hasHungUp(wrapper.NetConn())
	}
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return true
	}
	err = raw.Control(func(fd uintptr) {
		ready, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0) //nolint:gosec // descriptors are small
		closed = ready > 0
	})
	return closed || err != nil
}
