package datadir

import (
	"errors"
	"os"
	"syscall"
)

// Datasync makes the data of f durable, without syncing metadata such as timestamps.
func Datasync(f *os.File) error {
	for {
		if err := syscall.Fdatasync(int(f.Fd())); !errors.Is(err, syscall.EINTR) {
			return os.NewSyscallError("fdatasync", err)
		}
	}
}
