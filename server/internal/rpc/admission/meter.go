package admission

import (
	"context"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

const (
	// Memory used per byte in flight. Buffers grow by doubling, and a response is also held as a
	// message.
	requestMemoryFactor  = 2
	responseMemoryFactor = 3
	batchMemoryFactor    = 4 // also held as lock table results

	// maxUnmeteredWrite is the size of net/http's write buffer. Smaller writes are left to exchange.
	maxUnmeteredWrite = 2 << 10

	// interruptGracePeriod is how long an interrupted write may stay blocked before its connection
	// is closed. HTTP/2 queues the stream reset behind unread data, so a write deadline alone does
	// not help if the client has stopped reading its socket.
	interruptGracePeriod = 100 * time.Millisecond

	headerFieldOverhead = 128     // bytes per header field, in addition to its name and value
	typicalHeaderBytes  = 2 << 10 // already included in CallBytes
)

// expiredDeadline is a time in the past. Setting it as a deadline aborts blocked I/O.
var expiredDeadline = time.Unix(1, 0)

type connKey struct{}

// ConnContext must be installed as http.Server.ConnContext. It lets a Meter close the connection of
// a client that has stopped reading.
func ConnContext(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, conn)
}

// Meter charges the headers, body and response of one HTTP request to a Budget.
type Meter struct {
	body        meteredBody
	writer      meteredWriter
	headerBytes int64
}

// Meter starts accounting for a request. The handler must use the result's Body and Writer, and
// call Close when it returns.
//
// Large headers count as reserved memory because they live as long as the call. They also add to
// the size of its transfers.
func (b *Budget) Meter(w http.ResponseWriter, r *http.Request) *Meter {
	m := &Meter{
		body:        meteredBody{ReadCloser: r.Body, budget: b, response: w, http1: r.ProtoMajor == 1},
		writer:      meteredWriter{ResponseWriter: w, budget: b, request: r},
		headerBytes: excessHeaderBytes(r),
	}
	m.body.headerBytes, m.writer.headerBytes = int(m.headerBytes), int(m.headerBytes)
	m.body.transfer.interrupt = m.body.interrupt
	b.reserved.Add(m.headerBytes)
	return m
}

// Body returns the request body. Reads fail with RATE_LIMITED once the request is evicted.
func (m *Meter) Body() io.ReadCloser { return &m.body }

// Writer returns the response writer. A blocked write fails if the response is evicted.
func (m *Meter) Writer() http.ResponseWriter { return &m.writer }

// Close returns the request's memory to the budget.
func (m *Meter) Close() {
	m.body.finish(http.ErrBodyReadAfterClose)
	m.body.budget.reserved.Add(-m.headerBytes)
}

// excessHeaderBytes estimates the memory that r's headers use beyond typicalHeaderBytes.
func excessHeaderBytes(r *http.Request) int64 {
	size := len(r.RequestURI) + len(r.Host) + len(r.Method)
	for name := range r.Trailer {
		size += headerFieldOverhead + len(name)
	}
	for name, values := range r.Header {
		for _, value := range values {
			size += headerFieldOverhead + len(name) + len(value)
		}
	}
	return int64(max(size-typicalHeaderBytes, 0))
}

// meteredBody is a request body that counts as in flight from its first Read to its last.
type meteredBody struct {
	io.ReadCloser
	budget      *Budget
	response    http.ResponseWriter
	http1       bool
	transfer    transfer
	headerBytes int
	bytesRead   int
	err         error // sticky; set when the transfer ends
}

func (b *meteredBody) Read(p []byte) (n int, err error) {
	if b.err != nil {
		return 0, b.err
	}
	if b.budget.track(&b.transfer, b.headerBytes+requestMemoryFactor*b.bytesRead) {
		n, err = b.ReadCloser.Read(p)
		b.bytesRead += n
		if err == nil {
			return n, nil
		}
	}
	b.finish(err)
	if b.err != err { //nolint:errorlint // detects whether finish replaced the error
		n = 0
	}
	return n, b.err
}

// finish ends the transfer with err, or with RATE_LIMITED if it was evicted. It is idempotent.
func (b *meteredBody) finish(err error) {
	if b.err != nil {
		return
	}
	b.err = err
	if rejection := b.budget.untrack(&b.transfer); rejection != nil {
		b.err = apierror.ToConnect(rejection)
		if b.http1 { // The expired read deadline has made the connection unusable.
			b.response.Header().Set("Connection", "close")
		}
	}
}

func (b *meteredBody) interrupt() {
	_ = http.NewResponseController(b.response).SetReadDeadline(expiredDeadline) // fails if already closed
}

// meteredWriter counts each large write as in flight until it returns.
type meteredWriter struct {
	http.ResponseWriter
	budget      *Budget
	request     *http.Request
	headerBytes int
	closeTimer  *time.Timer // started by interrupt, stopped when the write returns
}

func (w *meteredWriter) Write(p []byte) (int, error) {
	if len(p) <= maxUnmeteredWrite {
		return w.ResponseWriter.Write(p)
	}
	t := &transfer{interrupt: w.interrupt}
	w.budget.track(t, w.headerBytes+responseMemoryFactor*len(p))
	n, err := w.ResponseWriter.Write(p)
	if rejection := w.budget.untrack(t); rejection != nil {
		w.closeTimer.Stop()
		return n, apierror.Wrap(rejection)
	}
	return n, err
}

func (w *meteredWriter) interrupt() {
	conn, ok := w.request.Context().Value(connKey{}).(net.Conn)
	w.closeTimer = time.AfterFunc(interruptGracePeriod, func() {
		if ok {
			abort(conn)
		}
	})
	_ = http.NewResponseController(w.ResponseWriter).SetWriteDeadline(expiredDeadline) // fails if already closed
}

// Flush implements http.Flusher. A failure is reported by the next Write.
func (w *meteredWriter) Flush() { _ = http.NewResponseController(w.ResponseWriter).Flush() }

// Unwrap supports http.ResponseController.
func (w *meteredWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
