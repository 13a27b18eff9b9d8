package rpc

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"
	"connectrpc.com/grpchealth"
	"connectrpc.com/grpcreflect"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1/peerv1connect"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// peerBodyBytesMax bounds a message between nodes: a merged forward and what lies around it.
const peerBodyBytesMax = 8 << 20

// serviceNames are the services of the client port.
var serviceNames = []string{
	holdfastv1connect.AdminServiceName,
	holdfastv1connect.ClusterServiceName,
	holdfastv1connect.LockServiceName,
	holdfastv1connect.SessionServiceName,
}

// Handler serves clients: Connect, gRPC and gRPC-Web, health and reflection.
func (s *Services) Handler() http.Handler {
	options := connect.WithHandlerOptions(
		codecOptions(s.decodes),
		s.commonOptions(bodyBytesMax),
		connect.WithInterceptors(observer{s}),
	)
	d := &door{
		methods: map[string]http.Handler{}, errors: connect.NewErrorWriter(codecOptions(s.decodes)), node: s.Node, budget: s.Budget,
	}
	d.open(holdfastv1connect.NewLockServiceHandler(lockService{s}, options))
	d.open(holdfastv1connect.NewSessionServiceHandler(sessionService{s}, options))
	d.open(holdfastv1connect.NewAdminServiceHandler(adminService{s}, options))
	d.open(holdfastv1connect.NewClusterServiceHandler(clusterService{s}, options))
	d.takeTurns(newTurns(s.Budget, "locks to show"),
		holdfastv1connect.LockServiceGetLockProcedure, holdfastv1connect.LockServiceExplainWaitProcedure)
	d.takeTurns(newTurns(s.Budget, "lists to show"), holdfastv1connect.LockServiceListLocksProcedure,
		holdfastv1connect.SessionServiceListSessionsProcedure, holdfastv1connect.AdminServiceListDeadlocksProcedure)
	d.foreign = http.NewServeMux()
	foreign := s.commonOptions(bodyBytesMax)
	d.foreign.Handle(grpchealth.NewHandler(health{s}, foreign))
	reflector := grpcreflect.NewStaticReflector(append(slices.Clone(serviceNames), grpchealth.HealthV1ServiceName)...)
	d.foreign.Handle(grpcreflect.NewHandlerV1(reflector, foreign))
	d.foreign.Handle(grpcreflect.NewHandlerV1Alpha(reflector, foreign))
	return d
}

// PeerHandler serves the other nodes.
func (s *Services) PeerHandler() http.Handler {
	mux := http.NewServeMux()
	mux.Handle(peerv1connect.NewPeerServiceHandler(peerService{s}, s.commonOptions(peerBodyBytesMax)))
	return http.MaxBytesHandler(mux, 2*peerBodyBytesMax)
}

// commonOptions bound what is read, keep compression off (a compressor costs more than our small
// messages are worth, and a bomb cannot be sent to a server that unpacks nothing), and turn panics
// into errors.
func (s *Services) commonOptions(bytesMax int) connect.HandlerOption {
	return connect.WithHandlerOptions(
		connect.WithReadMaxBytes(bytesMax),
		connect.WithCompression("gzip", nil, nil),
		connect.WithRecover(func(_ context.Context, spec connect.Spec, _ http.Header, cause any) error {
			return s.panicked(spec.Procedure, cause)
		}),
	)
}

// panicked logs a panic and gives the error for its caller.
func (s *Services) panicked(procedure string, cause any) error {
	s.Logger.Error("a call panicked", "procedure", procedure, "cause", fmt.Sprint(cause), "stack", string(debug.Stack()))
	return toConnect(errors.New("panic"))
}

// health tells load balancers whether to send calls here.
type health struct{ *Services }

func (h health) Check(_ context.Context, r *grpchealth.CheckRequest) (*grpchealth.CheckResponse, error) {
	if r.Service != "" && !slices.Contains(serviceNames, r.Service) {
		return nil, connect.NewError(connect.CodeNotFound, fmt.Errorf("no service %q", clip(r.Service)))
	}
	status := grpchealth.StatusServing
	if h.stopping.Err() != nil || !h.Ready() {
		status = grpchealth.StatusNotServing
	}
	return &grpchealth.CheckResponse{Status: status}, nil
}

// door looks at requests before connect does, and gives those that would get a bare status code a
// text that says what is wrong with them.
type door struct {
	methods map[string]http.Handler // of our services, by path
	foreign *http.ServeMux          // health and reflection
	errors  *connect.ErrorWriter
	node    Node
	budget  *Budget
}

// open lets in the calls of a service of the contract.
func (d *door) open(path string, handler http.Handler) {
	service := protoreflect.FullName(strings.Trim(path, "/"))
	descriptor, err := protoregistry.GlobalFiles.FindDescriptorByName(service)
	if err != nil {
		panic(err) // it is compiled in
	}
	methods := descriptor.(protoreflect.ServiceDescriptor).Methods()
	for i := range methods.Len() {
		method := methods.Get(i)
		h := handler
		if method.IsStreamingServer() {
			h = withWriter(h)
		}
		d.methods[path+string(method.Name())] = h
	}
}

