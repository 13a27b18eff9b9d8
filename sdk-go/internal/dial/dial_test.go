package dial

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"
)

func TestDialTimeout(t *testing.T) {
	if _, err := Within(0)(t.Context(), "tcp", "127.0.0.1:1"); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
}

func TestTCP(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	for _, host := range []string{"127.0.0.1", "localhost"} {
		conn, err := Within(12*time.Second)(t.Context(), "tcp", net.JoinHostPort(host, port))
		if err != nil {
			t.Fatal(err)
		}
		_ = conn.Close()
	}
	var op *net.OpError // callers rely on this type to conclude that nothing was sent
	if _, err := Within(12*time.Second)(t.Context(), "tcp", "no..name:1"); !errors.As(err, &op) || op.Op != "dial" {
		t.Errorf("got %v", err)
	}
}
