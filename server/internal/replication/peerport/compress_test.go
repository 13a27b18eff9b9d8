package peerport

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"

	"github.com/klauspost/compress/s2"
)

// bufferConn returns what was written to it.
type bufferConn struct {
	net.Conn
	wire   bytes.Buffer
	writes int
}

func (c *bufferConn) Read(b []byte) (int, error) { return c.wire.Read(b) }

func (c *bufferConn) Write(b []byte) (int, error) {
	c.writes++
	return c.wire.Write(b)
}

func lockNames(size int) (names []byte) {
	for i := 0; len(names) < size; i++ {
		names = fmt.Appendf(names, "production/warehouse/orders/%d", i)
	}
	return names[:size]
}

// HF-25.8
func TestCompressionRoundTrip(t *testing.T) {
	const size = 1 << 20
	random := make([]byte, size)
	_, _ = rand.Read(random)
	for name, c := range map[string]struct {
		message            []byte
		disabled           bool
		minBytes, maxBytes int
	}{
		"lock names": {lockNames(size), false, 1, size / 3},
		"random":     {random, false, size, size + 256},
		"disabled":   {lockNames(size), true, size, size + 256},
	} {
		conn := &bufferConn{}
		if _, err := (&Port{uncompressed: c.disabled}).compress(conn).Write(c.message); err != nil {
			t.Fatal(err)
		}
		if sent := conn.wire.Len(); sent < c.minBytes || sent > c.maxBytes {
			t.Errorf("%s: sent %d bytes, want %d to %d", name, sent, c.minBytes, c.maxBytes)
		}
		got, err := io.ReadAll((&Port{uncompressed: !c.disabled}).compress(conn))
		if err != nil || !bytes.Equal(got, c.message) {
			t.Errorf("%s: received %d bytes and error %v, want the message", name, len(got), err)
		}
	}
}

func TestSmallMessageTakesOneWrite(t *testing.T) {
	conn := &bufferConn{}
	if _, err := new(Port).compress(conn).Write([]byte("heartbeat")); err != nil || conn.writes != 1 {
		t.Errorf("got %d writes and error %v, want 1 write", conn.writes, err)
	}
}

func TestOversizedBlockIsRejected(t *testing.T) {
	conn := &bufferConn{}
	w := s2.NewWriter(conn, s2.WriterConcurrency(1), s2.WriterFlushOnWrite())
	if _, err := w.Write(make([]byte, 2*maxBlockBytes)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(new(Port).compress(conn)); !errors.Is(err, s2.ErrCorrupt) {
		t.Errorf("got %v, want %v", err, s2.ErrCorrupt)
	}
}

func BenchmarkCompressionRoundTrip(b *testing.B) {
	for _, size := range []int{200, 4 << 10, 256 << 10} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			conn, message := new(Port).compress(&bufferConn{}), lockNames(size)
			b.SetBytes(int64(size))
			b.ReportAllocs()
			for b.Loop() {
				if _, err := conn.Write(message); err != nil {
					b.Fatal(err)
				}
				if _, err := io.ReadFull(conn, message); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
