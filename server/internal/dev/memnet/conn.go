package memnet

import (
	"bytes"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"
)

// bufferBytes is how much a connection buffers in each direction. Without a buffer, as with net.Pipe, two
// peers that write at the same time would block each other.
const bufferBytes = 1 << 20

// conn is one end of a connection. Data for a peer that has closed its end is discarded.
type conn struct {
	local, remote netip.AddrPort
	peer          *conn
	changed       *sync.Cond // shared with peer; its mutex guards the following fields of both

	received                     bytes.Buffer
	closed, closedWrite, writing bool
	readDeadline, writeDeadline  deadline
}

func newConnPair(from, to netip.AddrPort) (client, server *conn) {
	changed := sync.NewCond(new(sync.Mutex))
	client, server = &conn{local: from, remote: to, changed: changed}, &conn{local: to, remote: from, changed: changed}
	client.peer, server.peer = server, client
	return client, server
}

func (c *conn) Read(b []byte) (int, error) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	for ; ; c.changed.Wait() {
		switch {
		case c.closed:
			return 0, opError("read", c.remote, net.ErrClosed)
		case c.readDeadline.passed():
			return 0, opError("read", c.remote, os.ErrDeadlineExceeded)
		case c.received.Len() > 0 || len(b) == 0:
			c.changed.Broadcast()
			return c.received.Read(b)
		case c.peer.closedWrite:
			return 0, io.EOF
		}
	}
}

// Write waits while the peer's buffer is full. Concurrent writes do not interleave.
func (c *conn) Write(b []byte) (int, error) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	for c.writing {
		c.changed.Wait()
	}
	c.writing = true
	defer func() {
		c.writing = false
		c.changed.Broadcast()
	}()
	for written := 0; ; c.changed.Wait() {
		switch {
		case c.closedWrite:
			return written, opError("write", c.remote, net.ErrClosed)
		case c.writeDeadline.passed():
			return written, opError("write", c.remote, os.ErrDeadlineExceeded)
		case c.peer.closed:
			return len(b), nil
		}
		if n := min(len(b)-written, bufferBytes-c.peer.received.Len()); n > 0 {
			c.peer.received.Write(b[written : written+n])
			written += n
			c.changed.Broadcast()
		}
		if written == len(b) {
			return written, nil
		}
	}
}

// update applies a change and wakes the blocked calls of both ends.
func (c *conn) update(op string, change func()) error {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	if c.closed {
		return opError(op, c.remote, net.ErrClosed)
	}
	change()
	c.changed.Broadcast()
	return nil
}

func (c *conn) Close() error {
	return c.update("close", func() {
		c.closed, c.closedWrite, c.received = true, true, bytes.Buffer{}
		c.readDeadline.set(time.Time{}, nil)
		c.writeDeadline.set(time.Time{}, nil)
	})
}

// CloseWrite is like net.TCPConn.CloseWrite.
func (c *conn) CloseWrite() error { return c.update("close", func() { c.closedWrite = true }) }

func (c *conn) SetDeadline(t time.Time) error {
	return c.update("set", func() {
		c.readDeadline.set(t, c.wake)
		c.writeDeadline.set(t, c.wake)
	})
}

func (c *conn) SetReadDeadline(t time.Time) error {
	return c.update("set", func() { c.readDeadline.set(t, c.wake) })
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	return c.update("set", func() { c.writeDeadline.set(t, c.wake) })
}

func (c *conn) wake() { _ = c.update("wake", func() {}) }

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.local) }
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

// deadline is the deadline of one direction. The zero value never passes.
type deadline struct {
	at    time.Time
	timer *time.Timer
}

// set replaces the deadline, and calls wake when it passes.
func (d *deadline) set(at time.Time, wake func()) {
	if d.timer != nil {
		d.timer.Stop()
	}
	*d = deadline{at: at}
	if !at.IsZero() && !d.passed() {
		d.timer = time.AfterFunc(time.Until(at), wake)
	}
}

func (d *deadline) passed() bool { return !d.at.IsZero() && !time.Now().Before(d.at) }
