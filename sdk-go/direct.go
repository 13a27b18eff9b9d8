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
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// directIdleMost is below the two minutes of the server, so that no batch meets a connection that is being closed.
const directIdleMost = 30 * time.Second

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
	expiry  *time.Timer // closes it; runs while it is idle
}

// newDirect gives nil for a host whose name net/http would have to translate.
func newDirect(base string, dial dialer) *direct {
	u, _ := url.Parse(base + holdfastv1connect.LockServiceExecuteProcedure) // parseEndpoint has made it
	if strings.ContainsFunc(u.Host, func(r rune) bool { return r == '%' || r > unicode.MaxASCII }) {
		return nil
	}
	return &direct{dial: dial, base: base, address: net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "80")),
		head: "POST " + u.RequestURI() + " HTTP/1.1\r\nHost: " + u.Host +
			"\r\nUser-Agent: holdfast-go\r\nContent-Type: application/proto\r\nConnect-Protocol-Version: 1"}
}

// errRedirected says that the batch is wanted elsewhere; an http.Client knows the way.
var errRedirected = errors.New("redirected")

// execute sends a batch. Whatever is not the usual answer is left to connect, which knows what it means.
func (d *direct) execute(ctx context.Context, b *batch) (*answer, error) {
	r, err := d.post(ctx, b)
	if err == nil {
		defer keepBuffer(r.body)
		if a := new(answer); r.isAnswer() && (encoding{}).Unmarshal(r.body.Bytes(), a) == nil {
			return a, nil
		}
		if r.StatusCode == http.StatusTemporaryRedirect || r.StatusCode == http.StatusPermanentRedirect {
			return nil, errRedirected
		}
		r.Body = io.NopCloser(r.body)
	}
	return executeBy(ctx, newBatchClient(happened{r.Response, err}, d.base, connectOptions), b)
}

// reply is a response that was read to its end.
type reply struct {
	*http.Response
	body *bytes.Buffer
}

func (r reply) isAnswer() bool {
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

// post sends a batch, and reads the whole response. Nobody watches an idle connection, and a proxy may have closed it
// meanwhile: then the batch goes again on a new one. A refusal there does not say that nothing was done at first, so
// only an answer counts.
func (d *direct) post(ctx context.Context, b *batch) (reply, error) {
	if err := ctx.Err(); err != nil {
		return reply{}, err
	}
	c := d.takeIdle()
	if c == nil {
		return d.postAnew(ctx, b)
	}
	r, err := d.exchange(ctx, c, b)
	if err != nil && ctx.Err() == nil {
		if again, err := d.postAnew(ctx, b); err == nil && again.isAnswer() {
			return again, nil
		}
	}
	return r, err
}

func (d *direct) postAnew(ctx context.Context, b *batch) (reply, error) {
	conn, err := d.dial(ctx, "tcp", d.address)
	if err != nil {
		return reply{}, err
	}
	c := &directConn{Conn: conn, bounded: io.LimitedReader{R: conn}}
	c.in = bufio.NewReader(&c.bounded)
	return d.exchange(ctx, c, b)
}

// exchange makes one call on a connection, and keeps or closes that.
func (d *direct) exchange(ctx context.Context, c *directConn, b *batch) (r reply, err error) {
	stop := context.AfterFunc(ctx, c.close)
	if err = d.write(ctx, c, b); err == nil {
		r, err = c.read()
	}
	if stop() && err == nil && !r.Close && c.in.Buffered() == 0 {
		d.keep(c)
	} else {
		c.close()
	}
	if err != nil {
		return reply{}, cmp.Or(ctx.Err(), err)
	}
	return r, nil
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

//nolint:bodyclose // a body is read to its end, or its connection is closed
func (c *directConn) read() (reply, error) {
	c.bounded.N = responseBytes
	response, err := http.ReadResponse(c.in, nil)
	for err == nil && response.StatusCode < http.StatusOK { // the real one follows
		response, err = http.ReadResponse(c.in, nil)
	}
	if err != nil {
		return reply{}, err
	}
	if response.StatusCode == http.StatusRequestTimeout { // with which some proxies close what is idle
		return reply{}, errors.New(response.Status)
	}
	body := takeBuffer()
	if _, err = body.ReadFrom(response.Body); c.bounded.N == 0 {
		err = errAnswerTooLong
	}
	return reply{response, body}, err
}

func (c *directConn) close() { _ = c.Close() } // nothing is left to be written

// takeIdle gives the connection that was used last; nil if there is none, or its time is up.
func (d *direct) takeIdle() *directConn {
	d.mu.Lock()
	defer d.mu.Unlock()
	for last := len(d.idle) - 1; last >= 0; last-- {
		c := d.idle[last]
		if d.idle = d.idle[:last]; c.expiry.Stop() {
			return c
		}
	}
	return nil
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
	d.idle = append(d.idle, c)
}

// close closes the idle connections, and the others when their calls end.
func (d *direct) close() {
	d.mu.Lock()
	d.closed = true
	d.mu.Unlock()
	d.closeIdle()
}

// closeIdle closes the connections that no batch is on.
func (d *direct) closeIdle() {
	for c := d.takeIdle(); c != nil; c = d.takeIdle() {
		c.close()
	}
}

// buffers are for a request while it is written, and for an answer while it is read: a batch that is away has none.
var buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

func takeBuffer() *bytes.Buffer { return buffers.Get().(*bytes.Buffer) }

func keepBuffer(b *bytes.Buffer) {
	b.Reset()
	buffers.Put(b)
}
