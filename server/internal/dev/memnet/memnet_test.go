package memnet

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func connect(t *testing.T) (client, server net.Conn) {
	t.Helper()
	var n Network
	l, err := n.Listen("tcp", "localhost:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if client, err = n.DialContext(t.Context(), "tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if server, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	return client, server
}

func TestListenerOwnsItsAddressUntilClosed(t *testing.T) {
	var n Network
	l, err := n.Listen("tcp", ":80")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := n.Listen("tcp", "10.0.0.1:80"); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("second Listen: got %v, want EADDRINUSE", err)
	}
	waiting, err := n.DialContext(t.Context(), "tcp", "10.0.0.1:80")
	if err := errors.Join(err, l.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := waiting.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("connection that was not accepted: got %v, want EOF", err)
	}
	if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("Accept: got %v, want ErrClosed", err)
	}
	if _, err := n.DialContext(t.Context(), "tcp", "10.0.0.1:80"); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("DialContext: got %v, want ECONNREFUSED", err)
	}
}

func TestDataArrivesBeforeEOF(t *testing.T) {
	client, server := connect(t)
	if _, err := io.WriteString(client, "last words"); errors.Join(err, client.Close()) != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(server); string(got) != "last words" || err != nil {
		t.Errorf("got %q and %v, want the data", got, err)
	}
	if _, err := client.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
		t.Errorf("Read after Close: got %v, want ErrClosed", err)
	}
}

func TestBlockedCallsEndAtTheirDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := connect(t)
		if _, err := client.Write(make([]byte, bufferBytes)); err != nil {
			t.Fatal(err)
		}
		for name, call := range map[string]func([]byte) (int, error){"Read": client.Read, "Write": client.Write} {
			want := time.Now().Add(time.Hour)
			_ = client.SetDeadline(want)
			if _, err := call(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) || !time.Now().Equal(want) {
				t.Errorf("%s: got %v at %v, want a timeout at %v", name, err, time.Now(), want)
			}
		}
		_ = client.SetDeadline(time.Time{})
		time.AfterFunc(time.Second, func() { _, _ = server.Read(make([]byte, 1)) })
		if _, err := client.Write(make([]byte, 1)); err != nil {
			t.Errorf("Write after the peer made room: %v", err)
		}
	})
}
