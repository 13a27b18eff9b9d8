package ports

import (
	"net"
	"syscall"
	"testing"
)

// The open probe stands for the copy that a child process may hold after Check has returned.
func TestLingeringProbeDoesNotOccupyPort(t *testing.T) {
	address := For(t)
	fd, err := probe(address)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = syscall.Close(fd) }()
	if err := Check(address); err != nil {
		t.Error(err)
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	_ = l.Close()
}
