package rpc

import (
	"context"
	"encoding/binary"
	"io"
	"net/http"
	"sync"
	"time"

	"connectrpc.com/connect"

	"github.com/holdfast-dev/holdfast/proto/codec"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// eventsShortcut serves the stream that every session of an SDK keeps open: Events in its binary form over HTTP/2, by
// Connect or gRPC. It answers as connect does, but sleeps a few calls deep instead of twenty: in half the stack, of
// which the garbage collector looks through half as much. A call with anything unusual about it is left to connect.
type eventsShortcut struct {
	sessionService
	connect http.Handler
	errors  *connect.ErrorWriter
}

func (s *eventsShortcut) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	request := plainEventsRequest(r)
	if request == nil {
		s.connect.ServeHTTP(w, r)
		return
	}
	call := s.begin(w, r)
	defer func() { call.end(recover()) }()
	if call.events, call.err = s.subscribe(call.ctx, request, call.send); call.err == nil {
		call.err = s.stream(call.ctx, call.events.from, call.events, shortcutBytes)
	}
}

const connectStreamType = "application/connect+proto"

// plainEventsRequest reads a request about which connect would have nothing to say. Others it leaves as they are.
func plainEventsRequest(r *http.Request) *v1.EventsRequest {
	const bytesMax = frameHead + 2*cursorBytesMax
	contentType, version := r.Header.Get("Content-Type"), r.Header.Get("Connect-Protocol-Version")
	binaryForm := contentType == connectStreamType || contentType == "application/grpc" || contentType == "application/grpc+proto"
	timed := r.Header.Get("Connect-Timeout-Ms") != "" || r.Header.Get("Grpc-Timeout") != ""
	if r.ProtoMajor != 2 || !binaryForm || timed || version != "" && version != "1" {
		return nil
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, bytesMax)) // whoever reads on gets the error again
	request := &v1.EventsRequest{}
	if err != nil || len(body) < frameHead || len(body) == bytesMax || body[0] != 0 ||
		int(binary.BigEndian.Uint32(body[1:])) != len(body)-frameHead || codec.Unmarshal(body[frameHead:], request) != nil {
		putBack(r, body)
		return nil
	}
	return request
}

// eventsCall is one stream that has taken the shortcut.
type eventsCall struct {
	*eventsShortcut
	ctx     context.Context
	request *http.Request
	writer  streamWriter
	began   time.Time
	events  *sessionEvents
	err     error
}

func (s *eventsShortcut) begin(w http.ResponseWriter, r *http.Request) *eventsCall {
	w.Header().Set("Content-Type", r.Header.Get("Content-Type"))
	unbuffered(w.Header())
	c := &eventsCall{eventsShortcut: s, request: r, writer: streamWriter{ResponseWriter: w}, began: time.Now()}
	// net/http would write the date at the deepest point of the first message, which doubles the stack for good.
	w.Header().Set("Date", c.began.UTC().Format(http.TimeFormat))
	c.ctx = context.WithValue(r.Context(), writerKey{}, &c.writer)
	return c
}

var frames = sync.Pool{New: func() any { return new([]byte) }}

func (c *eventsCall) send(m *v1.EventsResponse) (err error) {
	frame := frames.Get().(*[]byte)
	defer frames.Put(frame)
	if *frame, err = codec.MarshalAppend(append((*frame)[:0], make([]byte, frameHead)...), m); err != nil {
		return err
	}
	binary.BigEndian.PutUint32((*frame)[1:], uint32(len(*frame)-frameHead))
	if _, err = c.writer.Write(*frame); err != nil {
		return connect.NewError(connect.CodeCanceled, err) // its reader has gone, or does not read
	}
	c.writer.Flush()
	return nil
}

// end tells the caller how the stream has ended, which may have been by a panic.
func (c *eventsCall) end(cause any) {
	const procedure = holdfastv1connect.SessionServiceEventsProcedure
	if cause != nil {
		c.err = c.panicked(procedure, cause)
	} else {
		observer{c.Services}.called(c.ctx, procedure, time.Since(c.began), c.err)
	}
	if c.events != nil {
		c.events.from.Close()
	}
	last := lastWords{ResponseWriter: c.writer.ResponseWriter, header: http.Header{}}
	_ = c.errors.Write(last, c.request, c.err) // it fails only if the caller has gone
	c.writer.Flush()                           // else a response without a message would tell its length, and a proxy might not wait for trailers
	for name, values := range last.header {
		if name != "Content-Type" && name != "Trailer" {
			c.writer.Header()[http.TrailerPrefix+name] = values
		}
	}
}

// lastWords lets the end of a stream be written as if it were all of the response. Its headers are set already: what
// is set here is for trailers.
type lastWords struct {
	http.ResponseWriter
	header http.Header
}

func (w lastWords) Header() http.Header { return w.header }

func (w lastWords) WriteHeader(int) {}