// takeTurns has the calls of these methods share turns.
func (d *door) takeTurns(t *turns, paths ...string) {
	for _, path := range paths {
		d.methods[path] = inTurns(t, d.methods[path])
	}
}

// handler gives what serves a path; nil if there is no such method.
func (d *door) handler(r *http.Request) http.Handler {
	if h := d.methods[r.URL.Path]; h != nil {
		return h
	}
	if h, pattern := d.foreign.Handler(r); pattern != "" {
		return h
	}
	return nil
}

func (d *door) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	// Behind a load balancer, or a name of several nodes, a caller gets to another one only by another connection.
	if d.node.Leaderless() >= patience {
		w.Header().Set("Connection", "close") // of HTTP/2 net/http makes a GOAWAY
	}
	p := d.budget.passage(w, r)
	defer p.end()
	if r.ProtoMajor == 1 {
		// By the body of its own request net/http knows that some of it is left unread, and is not the next request.
		r = r.WithContext(r.Context())
	}
	if contentType := r.Header.Get("Content-Type"); contentType == "application/proto" || isFramed(contentType) {
		if handler := d.admit(w, r, &p.in); handler != nil {
			handler.ServeHTTP(&p.out, r)
		}
		return
	}
	line := errorLine{ResponseWriter: &p.out}
	if handler := d.admit(&line, r, &p.in); handler != nil {
		handler.ServeHTTP(&line, r)
	}
	if line.failed {
		_, _ = io.WriteString(w, "\n") // the caller has gone
	}
}

// errorLine notices errors. Like other JSON they are to end with a new line, which the terminal of a person with
// curl needs, and connect leaves it out.
type errorLine struct {
	http.ResponseWriter
	failed bool
}

func (l *errorLine) WriteHeader(status int) {
	l.failed = status != http.StatusOK
	l.ResponseWriter.WriteHeader(status)
}

// Unwrap is for http.ResponseController.
func (l *errorLine) Unwrap() http.ResponseWriter { return l.ResponseWriter }

// admit gives what is to serve a request, or refuses it and gives nil.
func (d *door) admit(w http.ResponseWriter, r *http.Request, counted io.ReadCloser) http.Handler {
	handler := d.handler(r)
	if handler == nil {
		d.refuse(w, r, http.StatusNotFound, connect.NewError(connect.CodeUnimplemented,
			fmt.Errorf("%s is no method of this server (hint: try POST %s with a JSON body)",
				clip(r.URL.Path), holdfastv1connect.LockServiceAcquireProcedure)))
		return nil
	}
	if r.Method != http.MethodPost {
		w.Header().Set("Allow", http.MethodPost)
		d.refuse(w, r, http.StatusMethodNotAllowed, connect.NewError(connect.CodeUnimplemented,
			fmt.Errorf("%s is not served (hint: use POST)", r.Method)))
		return nil
	}
	contentType := r.Header.Get("Content-Type")
	if !knownContentType(contentType) {
		detail := place{}.invalid("content-type", fmt.Sprintf("%q is not understood", clip(contentType)), "")
		detail.Hint = "send -H 'content-type: application/json'"
		w.Header().Set("Accept-Post", "application/json, application/proto, application/grpc, application/grpc-web")
		d.refuse(w, r, http.StatusUnsupportedMediaType, connectError(detail))
		return nil
	}
	for _, header := range encodingHeaders {
		if encoding := r.Header.Get(header); encoding != "" && encoding != "identity" {
			d.refuse(w, r, http.StatusUnsupportedMediaType, connect.NewError(connect.CodeUnimplemented,
				fmt.Errorf("%s %q is not unpacked here (hint: send the body as it is)",
					strings.ToLower(header), clip(encoding))))
			return nil
		}
	}
	body := r.Body
	r.Body = counted
	if r.ContentLength < 0 {
		// Streams of reflection may be long; each message of theirs is bounded by connect.
		r.Body = http.MaxBytesReader(w, r.Body, 2*bodyBytesMax)
	}
	if r.ContentLength > bodyBytesMax || d.methods[r.URL.Path] != nil && overlong(r, isFramed(contentType)) {
		r.Body = body // nothing of it is kept
		hearOut(w, r)
		w.Header().Set("Connection", "close")
		d.refuse(w, r, http.StatusRequestEntityTooLarge, connectError(
			place{}.invalid("body", "too long", fmt.Sprintf("at most %d bytes", bodyBytesMax))))
		return nil
	}
	return handler
}

// How much of a body that is refused is read all the same, and for how long.
const (
	refusedBytesMax = 4 * bodyBytesMax
	refusedTimeout  = 5 * time.Second
)

