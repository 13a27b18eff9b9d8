package admission

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// hasHungUp reports whether the client has closed a connection, even if its last data is still unread.
func hasHungUp(conn net.Conn) (hungUp bool) {
	switch c := conn.(type) {
	case interface{ NetConn() net.Conn }:
		return hasHungUp(c.NetConn())
	case syscall.Conn:
		if raw, err := c.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { // fails only if the socket is closed
				info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
				hungUp = err == nil && info.State != unix.BPF_TCP_ESTABLISHED
			})
		}
	}
	return hungUp
}
