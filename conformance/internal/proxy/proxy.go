// Package proxy stands between one client of an SDK and the nodes: a front for each node, on a port of
// its own. It knows the calls of the contract in all protocols (Connect, gRPC, gRPC-Web, binary and
// JSON), keeps a trace of them, and does harm to those that a case names.
package proxy

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// Front is what a client takes for a node.
type Front struct {
	link    *Link
	node    string
	url     string
	backend string
	gate    *gate
	streams *gate // only for what streams tell
	server  *http.Server
	through *http.Transport
	errors  *connect.ErrorWriter
}

func newFront(l *Link, node, backend string) (*Front, error) {
	inner, err := listen()
	if err != nil {
		return nil, err
	}
	f := &Front{link: l, node: node, backend: backend, gate: newGate(), streams: newGate(),
		url: "http://" + inner.Addr().String(), errors: connect.NewErrorWriter()}
	protocols := &http.Protocols{}
	protocols.SetUnencryptedHTTP2(true)
	f.through = &http.Transport{Protocols: protocols, DisableCompression: true}
	both := &http.Protocols{}
	both.SetHTTP1(true)
	both.SetUnencryptedHTTP2(true)
	f.server = &http.Server{Handler: f, Protocols: both, ReadHeaderTimeout: time.Minute,
		ErrorLog: log.New(io.Discard, "", 0), // it tells of every connection that a client ends politely
		HTTP2:    &http.HTTP2Config{MaxConcurrentStreams: 10_000}}
	var on net.Listener = &listener{Listener: inner, gate: f.gate}
	if l.TLS != nil {
		both.SetHTTP2(true)
		on = tls.NewListener(on, l.TLS.config)
		f.url = "https://" + net.JoinHostPort(frontName, strconv.Itoa(inner.Addr().(*net.TCPAddr).Port))
	}
	go func() { _ = f.server.Serve(on) }() // ends with Close
	return f, nil
}

func (f *Front) close() {
	_ = f.server.Close() // connections that are left are not ours to care about
	f.through.CloseIdleConnections()
}

// ServeHTTP carries one call.
func (f *Front) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	raw, err := io.ReadAll(http.MaxBytesReader(w, r.Body, bytesMost))
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	method := path.Base(r.URL.Path)
	b := bodyOf(r.Header.Get("Content-Type"), r.Header.Get("Content-Encoding"))
	service := strings.TrimPrefix(path.Dir(r.URL.Path), "/")
	pkg := protoreflect.FullName(service).Parent()
	request := b.decode(raw, pkg.Append(protoreflect.Name(method+"Request")))
	c := &Call{At: time.Now(), Node: f.node, Method: method, Ops: opsOf(method, request),
		Protocol: strings.TrimPrefix(r.Header.Get("Content-Type"), "application/")}
	if s, ok := request.(interface{ GetSessionId() uint64 }); ok {
		c.Session = s.GetSessionId()
	}
	rule := f.link.begin(c)
	defer f.link.end(c)
	answer := pkg.Append(protoreflect.Name(method + "Response"))
	f.carry(w, r, raw, c, rule, answer)
}

// begin notes a call and finds what is to be done to it.
func (l *Link) begin(c *Call) *Rule {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.calls) < callsMost {
		l.calls = append(l.calls, c)
	} else {
		l.wild = true
	}
	for _, r := range l.rules {
		if !r.fits(c) {
			continue
		}
		if r.Skip > 0 {
			r.Skip--
			continue
		}
		if r.Times < 0 {
			continue
		}
		if r.Times > 0 {
			if r.Times--; r.Times == 0 {
				r.Times = -1 // used up
			}
		}
		c.Harm, r.applied = r.Action, true
		return r
	}
	return nil
}

func (r *Rule) fits(c *Call) bool {
	if r.Nodes != nil && !slices.Contains(r.Nodes, c.Node) {
		return false
	}
	return r.Op == "any" || slices.ContainsFunc(c.Ops, func(o Op) bool { return o.Kind == r.Op })
}

