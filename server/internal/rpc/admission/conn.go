package admission

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const (
	http2Preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

	// handshakeTimeout equals the dial timeout of the SDKs. A handshake that is aborted is soon repeated.
	handshakeTimeout = 12 * time.Second
	// tlsBytes is the memory that TLS adds to a connection with small records.
	tlsBytes = 12 << 10
	// Handshakes above typicalHandshakeBytes count as in flight. TLS holds their input in two buffers.
	typicalHandshakeBytes = 8 << 10
	maxHandshakeBytes     = 32 << 10
	handshakeMemoryFactor = 4
	// maxHeaderFields ends an HTTP/1.1 connection before net/http spends time on parsing the fields.
	maxHeaderFields = 500
	// typicalBufferBytes is the buffer space that connectionBytes already includes.
	typicalBufferBytes = 16 << 10
)

var (
	errConnectionMemory  = errors.New("connections exceed their share of the memory limit")
	errHandshakeTooLarge = errors.New("the TLS handshake is too large")
	errTooManyFields     = errors.New("too many header fields")
)

// conn is a client connection, above TLS. It estimates the memory that net/http and crypto/tls
// spend on input before, or instead of, calling a handler. They offer no hook for that, so conn
// observes the bytes that they read.
//
// net/http treats a conn as unencrypted, and detects HTTP/2 by its preface. withExchange
// restores Request.TLS.
type conn struct {
	net.Conn
	socket net.Conn // below TLS
	budget *Budget
	// tlsState is set by the first Read, before any handler starts. It is nil without TLS.
	tlsState *tls.ConnectionState
	delayed  atomic.Int32 // requests in Delay

	pinMu    sync.Mutex
	pins     int    // long-lived calls
	pinnedBy Tenant // of the first of them

	// Used only by Read, which net/http never calls concurrently.
	prefaceBytes int // length of the matched part of http2Preface; -1 after a mismatch
	frames       *frameScanner
	tlsInput     int // bytes that TLS has consumed during the current Read
	maxTLSInput  int

	mu          sync.Mutex
	closed      bool
	bufferBytes int      // charged to Budget.reserved; buffers never shrink
	backlog     transfer // requests that occupy memory outside a handler
	backlogged  bool     // whether backlog is tracked
	// The remaining fields are for HTTP/1.1.
	inHandler     bool
	headerDone    bool // stays set while net/http discards the rest of the body
	headerFields  int
	headerBytes   int // estimated memory of the header that is being read
	lastReadBytes int // the same for the latest Read, which may have begun a pipelined request
}

type meteredListener struct {
	net.Listener
	budget *Budget
}

func (l meteredListener) Accept() (net.Conn, error) {
	accepted, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &conn{Conn: accepted, socket: accepted, budget: l.budget}
	c.backlog.interrupt = func() { abort(c) }
	if secure, ok := accepted.(*tls.Conn); ok {
		c.socket = secure.NetConn()
		if throttled := findThrottled(c.socket); throttled != nil {
			throttled.onRead = c.countTLSInput
		}
	}
	return c, nil
}

// abort closes a connection without the TLS closing alert, whose write could block for seconds.
func abort(connection net.Conn) {
	if c, ok := connection.(*conn); ok {
		connection = c.socket
	}
	_ = connection.Close()
}

// NetConn returns the connection that the wrapped listener accepted.
func (c *conn) NetConn() net.Conn { return c.Conn }

// CloseWrite is explained at throttledConn.CloseWrite.
func (c *conn) CloseWrite() error { return closeWrite(c.Conn) }

func (c *conn) Read(p []byte) (int, error) {
	if secure, ok := c.Conn.(*tls.Conn); ok && c.tlsState == nil {
		if err := c.handshake(secure); err != nil {
			abort(c)
			return 0, err
		}
	}
	c.tlsInput = 0
	n, err := c.Conn.Read(p)
	if n > 0 {
		if err := c.scan(p[:n]); err != nil {
			abort(c)
			return 0, err
		}
	}
	return n, err
}

func (c *conn) handshake(secure *tls.Conn) error {
	timeout := time.AfterFunc(handshakeTimeout, func() { abort(c) })
	defer timeout.Stop()
	// net/http has set the shorter deadline for a request's header.
	_ = c.SetReadDeadline(time.Now().Add(handshakeTimeout))
	if err := secure.Handshake(); err != nil {
		if c.tlsInput > 0 { // A TCP health check sends nothing.
			c.budget.connections.handshakeFailures.Add(1)
			c.tlsInput = 0 // net/http may read again.
		}
		if plain, ok := errors.AsType[tls.RecordHeaderError](err); ok && plain.Conn != nil {
			rejectPlaintext(plain.Conn)
		}
		return err
	}
	c.tlsState = new(secure.ConnectionState())
	c.setBacklog(0)
	return c.countTLSInput(0) // The buffers outlive the handshake.
}

