package holdfast

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

const (
	// directIdleMost is below the two minutes of the server, so that no batch meets a connection that is being closed.
	directIdleMost = 30 * time.Second
	// directFresh is for how long after an answer a connection is taken to be open without a look.
	directFresh = 10 * time.Millisecond
)

// direct sends the batches for one node without TLS: Connect over HTTP/1.1, one write and one read by the goroutine
// that calls. An http.Transport has two more goroutines for each connection, which hand every call to each other
// (ADR 21).
type direct struct {
	dial    dialer
	base    string
	address string
	head    string // what all requests begin with

	mu     sync.Mutex
	idle   []*directConn // the last used last
	closed bool          // none is kept any more
}

// directConn is a connection with one call at a time.
type directConn struct {
	net.Conn
	bounded io.LimitedReader // by what one answer may have
	in      *bufio.Reader
	used    time.Time
	expiry  *time.Timer // closes it; runs while it is idle
}

func newDirect(base string, dial dialer) *direct {
	u, _ := url.Parse(base + holdfastv1connect.LockServiceExecuteProcedure) // parseEndpoint has made it
	return &direct{dial: dial, base: base, address: net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "80")),
		head: "POST " + u.RequestURI() + " HTTP/1.1\r\nHost: " + u.Host +
			"\r\nUser-Agent: holdfast-go\r\nContent-Type: application/proto\r\nConnect-Protocol-Version: 1"}
}

// execute sends a batch. Whatever is not the usual answer is left to connect, which knows what it means.
func (d *direct) execute(ctx context.Context, b *batch) (*answer, error) {
	response, body, err := d.exchange(ctx, b)
	if err == nil {
		defer keepBuffer(body)
		a := new(answer)
		if isPlainAnswer(response) && (encoding{}).Unmarshal(body.Bytes(), a) == nil {
			return a, nil
		}
		response.Body = io.NopCloser(body)
	}
	return executeBy(ctx, newBatchClient(happened{response, err}, d.base, connectOptions), b)
}

func isPlainAnswer(r *http.Response) bool {
	return r.StatusCode == http.StatusOK && r.Header.Get("Content-Type") == "application/proto" &&
		r.Header.Get("Content-Encoding") == ""
}

// happened is a connect.HTTPClient that sends nothing, and tells what has come of an exchange.
type happened struct {
	response *http.Response
	err      error
}

func (h happened) Do(r *http.Request) (*http.Response, error) {
	_ = r.Body.Close() // it is in memory
	return h.response, h.err
}

// exchange sends a batch once, and reads the whole response.
func (d *direct) exchange(ctx context.Context, b *batch) (*http.Response, *bytes.Buffer, error) {
	c, err := d.take(ctx)
	if err != nil {
		return nil, nil, err
	}
	stop := context.AfterFunc(ctx, c.close)
	var response *http.Response
	var body *bytes.Buffer
	if err = d.write(ctx, c, b); err == nil {
		response, body, err = c.read()
	}
	if stop() && err == nil && !response.Close && c.in.Buffered() == 0 {
		d.keep(c)
	} else {
		c.close()
	}
	if err != nil {
		return nil, nil, cmp.Or(ctx.Err(), err)
	}
	return response, body, nil
}

// write sends head and body in one piece.
func (d *direct) write(ctx context.Context, c *directConn, b *batch) error {
	room := takeBuffer()
	defer keepBuffer(room)
	body, err := encoding{}.MarshalAppend(room.AvailableBuffer(), b)
	if err != nil {
		return err
	}
	room.Write(body)
	request := append(room.AvailableBuffer(), d.head...)
	if deadline, ok := ctx.Deadline(); ok {
		request = append(request, "\r\nConnect-Timeout-Ms: "...)
		request = strconv.AppendInt(request, max(1, time.Until(deadline).Milliseconds()), 10)
	}
	request = strconv.AppendInt(append(request, "\r\nContent-Length: "...), int64(len(body)), 10)
	request = append(append(request, "\r\n\r\n"...), body...)
	room.Write(request) // so that it has the room next time
	_, err = c.Write(request)
	return err
}

var errAnswerTooLong = errors.New("the answer is too long")

func (c *directConn) read() (*http.Response, *bytes.Buffer, error) {
	c.bounded.N = responseBytes
	response, err := http.ReadResponse(c.in, nil)
	for err == nil && response.StatusCode < http.StatusOK { // the real one follows
		response, err = http.ReadResponse(c.in, nil)
	}
	if err != nil {
		return nil, nil, err
	}
	body := takeBuffer()
	if _, err = body.ReadFrom(response.Body); c.bounded.N == 0 {
		err = errAnswerTooLong
	}
	return response, body, err
}

func (c *directConn) close() { _ = c.Close() } // nothing is left to be written

// take gives a connection that is idle and still open, or a new one.
func (d *direct) take(ctx context.Context) (*directConn, error) {
	for c := d.lastIdle(); c != nil; c = d.lastIdle() {
		if c.expiry.Stop() && (time.Since(c.used) < directFresh || isSilent(c.Conn)) {
			return c, nil
		}
		c.close()
	}
	conn, err := d.dial(ctx, "tcp", d.address)
	if err != nil {
		return nil, err
	}
	c := &directConn{Conn: conn, bounded: io.LimitedReader{R: conn}}
	c.in = bufio.NewReader(&c.bounded)
	return c, nil
}

// staysSilent listens to an idle connection for a moment.
func staysSilent(c net.Conn) bool {
	if c.SetReadDeadline(time.Now().Add(100*time.Microsecond)) != nil {
		return false
	}
	_, err := c.Read(make([]byte, 1))
	return errors.Is(err, os.ErrDeadlineExceeded) && c.SetReadDeadline(time.Time{}) == nil
}

func (d *direct) lastIdle() (c *directConn) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if last := len(d.idle) - 1; last >= 0 {
		c, d.idle = d.idle[last], d.idle[:last]
	}
	return c
}

// keep keeps a connection for the next batch.
func (d *direct) keep(c *directConn) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.closed || len(d.idle) == inFlightMost:
		c.close()
		return
	case c.expiry == nil:
		c.expiry = time.AfterFunc(directIdleMost, c.close)
	default:
		c.expiry.Reset(directIdleMost)
	}
	c.used, d.idle = time.Now(), append(d.idle, c)
}

// close closes the idle connections, and the others when their calls end.
func (d *direct) close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, c := range d.idle {
		c.expiry.Stop()
		c.close()
	}
	d.idle, d.closed = nil, true
}

// buffers are for a request while it is written, and for an answer while it is read: a batch that is away has none.
var buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

func takeBuffer() *bytes.Buffer { return buffers.Get().(*bytes.Buffer) }

func keepBuffer(b *bytes.Buffer) {
	b.Reset()
	buffers.Put(b)
}
