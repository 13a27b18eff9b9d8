package admission

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// hasHungUp reports whether the client has closed a connection, even if its last data is still unread.
func hasHungUp(conn net.Conn) bool {
	info := tcpInfo(conn)
	return info != nil && info.State != unix.BPF_TCP_ESTABLISHED
}

// idleTime returns the time since the client's last packet, or 0 if it is unknown. For a connection that has
// just been accepted, this is the time that it has spent in the backlog.
func idleTime(conn net.Conn) time.Duration {
	if info := tcpInfo(conn); info != nil {
		return time.Duration(info.Last_ack_recv) * time.Millisecond
	}
	return 0
}

// tcpInfo returns nil unless conn is or wraps an open TCP socket.
func tcpInfo(conn net.Conn) (info *unix.TCPInfo) {
	switch c := conn.(type) {
	case interface{ NetConn() net.Conn }:
		return tcpInfo(c.NetConn())
	case syscall.Conn:
		if raw, err := c.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { // fails only if the socket is closed
				if found, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
					info = found
				}
			})
		}
	}
	return info
}