func (l *Link) end(c *Call) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c.Took, c.Done = time.Since(c.At), true
	if c.Answer == "" {
		c.Answer = "no answer"
	}
}

func (l *Link) told(c *Call, text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c.Answer = text
}

func (f *Front) carry(w http.ResponseWriter, r *http.Request, raw []byte, c *Call, rule *Rule, answer protoreflect.FullName) {
	ctx := r.Context()
	streams := c.Method == "Events" || c.Method == "WatchLocks"
	action := ""
	if rule != nil {
		action = rule.Action
	}
	switch action {
	case "lose-request":
		panic(http.ErrAbortHandler)
	case "answer":
		f.link.told(c, rule.Reason)
		_ = f.errors.Write(w, r, f.refusal(rule)) // the client has gone
		return
	case "delay":
		if !pause(ctx, rule.Delay) {
			panic(http.ErrAbortHandler)
		}
	case "twice":
		if first, err := f.send(ctx, r, raw); err == nil {
			_, _ = io.Copy(io.Discard, first.Body) // the second answer is the one that counts
			_ = first.Body.Close()
		}
	case "late", "lose-reply":
		if !streams {
			ctx = context.WithoutCancel(ctx) // the server gets it whatever the client does meanwhile
		}
	}
	response, err := f.send(ctx, r, raw)
	if err != nil {
		f.link.told(c, err.Error())
		panic(http.ErrAbortHandler)
	}
	defer response.Body.Close()
	if streams {
		harmReply(ctx, rule)
		f.stream(ctx, w, response, c, answer)
		return
	}
	whole, err := io.ReadAll(response.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	whole = f.note(c, response, whole, answer)
	harmReply(r.Context(), rule)
	if leader := f.sentTo(response, whole); leader != "" {
		_ = f.errors.Write(w, r, f.refusal(&Rule{Reason: "NOT_LEADER", Leader: leader})) // the client has gone
		return
	}
	f.write(w, response, whole)
}

// harmReply loses a reply, or holds it back, if the rule says so.
func harmReply(ctx context.Context, rule *Rule) {
	if rule != nil && (rule.Action == "lose-reply" || rule.Action == "late" && !pause(ctx, rule.Delay)) {
		panic(http.ErrAbortHandler)
	}
}

func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// dropped are headers that concern one connection, or would bring answers that cannot be read here.
var dropped = []string{"Connection", "Keep-Alive", "Transfer-Encoding", "Upgrade", "Accept-Encoding",
	"Connect-Accept-Encoding", "Grpc-Accept-Encoding", "Content-Length"}

func (f *Front) send(ctx context.Context, r *http.Request, raw []byte) (*http.Response, error) {
	out, err := http.NewRequestWithContext(ctx, r.Method, f.backend+r.URL.RequestURI(), bytes.NewReader(raw))
	if err != nil {
		return nil, err
	}
	out.Header = r.Header.Clone()
	for _, name := range dropped {
		out.Header.Del(name)
	}
	return f.through.RoundTrip(out)
}

// note keeps what an answer says, and returns it as the client shall see it.
func (f *Front) note(c *Call, response *http.Response, whole []byte, name protoreflect.FullName) []byte {
	b := bodyOf(response.Header.Get("Content-Type"), response.Header.Get("Content-Encoding"))
	m := b.decode(whole, name)
	text := summary(m)
	if m == nil {
		text = refusalText(response, whole)
	}
	f.link.told(c, text)
	if opened, ok := m.(*v1.OpenSessionResponse); ok {
		f.link.opened(opened.GetSessionId())
	}
	if b.gzip && !b.enveloped && leaderOf(m) != "" {
		response.Header.Del("Content-Encoding") // it is not compressed again
	}
	return f.renamed(b, m, whole)
}

// leaderOf is the address of the leader that an answer tells; empty if it tells none.
func leaderOf(m proto.Message) string {
	if told, ok := m.(interface{ GetCluster() *v1.ClusterRef }); ok {
		return told.GetCluster().GetLeader()
	}
	return ""
}

func (l *Link) opened(session uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !slices.Contains(l.sessions, session) {
		l.sessions = append(l.sessions, session)
	}
}

// renamed replaces the address of the leader by that of its front, so that a client that goes there
// does not leave the proxy behind.
func (f *Front) renamed(b body, m proto.Message, raw []byte) []byte {
	leader := leaderOf(m)
	if leader == "" {
		return raw
	}
	url := ""
	for _, front := range f.link.fronts {
		if front.backend == leader {
			url = front.url
		}
	}
	m.(interface{ GetCluster() *v1.ClusterRef }).GetCluster().Leader = url
	again, err := b.encode(m)
	if err != nil {
		return raw
	}
	if b.enveloped { // what follows the message, such as trailers, stays
		again = append(again, raw[5+int(binary.BigEndian.Uint32(raw[1:5])):]...)
	}
	return again
}

func refusalText(response *http.Response, whole []byte) string {
	for _, h := range []http.Header{response.Header, response.Trailer} {
		if message := h.Get("Grpc-Message"); message != "" {
			return "error: " + message
		}
	}
	if len(whole) > 300 {
		whole = whole[:300]
	}
	return strings.TrimSpace(response.Status + " " + string(whole))
}

func (f *Front) write(w http.ResponseWriter, response *http.Response, whole []byte) {
	f.head(w, response)
	_, _ = w.Write(whole) // the client has gone
	for name, values := range response.Trailer {
		w.Header()[http.TrailerPrefix+name] = values
	}
}

func (f *Front) head(w http.ResponseWriter, response *http.Response) {
	for name, values := range response.Header {
		if !slices.Contains(dropped, name) && name != "Trailer" {
			w.Header()[name] = values
		}
	}
	w.WriteHeader(response.StatusCode)
}

// stream passes a stream on, message by message.
func (f *Front) stream(ctx context.Context, w http.ResponseWriter, response *http.Response, c *Call, name protoreflect.FullName) {
	f.waitToTell(ctx)
	f.head(w, response)
	flush := http.NewResponseController(w)
	_ = flush.Flush() // the client has gone
	b := bodyOf(response.Header.Get("Content-Type"), "")
	for {
		frame, err := readFrame(response.Body)
		f.waitToTell(ctx)
		if err != nil {
			if !errors.Is(err, io.EOF) {
				panic(http.ErrAbortHandler)
			}
			break
		}
		if m := b.decode(frame, name); m != nil {
			f.noteEvent(c, m)
			frame = f.renamed(b, m, frame)
		}
		if _, err := w.Write(frame); err != nil {
			return
		}
		_ = flush.Flush() // the next write tells
	}
	for key, values := range response.Trailer {
		w.Header()[http.TrailerPrefix+key] = values
	}
}

// waitToTell waits until streams may tell something, or until the client has gone.
func (f *Front) waitToTell(ctx context.Context) {
	select {
	case <-f.streams.passage():
	case <-ctx.Done():
		panic(http.ErrAbortHandler)
	}
}

// noteEvent adds an event to what the call was answered, but for those that say nothing.
func (f *Front) noteEvent(c *Call, m proto.Message) {
	text := summary(m)
	if w, ok := m.(*v1.WatchLocksResponse); ok {
		text = strings.ToLower(strings.TrimPrefix(w.GetKind().String(), "LOCK_EVENT_KIND_"))
	}
	if text == "state" || text == "progress" {
		return
	}
	f.link.mu.Lock()
	defer f.link.mu.Unlock()
	if len(c.Answer) > answerMost {
		return
	}
	if c.Answer != "" {
		c.Answer += "; "
	}
	c.Answer += text
}

func readFrame(r io.Reader) ([]byte, error) {
	head := make([]byte, 5)
	if _, err := io.ReadFull(r, head); err != nil {
		return nil, err
	}
	length := int(head[1])<<24 | int(head[2])<<16 | int(head[3])<<8 | int(head[4])
	if length > bytesMost {
		return nil, fmt.Errorf("a message of %d bytes", length)
	}
	frame := make([]byte, 5+length)
	copy(frame, head)
	_, err := io.ReadFull(r, frame[5:])
	return frame, err
}
