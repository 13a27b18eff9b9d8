// Package proxy implements the fault-injecting reverse proxy between an SDK client and the cluster.
// It decodes Connect, gRPC and gRPC-Web calls in binary or JSON, records them, and drops, delays,
// duplicates or fails them as a case requests.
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
	"strings"
	"time"

	"connectrpc.com/connect/v2/connecthttp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// endpoint proxies one client's calls to one node.
type endpoint struct {
	link      *Link
	node      string
	url       string
	address   string // the IP address of its listener
	backend   string
	gate      *gate
	streams   *gate // applies to streaming responses only
	server    *http.Server
	transport *http.Transport
	errors    *connecthttp.ErrorWriter
}

func newEndpoint(l *Link, node, backend string, backendTLS *tls.Config) (*endpoint, error) {
	open, host := listen, "127.0.0.1"
	if l.name != "" {
		open, host = l.listenForName, node+"."+l.name
	} else if l.TLS != nil {
		host = serverName
	}
	inner, err := open()
	if err != nil {
		return nil, err
	}
	ep := &endpoint{link: l, node: node, backend: backend, gate: newGate(), streams: newGate(),
		url: l.urlAt(host, inner), address: inner.Addr().(*net.TCPAddr).IP.String(), errors: connecthttp.NewErrorWriter()}
	protocols := &http.Protocols{}
	protocols.SetUnencryptedHTTP2(true)
	protocols.SetHTTP2(true)
	ep.transport = &http.Transport{TLSClientConfig: backendTLS.Clone(), Protocols: protocols, DisableCompression: true}
	serverProtocols := &http.Protocols{}
	serverProtocols.SetHTTP1(true)
	serverProtocols.SetUnencryptedHTTP2(true)
	ep.server = &http.Server{Handler: ep, Protocols: serverProtocols, ReadHeaderTimeout: time.Minute,
		ErrorLog: log.New(io.Discard, "", 0), // client disconnects are expected
		HTTP2:    &http.HTTP2Config{MaxConcurrentStreams: 10_000}}
	var ln net.Listener = &listener{Listener: inner, gate: ep.gate}
	if l.TLS != nil {
		serverProtocols.SetHTTP2(true)
		ln = tls.NewListener(ln, l.TLS.config)
	}
	go func() { _ = ep.server.Serve(ln) }() // returns on close
	return ep, nil
}

func (ep *endpoint) close() {
	_ = ep.server.Close()
	ep.transport.CloseIdleConnections()
}

// ServeHTTP records and forwards one call.
func (ep *endpoint) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	raw, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxMessageBytes))
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	method := path.Base(r.URL.Path)
	b := codecFor(r.Header.Get("Content-Type"), r.Header.Get("Content-Encoding"))
	service := strings.TrimPrefix(path.Dir(r.URL.Path), "/")
	pkg := protoreflect.FullName(service).Parent()
	request := b.decode(raw, pkg.Append(protoreflect.Name(method+"Request")))
	c := &Call{At: time.Now(), Node: ep.node, Method: method, Ops: opsOf(method, request),
		Protocol: strings.TrimPrefix(r.Header.Get("Content-Type"), "application/")}
	if s, ok := request.(interface{ GetSessionId() uint64 }); ok {
		c.Session = s.GetSessionId()
	}
	rule := ep.link.begin(c)
	defer ep.link.end(c)
	responseType := pkg.Append(protoreflect.Name(method + "Response"))
	ep.forward(w, r, raw, c, rule, responseType)
}

// begin adds a call to the trace and returns the rule to apply, or nil.
func (l *Link) begin(c *Call) *Rule {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.calls) < maxTracedCalls {
		l.calls = append(l.calls, c)
	} else {
		l.overflowed = true
	}
	for _, r := range l.rules {
		if !r.matches(c) {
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
			r.Times--
			if r.Times == 0 {
				r.Times = -1 // used up
			}
		}
		c.Fault, r.applied = r.Action, true
		return r
	}
	return nil
}

func (r *Rule) matches(c *Call) bool {
	if r.Nodes != nil && !slices.Contains(r.Nodes, c.Node) {
		return false
	}
	return r.Op == "any" || slices.ContainsFunc(c.Ops, func(o Op) bool { return o.Kind == r.Op })
}

func (l *Link) end(c *Call) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c.Took, c.Done = time.Since(c.At), true
	if c.Response == "" {
		c.Response = "no response"
	}
}

func (l *Link) setResponse(c *Call, text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c.Response = text
}

