package rpc

import (
	"io"
	"net"
	"net/http"
	"time"
)

// How much memory a byte takes that is under way: buffers grow by doubling, and an answer is kept as a message, too.
const (
	arrivingFactor = 2
	leavingFactor  = 3
)

// longAgo is a deadline that has passed.
var longAgo = time.Unix(1, 0)

// arriving is the body of a request. It is under way from the first read to the last.
type arriving struct {
	io.ReadCloser
	budget   *Budget
	call     http.ResponseWriter
	http1    bool
	transfer transfer
	read     int
	end      error // what every read gives from now on
}

func (a *arriving) Read(p []byte) (n int, err error) {
	if a.end != nil {
		return 0, a.end
	}
	if a.budget.hold(&a.transfer, arrivingFactor*a.read) {
		n, err = a.ReadCloser.Read(p)
		if a.read += n; err == nil {
			return n, nil
		}
	}
	if a.finish(err); a.end != err { //nolint:errorlint // the very same
		n = 0
	}
	return n, a.end
}

// finish ends the transfer, if nothing has yet.
func (a *arriving) finish(err error) {
	if a.end != nil {
		return
	}
	a.end = err
	if refusal := a.budget.release(&a.transfer); refusal != nil {
		a.end = connectError(refusal)
		if a.http1 { // whose connection has been interrupted, and is of no more use
			a.call.Header().Set("Connection", "close")
		}
	}
}

func (a *arriving) interrupt() { _ = http.NewResponseController(a.call).SetReadDeadline(longAgo) } // it may have gone

// bufferedBytes of an answer are taken by net/http whether or not its caller reads.
const bufferedBytes = 2 << 10

// leaving writes an answer, or the messages of a stream. What is long is under way until all of it is written.
type leaving struct {
	http.ResponseWriter
	budget  *Budget
	request *http.Request
	hangUp  *time.Timer // runs from an interruption until the write has returned
}

func (l *leaving) Write(p []byte) (int, error) {
	if len(p) <= bufferedBytes {
		return l.ResponseWriter.Write(p)
	}
	return l.writeLong(p)
}

func (l *leaving) writeLong(p []byte) (int, error) {
	t := &transfer{of: l}
	l.budget.hold(t, leavingFactor*len(p))
	n, err := l.ResponseWriter.Write(p)
	if refusal := l.budget.release(t); refusal != nil {
		l.hangUp.Stop()
		return n, &Failure{refusal}
	}
	return n, err
}

// stuckMost is how long a write may go on that was interrupted. HTTP/2 only tells the caller to forget the stream, behind all that it
// has not read; if it reads nothing, the connection has to go.
const stuckMost = 100 * time.Millisecond

func (l *leaving) interrupt() {
	conn, known := l.request.Context().Value(connKey{}).(net.Conn)
	l.hangUp = time.AfterFunc(stuckMost, func() {
		if known {
			_ = conn.Close()
		}
	})
	_ = http.NewResponseController(l.ResponseWriter).SetWriteDeadline(longAgo) // it may have gone
}

// Flush implements http.Flusher.
func (l *leaving) Flush() { _ = http.NewResponseController(l.ResponseWriter).Flush() } // an error shows at the next write

// Unwrap is for http.ResponseController.
func (l *leaving) Unwrap() http.ResponseWriter { return l.ResponseWriter }

// passage is the way of one call in and out.
type passage struct {
	in   arriving
	out  leaving
	head int64 // see longHead
}

// passage gives a body and a writer that count against the budget. It is to be ended. A long head counts among what stays, since
// the call may; only if it does can it be refused for that.
func (b *Budget) passage(w http.ResponseWriter, r *http.Request) *passage {
	p := &passage{
		in:   arriving{ReadCloser: r.Body, budget: b, call: w, http1: r.ProtoMajor == 1},
		out:  leaving{ResponseWriter: w, budget: b, request: r},
		head: longHead(r),
	}
	p.in.transfer.of = &p.in
	b.staying.Add(p.head)
	return p
}

func (p *passage) end() {
	p.in.finish(http.ErrBodyReadAfterClose)
	p.in.budget.leave(p.head)
}

const (
	fieldBytes     = 128     // what a field of a head takes besides its text
	usualHeadBytes = 2 << 10 // so much is in the weight of any call
)

// longHead tells how much more memory than is usual the head of a request takes.
func longHead(r *http.Request) int64 {
	bytes := len(r.RequestURI) + len(r.Host)
	for name, values := range r.Header {
		for _, value := range values {
			bytes += fieldBytes + len(name) + len(value)
		}
	}
	return int64(max(bytes-usualHeadBytes, 0))
}