// rejectPlaintext answers a client that does not use TLS with a Connect error. It then discards the
// request, because closing a socket with unread data resets the connection and can lose the response.
// The handshake's limits on time and size still apply.
func rejectPlaintext(socket net.Conn) {
	const body = `{"code":"unimplemented","message":"this port requires TLS; use https://"}` + "\n"
	_, _ = fmt.Fprintf(socket, "HTTP/1.1 400 Bad Request\r\nConnection: close\r\nUpgrade: TLS/1.3\r\n"+
		"Content-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
	for range maxHandshakeBytes / 512 { // io.Discard would hold a buffer of 8 KiB
		if _, err := socket.Read(make([]byte, 512)); err != nil {
			return
		}
	}
}

// countTLSInput charges for a record or handshake message, which TLS buffers until it is complete.
func (c *conn) countTLSInput(n int) error {
	c.tlsInput += n
	if c.tlsState == nil && c.tlsInput > maxHandshakeBytes {
		return errHandshakeTooLarge
	}
	if c.tlsState == nil && c.tlsInput > typicalHandshakeBytes {
		// Large handshakes evict each other, instead of the idle connections of other clients.
		c.setBacklog(handshakeMemoryFactor * c.tlsInput)
		return nil
	}
	if c.tlsInput <= c.maxTLSInput {
		return nil
	}
	c.maxTLSInput = c.tlsInput
	return c.chargeBuffers()
}

// scan accounts for input that net/http is about to parse.
func (c *conn) scan(data []byte) error {
	if c.frames == nil && c.prefaceBytes >= 0 {
		data = c.skipPreface(data)
	}
	if c.frames == nil {
		return c.scanHTTP1(data)
	}
	buffered, malformed := c.frames.bufferBytes(), c.frames.malformed
	if err := c.frames.scan(data); err != nil {
		return err
	}
	if c.frames.malformed > malformed {
		// The end of these requests is not observable, so they count until the connection closes.
		c.setBacklog(c.frames.malformed * malformedRequestBytes)
	}
	if c.frames.bufferBytes() > buffered {
		return c.chargeBuffers()
	}
	return nil
}

// skipPreface detects HTTP/2 and returns the part of data that is not its preface.
func (c *conn) skipPreface(data []byte) []byte {
	expected := http2Preface[c.prefaceBytes:]
	n := min(len(data), len(expected))
	if string(data[:n]) != expected[:n] {
		c.prefaceBytes = -1
		return data
	}
	c.prefaceBytes += n
	if n == len(expected) {
		c.frames = newFrameScanner()
	}
	return data[n:]
}

// scanHTTP1 charges for an unfinished header. Parsing expands short fields about 25 times.
func (c *conn) scanHTTP1(data []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastReadBytes = countFields(data) * headerFieldOverhead
	if !c.inHandler {
		c.headerBytes += c.lastReadBytes + requestMemoryFactor*len(data)
		c.setBacklogLocked(c.headerBytes)
	}
	if !c.headerDone {
		header, _, _ := bytes.Cut(data, []byte("\r\n\r\n"))
		c.headerFields += countFields(header)
		if c.headerFields > maxHeaderFields {
			return errTooManyFields
		}
	}
	return nil
}

// countFields returns an upper bound on the number of header fields that end in data.
func countFields(data []byte) int {
	return min(bytes.Count(data, []byte{'\n'}), bytes.Count(data, []byte{':'})+1)
}

// enterHandler reports that an HTTP/1.1 header is complete.
func (c *conn) enterHandler() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.inHandler, c.headerDone = true, true
	c.setBacklogLocked(0)
}

// leaveHandler reports that an HTTP/1.1 handler has returned. net/http retains the request's
// headerBytes while it waits for the rest of the body and writes the response.
func (c *conn) leaveHandler(headerBytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.inHandler, c.headerBytes = false, max(headerBytes, c.lastReadBytes)
	c.setBacklogLocked(c.headerBytes)
}

// becameIdle reports that the next input starts a request.
func (c *conn) becameIdle() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.headerDone, c.headerFields = false, 0
}

func (c *conn) setBacklog(size int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.setBacklogLocked(size)
}

func (c *conn) setBacklogLocked(size int) {
	if size > typicalBufferBytes && !c.closed {
		c.backlogged = true
		c.budget.track(&c.backlog, size)
	} else if c.backlogged {
		c.backlogged = false
		_ = c.budget.untrack(&c.backlog) // An eviction has closed the connection.
	}
}

// chargeBuffers reserves memory for buffers that have grown, or fails if there is none.
func (c *conn) chargeBuffers() error {
	size := requestMemoryFactor * c.maxTLSInput
	if c.frames != nil {
		size += c.frames.bufferBytes()
	}
	size = max(size-typicalBufferBytes, 0)
	if c.maxTLSInput > 0 {
		size += tlsBytes
	}
	c.mu.Lock()
	grown := !c.closed && size > c.bufferBytes
	if grown {
		c.budget.reserved.Add(int64(size - c.bufferBytes))
		c.bufferBytes = size
	}
	c.mu.Unlock()
	if grown && !c.budget.reclaim(bufferPercent*c.budget.onePercent) {
		c.budget.shed.Add(1)
		return errConnectionMemory
	}
	return nil
}

// release returns the memory of a closed connection to the budget.
func (c *conn) release() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.budget.reserved.Add(int64(-c.bufferBytes))
	c.closed, c.bufferBytes = true, 0
	c.setBacklogLocked(0)
}
