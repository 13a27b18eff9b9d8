//go:build holdfast_scripted

package main

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"syscall"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

// Each message of a Connect stream follows a byte of flags and its length in four bytes.
const (
	envelopeHeaderBytes = 5
	flagEndOfStream     = 2
)

// network is the SDK's http.RoundTripper in scripted mode. It reports each request to the runner, and
// encodes the runner's replies in the Connect protocol.
type network struct {
	observe func(*pb.Observation)

	mu     sync.Mutex
	lastID uint64
	calls  map[uint64]*call // those that have not ended
}

// call is a request and the body of its response.
type call struct {
	request *http.Request
	stream  bool
	replies chan *pb.Reply

	unread []byte // the rest of the last reply
	end    error  // what Read returns after unread; nil while the stream is open
}

// maxUnreadReplies is the number of stream messages by which the runner may be ahead of the SDK.
const maxUnreadReplies = 1 << 10

func (n *network) RoundTrip(r *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(r.Body)
	if err := errors.Join(err, r.Body.Close(), r.Context().Err()); err != nil {
		return nil, err
	}
	c := &call{request: r, replies: make(chan *pb.Reply, 1)}
	if strings.HasPrefix(r.Header.Get("Content-Type"), "application/connect+") {
		c.stream, c.replies, body = true, make(chan *pb.Reply, maxUnreadReplies), body[envelopeHeaderBytes:]
	}
	n.announce(c, body)
	reply, err := c.nextReply()
	if err != nil {
		return nil, err
	}
	response := &http.Response{StatusCode: http.StatusOK, Header: http.Header{"Content-Type": r.Header["Content-Type"]}, Body: c}
	c.accept(reply)
	if reply.GetStatus() != nil && !c.stream {
		response = errorResponse(r, reply.GetStatus()).Result()
	}
	for name, value := range reply.GetHeaders() {
		response.Header.Set(name, value)
	}
	return response, nil
}

// announce reports a request, and later its cancellation unless a reply has ended it.
func (n *network) announce(c *call, message []byte) {
	sent := &pb.Sent{Node: c.request.URL.Host, Method: c.request.URL.Path, Request: message, Headers: map[string]string{}}
	for name := range c.request.Header {
		sent.Headers[strings.ToLower(name)] = c.request.Header.Get(name)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lastID++
	sent.Call, n.calls[n.lastID] = n.lastID, c
	n.observe(&pb.Observation{Observation: &pb.Observation_Sent{Sent: sent}})
	context.AfterFunc(c.request.Context(), func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		if n.calls[sent.GetCall()] != nil {
			delete(n.calls, sent.GetCall())
			n.observe(&pb.Observation{Observation: &pb.Observation_Cancelled{Cancelled: sent.GetCall()}})
		}
	})
}

func (n *network) reply(reply *pb.Reply) {
	n.mu.Lock()
	defer n.mu.Unlock()
	c := n.calls[reply.GetCall()]
	if c == nil {
		return
	}
	if _, isMessage := reply.GetReply().(*pb.Reply_Message); !isMessage || !c.stream {
		delete(n.calls, reply.GetCall())
	}
	c.replies <- reply
}

// nextReply waits for a message or a status, and returns anything else as the error of net/http.
func (c *call) nextReply() (*pb.Reply, error) {
	select {
	case <-c.request.Context().Done():
		return nil, c.request.Context().Err()
	case reply := <-c.replies:
		switch reply.GetDisconnect() {
		case pb.Disconnect_DISCONNECT_REFUSED:
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
		case pb.Disconnect_DISCONNECT_RESET:
			return nil, &net.OpError{Op: "read", Net: "tcp", Err: syscall.ECONNRESET}
		default:
			return reply, nil
		}
	}
}

// accept makes a message or a status the next part of the response body.
func (c *call) accept(reply *pb.Reply) {
	switch status := reply.GetStatus(); {
	case !c.stream:
		c.unread, c.end = reply.GetMessage(), io.EOF
	case status == nil:
		c.unread = envelope(0, reply.GetMessage())
	case status.GetCode() == 0:
		c.unread, c.end = envelope(flagEndOfStream, []byte("{}")), io.EOF
	default:
		c.unread, c.end = errorResponse(c.request, status).Body.Bytes(), io.EOF
	}
}

func (c *call) Read(p []byte) (int, error) {
	for len(c.unread) == 0 {
		if c.end != nil {
			return 0, c.end
		}
		var reply *pb.Reply
		reply, c.end = c.nextReply()
		if c.end == nil {
			c.accept(reply)
		}
	}
	n := copy(p, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

// Close does nothing, because Connect also cancels the request's context.
func (*call) Close() error { return nil }

func envelope(flags byte, message []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{flags}, uint32(len(message))), message...)
}

// errorResponse returns what a server would write to end the request with status.
func errorResponse(r *http.Request, status *pb.Status) *httptest.ResponseRecorder {
	err := connect.NewError(connect.Code(status.GetCode()), status.GetMessage())
	if len(status.GetError()) > 0 {
		err = err.WithDetail(&connect.ErrorDetail{Type: "holdfast.v1.Error", Value: status.GetError()})
	}
	recorder := httptest.NewRecorder()
	_ = connecthttp.NewErrorWriter().Write(recorder, r, err) // a recorder does not fail
	return recorder
}