// hearOut lets a caller over HTTP/1.1 come to the end of its request. A connection that is closed before is reset, and
// its caller hears of that instead of the reason. One that has asked whether to send at all need not begin.
func hearOut(w http.ResponseWriter, r *http.Request) {
	if r.ProtoMajor > 1 || r.ContentLength > refusedBytesMax || r.ContentLength > bodyBytesMax && r.Header.Get("Expect") != "" {
		return
	}
	if http.NewResponseController(w).SetReadDeadline(time.Now().Add(refusedTimeout)) == nil {
		_, _ = io.CopyN(io.Discard, r.Body, refusedBytesMax) // it is refused, however this ends
	}
}

// overlong tells whether a message is too long whose length the headers do not tell. connect would notice it
// too, but has no word for the field and the limit. And it would decode a message, which may make it fifty times as large,
// before it waits for the end of the body. What was read to find out is put back.
func overlong(r *http.Request, framed bool) bool {
	if !framed && r.ContentLength >= 0 {
		return false
	}
	read := bytes.NewBuffer(make([]byte, 0, 2*bytes.MinRead)) // after an error, whoever reads on gets that again
	defer func() { putBack(r, read.Bytes()) }()
	most := int64(bodyBytesMax)
	if framed {
		if most += frameHead; readUpTo(read, r.Body, frameHead) && binary.BigEndian.Uint32(read.Bytes()[1:]) > bodyBytesMax {
			return true
		}
	}
	return readUpTo(read, r.Body, most+1)
}

// readUpTo tells whether it could fill a buffer to that length.
func readUpTo(read *bytes.Buffer, from io.Reader, length int64) bool {
	_, _ = read.ReadFrom(io.LimitReader(from, length-int64(read.Len())))
	return int64(read.Len()) == length
}

// putBack puts back what was read of a body.
func putBack(r *http.Request, read []byte) {
	r.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(read), r.Body), r.Body}
}

// frameHead is what stands before each message of a stream: flags, and its length.
const frameHead = 5

// isFramed tells the protocols that put flags and a length before each message.
func isFramed(contentType string) bool {
	kind := mediaType(contentType)
	return strings.HasPrefix(kind, "application/grpc") || strings.HasPrefix(kind, "application/connect+")
}

// mediaType is what counts of a content type.
func mediaType(contentType string) string {
	kind, _, _ := strings.Cut(contentType, ";")
	return strings.ToLower(strings.TrimSpace(kind))
}

// encodingHeaders say how a body is packed, in the protocols that we speak.
var encodingHeaders = [...]string{"Content-Encoding", "Connect-Content-Encoding", "Grpc-Encoding"}

// refuse answers in the protocol of a caller that expects a status of its own, and with an HTTP
// status and JSON to all others.
func (d *door) refuse(w http.ResponseWriter, r *http.Request, status int, err *connect.Error) {
	contentType := r.Header.Get("Content-Type")
	if !isFramed(contentType) {
		w = &withStatus{ResponseWriter: w, status: status}
	}
	_ = d.errors.Write(w, r, err) // it fails only if the caller has gone
}

// withStatus replaces the status of a response.
type withStatus struct {
	http.ResponseWriter
	status int
}

func (w *withStatus) WriteHeader(int) { w.ResponseWriter.WriteHeader(w.status) }

func knownContentType(contentType string) bool {
	switch mediaType(contentType) {
	case "application/json", "application/proto",
		"application/connect+json", "application/connect+proto",
		"application/grpc", "application/grpc+proto", "application/grpc+json",
		"application/grpc-web", "application/grpc-web+proto", "application/grpc-web+json":
		return true
	}
	return false
}

// observer counts the calls of clients.
type observer struct{ *Services }

func (o observer) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
		start := time.Now()
		response, err := next(ctx, r)
		o.called(ctx, r.Spec().Procedure, time.Since(start), err)
		return response, err
	}
}

func (o observer) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return next
}

func (o observer) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return func(ctx context.Context, stream connect.StreamingHandlerConn) error {
		start := time.Now()
		err := next(ctx, stream)
		o.called(ctx, stream.Spec().Procedure, time.Since(start), err)
		return err
	}
}

func (o observer) called(ctx context.Context, procedure string, took time.Duration, err error) {
	code := "ok"
	switch {
	case errors.Is(err, context.Canceled): // connect gives it this code later
		code = connect.CodeCanceled.String()
	case errors.Is(err, context.DeadlineExceeded):
		code = connect.CodeDeadlineExceeded.String()
	case err != nil:
		code = connect.CodeOf(err).String()
	}
	o.Observer.Called(strings.TrimPrefix(procedure, "/holdfast.v1."), code, took)
	if o.Logger.Enabled(ctx, slog.LevelDebug) {
		o.Logger.Debug("call", "procedure", procedure, "code", code, "took", took)
	}
}
