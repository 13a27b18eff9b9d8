//go:build unix

package holdfast

import (
	"errors"
	"net"
	"syscall"
)

// isSilent tells whether nothing has come on an idle connection, not even its end. A socket says so at once.
func isSilent(c net.Conn) (silent bool) {
	socket, ok := c.(syscall.Conn)
	if !ok {
		return staysSilent(c)
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return false
	}
	err = raw.Read(func(fd uintptr) (done bool) {
		_, err := syscall.Read(int(fd), make([]byte, 1))
		silent = errors.Is(err, syscall.EAGAIN)
		return true
	})
	return err == nil && silent
}