func (ep *endpoint) forward(w http.ResponseWriter, r *http.Request, raw []byte, c *Call, rule *Rule, responseType protoreflect.FullName) {
	ctx := r.Context()
	streams := c.Method == "Events" || c.Method == "WatchLocks"
	action := ""
	if rule != nil {
		action = rule.Action
	}
	switch action {
	case "drop-request":
		panic(http.ErrAbortHandler)
	case "error":
		ep.link.setResponse(c, rule.Reason)
		_ = ep.errors.Write(w, r, ep.injectedError(rule)) // fails only if the client disconnected
		return
	case "duplicate":
		if first, err := ep.send(ctx, r, raw); err == nil {
			_, _ = io.Copy(io.Discard, first.Body) // the client receives the second response
			_ = first.Body.Close()
		}
	case "delay-response", "drop-response":
		if !streams {
			ctx = context.WithoutCancel(ctx) // deliver the request even if the client gives up
		}
	}
	response, err := ep.send(ctx, r, raw)
	if err != nil {
		ep.link.setResponse(c, err.Error())
		panic(http.ErrAbortHandler)
	}
	defer response.Body.Close()
	if streams {
		injectResponseFault(ctx, rule)
		ep.forwardStream(ctx, w, response, c, responseType)
		return
	}
	body, err := io.ReadAll(response.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	body = ep.recordResponse(c, response, body, responseType)
	injectResponseFault(r.Context(), rule)
	body, wrongCluster := ep.link.rewriteRedirect(response, body)
	if leader := ep.redirectTarget(response, body); leader != "" && !wrongCluster {
		_ = ep.errors.Write(w, r, ep.injectedError(&Rule{Reason: "NOT_LEADER", Leader: leader})) // fails only if the client disconnected
		return
	}
	ep.write(w, response, body)
}

// injectResponseFault drops or delays the response if the rule requires it.
func injectResponseFault(ctx context.Context, rule *Rule) {
	if rule != nil && (rule.Action == "drop-response" || rule.Action == "delay-response" && !sleep(ctx, rule.Delay)) {
		panic(http.ErrAbortHandler)
	}
}

func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// strippedHeaders are not forwarded: they are hop-by-hop or would enable response compression.
var strippedHeaders = []string{"Connection", "Keep-Alive", "Transfer-Encoding", "Upgrade", "Accept-Encoding",
	"Connect-Accept-Encoding", "Grpc-Accept-Encoding", "Content-Length"}

func (ep *endpoint) send(ctx context.Context, r *http.Request, raw []byte) (*http.Response, error) {
	out, err := http.NewRequestWithContext(ctx, r.Method, ep.backend+r.URL.RequestURI(), bytes.NewReader(raw))
	if err != nil {
		return nil, err
	}
	out.Header = r.Header.Clone()
	for _, name := range strippedHeaders {
		out.Header.Del(name)
	}
	return ep.transport.RoundTrip(out)
}

// recordResponse adds a unary response to the trace and returns the body to send to the client.
func (ep *endpoint) recordResponse(c *Call, response *http.Response, body []byte, name protoreflect.FullName) []byte {
	b := codecFor(response.Header.Get("Content-Type"), response.Header.Get("Content-Encoding"))
	m := b.decode(body, name)
	text := summarize(m)
	if m == nil {
		text = errorText(response, body)
	}
	ep.link.mu.Lock()
	c.Response, c.Refused = text, refused(response)
	ep.link.mu.Unlock()
	if opened, ok := m.(*v1.OpenSessionResponse); ok {
		ep.link.AddSession(opened.GetSessionId())
	}
	executed, isBatch := m.(*v1.ExecuteResponse)
	// A busy cluster assigns a follower, but the routing of a case must not depend on the load of the others.
	changed := isBatch && executed.GetCluster().GetPreferredEndpoint() != ""
	if b.gzip && !b.enveloped && (changed || leaderOf(m) != "") {
		response.Header.Del("Content-Encoding") // the rewritten body is uncompressed
	}
	if changed {
		executed.Cluster.PreferredEndpoint = ""
		body = b.replace(body, m)
	}
	return ep.rewriteLeader(b, m, body)
}

// leaderOf returns the leader address in a response, or "".
func leaderOf(m proto.Message) string {
	if msg, ok := m.(interface{ GetCluster() *v1.ClusterRef }); ok {
		return msg.GetCluster().GetLeader()
	}
	return ""
}

// AddSession records a session of the client.
func (l *Link) AddSession(session uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !slices.Contains(l.sessions, session) {
		l.sessions = append(l.sessions, session)
	}
}

// rewriteLeader replaces the leader's address with that of its proxy endpoint, so that a client
// that follows the leader does not bypass the proxy.
func (ep *endpoint) rewriteLeader(b bodyCodec, m proto.Message, raw []byte) []byte {
	leader := leaderOf(m)
	if leader == "" {
		return raw
	}
	url := ""
	for _, other := range ep.link.endpoints {
		if other.backend == leader {
			url = other.url
		}
	}
	m.(interface{ GetCluster() *v1.ClusterRef }).GetCluster().Leader = url
	return b.replace(raw, m)
}

// replace returns raw with m in place of its first message.
func (b bodyCodec) replace(raw []byte, m proto.Message) []byte {
	rewritten, err := b.encode(m)
	if err != nil {
		return raw
	}
	if b.enveloped { // keep any later frames, such as trailers
		rewritten = append(rewritten, raw[5+int(binary.BigEndian.Uint32(raw[1:5])):]...)
	}
	return rewritten
}

func errorText(response *http.Response, body []byte) string {
	for _, h := range []http.Header{response.Header, response.Trailer} {
		if message := h.Get("Grpc-Message"); message != "" {
			return "error: " + message
		}
	}
	if len(body) > 300 {
		body = body[:300]
	}
	return strings.TrimSpace(response.Status + " " + string(body))
}

func (ep *endpoint) write(w http.ResponseWriter, response *http.Response, body []byte) {
	ep.writeHeader(w, response)
	_, _ = w.Write(body) // fails only if the client disconnected
	for name, values := range response.Trailer {
		w.Header()[http.TrailerPrefix+name] = values
	}
}

func (ep *endpoint) writeHeader(w http.ResponseWriter, response *http.Response) {
	for name, values := range response.Header {
		if !slices.Contains(strippedHeaders, name) && name != "Trailer" {
			w.Header()[name] = values
		}
	}
	w.WriteHeader(response.StatusCode)
}

// forwardStream relays a streaming response one message at a time.
func (ep *endpoint) forwardStream(ctx context.Context, w http.ResponseWriter, response *http.Response, c *Call, name protoreflect.FullName) {
	ep.waitForStreamGate(ctx)
	ep.link.rewriteRedirect(response, nil)
	ep.writeHeader(w, response)
	flush := http.NewResponseController(w)
	_ = flush.Flush() // the next write reports any error
	b := codecFor(response.Header.Get("Content-Type"), "")
	for {
		frame, err := readFrame(response.Body)
		ep.waitForStreamGate(ctx)
		if err != nil {
			if !errors.Is(err, io.EOF) {
				panic(http.ErrAbortHandler)
			}
			break
		}
		if m := b.decode(frame, name); m != nil {
			ep.recordEvent(c, m)
			frame = ep.rewriteLeader(b, m, frame)
		} else {
			frame, _ = ep.link.rewriteRedirect(response, frame)
		}
		if _, err := w.Write(frame); err != nil {
			return
		}
		_ = flush.Flush() // the next write reports any error
	}
	ep.link.rewriteRedirect(response, nil)
	for key, values := range response.Trailer {
		w.Header()[http.TrailerPrefix+key] = values
	}
}

// waitForStreamGate blocks while streams are frozen, and aborts the call if the client disconnects.
func (ep *endpoint) waitForStreamGate(ctx context.Context) {
	select {
	case <-ep.streams.unfrozen():
	case <-ctx.Done():
		panic(http.ErrAbortHandler)
	}
}

// recordEvent adds a stream message to the trace, skipping heartbeats.
func (ep *endpoint) recordEvent(c *Call, m proto.Message) {
	text := summarize(m)
	if w, ok := m.(*v1.WatchLocksResponse); ok {
		text = strings.ToLower(strings.TrimPrefix(w.GetKind().String(), "LOCK_EVENT_KIND_"))
	}
	if text == "state" || text == "progress" {
		return
	}
	ep.link.mu.Lock()
	defer ep.link.mu.Unlock()
	if len(c.Response) > maxSummaryBytes {
		return
	}
	if c.Response != "" {
		c.Response += "; "
	}
	c.Response += text
}

func readFrame(r io.Reader) ([]byte, error) {
	header := make([]byte, 5)
	if _, err := io.ReadFull(r, header); err != nil {
		return nil, err
	}
	length := int(header[1])<<24 | int(header[2])<<16 | int(header[3])<<8 | int(header[4])
	if length > maxMessageBytes {
		return nil, fmt.Errorf("stream message too large: %d bytes", length)
	}
	frame := make([]byte, 5+length)
	copy(frame, header)
	_, err := io.ReadFull(r, frame[5:])
	return frame, err
}
