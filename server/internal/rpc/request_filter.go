package rpc

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/admission"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/router"
)

const (
	// Limits on draining the body of a request that was rejected as too large.
	maxDrainBytes = 4 * maxBodyBytes
	drainTimeout  = 5 * time.Second

	// envelopeHeaderBytes is the size of the flags byte and the length that precede each message in
	// gRPC, gRPC-Web and Connect streams.
	envelopeHeaderBytes = 5
)

// encodingHeaders are the headers with which the supported protocols declare compression.
var encodingHeaders = [...]string{"Content-Encoding", "Connect-Content-Encoding", "Grpc-Encoding"}

// purposes lists the methods that the throttle does not queue as ordinary work.
var purposes = map[string]admission.Purpose{
	holdfastv1connect.SessionServiceRenewSessionProcedure: admission.Renewal,
	holdfastv1connect.LockServiceRenewProcedure:           admission.Renewal,
	holdfastv1connect.SessionServiceEventsProcedure:       admission.Events,
	holdfastv1connect.SessionServiceOpenSessionProcedure:  admission.NewSession,
	holdfastv1connect.LockServiceGetLockProcedure:         admission.Lookup,
}

// requestFilter is the HTTP middleware in front of the Connect handlers. It charges each request to
// the memory budget, checks its credential and permission, and rejects malformed HTTP requests with an
// explanation, where Connect would return a bare status code. It never executes an RPC itself.
type requestFilter struct {
	methods     map[string]http.Handler // Holdfast methods by URL path
	auxiliary   *http.ServeMux          // health checks and reflection
	errorWriter *connecthttp.ErrorWriter
	node        Node
	budget      *admission.Budget

	checkPermission func(*http.Request) (context.Context, *v1.Error)
}

// register adds the methods of server.
func (f *requestFilter) register(server *connect.Server, options []connecthttp.Option) {
	handlers := routes{}
	connecthttp.Mount(handlers, server, options...)
	for spec := range server.Specs() {
		h := handlers[spec.Procedure]
		if spec.StreamType == connect.StreamTypeServer {
			h = withStreamWriter(h)
		}
		f.methods[spec.Procedure] = h
	}
}

// routes is a connecthttp.ServeMux that only collects the handlers.
type routes map[string]http.Handler

func (r routes) Handle(pattern string, handler http.Handler) { r[pattern] = handler }

// limitReads makes the given methods share one limiter.
func (f *requestFilter) limitReads(limiter *admission.Limiter, procedures ...string) {
	for _, procedure := range procedures {
		f.methods[procedure] = limiter.LimitReads(f.methods[procedure])
	}
}

// lookup returns the handler for r's path, or nil.
func (f *requestFilter) lookup(r *http.Request) http.Handler {
	if h := f.methods[r.URL.Path]; h != nil {
		return h
	}
	// The mux matches any path below a service, but only known paths may become metric labels.
	_, declared := permissions[r.URL.Path]
	if h, pattern := f.auxiliary.Handler(r); declared && pattern != "" {
		return h
	}
	return nil
}

func (f *requestFilter) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if f.node.Leaderless() >= router.RequestTimeout {
		// A client behind a load balancer can reach a healthy node only by reconnecting (HF-10.2).
		// On HTTP/2, net/http turns this header into a GOAWAY frame.
		w.Header().Set("Connection", "close")
	}
	meter := f.budget.Meter(w, r)
	defer meter.Close()
	if contentType := r.Header.Get("Content-Type"); contentType == "application/proto" || isEnveloped(contentType) {
		f.serve(meter.Writer(), r, meter.Body())
		return
	}
	// Connect writes JSON errors without a trailing newline. Add one for terminals.
	recorder := &failureRecorder{ResponseWriter: meter.Writer()}
	f.serve(recorder, r, meter.Body())
	if recorder.failed {
		_, _ = io.WriteString(w, "\n") // fails only if the client disconnected
	}
}

// serve passes a request to its handler, unless a check fails. It reads the body only after the caller
// has been authenticated (HF-15.5).
func (f *requestFilter) serve(w http.ResponseWriter, r *http.Request, meteredBody io.ReadCloser) {
	handler := f.admitHeader(w, r)
	if handler == nil {
		return
	}
	ctx, denied := f.checkPermission(r)
	if denied != nil {
		f.budget.PaceRejection(r)
		writeError(f.errorWriter, w, r, denied)
		return
	}
	f.budget.Throttle.Admit(r, guard.Caller(ctx).Principal, purposes[r.URL.Path])
	// Replace Body only on a copy. net/http inspects the original Body for unread data, which it
	// would otherwise parse as the next request.
	r = r.WithContext(ctx)
	if f.admitBody(w, r, meteredBody) {
		handler.ServeHTTP(w, r)
	}
}

// admitHeader checks the request line and headers, and returns the handler. If the request is
// rejected, it writes the error response and returns nil.
func (f *requestFilter) admitHeader(w http.ResponseWriter, r *http.Request) http.Handler {
	handler := f.lookup(r)
	if handler == nil {
		f.reject(w, r, http.StatusNotFound, connect.Errorf(connect.CodeUnimplemented,
			"unknown method %s (hint: try POST %s with a JSON body)",
			apierror.Truncate(r.URL.Path), holdfastv1connect.LockServiceAcquireProcedure))
		return nil
	}
	if r.Method != http.MethodPost {
		w.Header().Set("Allow", http.MethodPost)
		f.reject(w, r, http.StatusMethodNotAllowed, connect.Errorf(connect.CodeUnimplemented,
			"HTTP method %s is not allowed (hint: use POST)", r.Method))
		return nil
	}
	contentType := r.Header.Get("Content-Type")
	if !isSupportedContentType(contentType) {
		detail := apierror.Invalid("content-type", fmt.Sprintf("%q is not supported", apierror.Truncate(contentType)), "")
		detail.Hint = "send -H 'content-type: application/json'"
		w.Header().Set("Accept-Post", "application/json, application/proto, application/grpc, application/grpc-web")
		f.reject(w, r, http.StatusUnsupportedMediaType, apierror.ToConnect(detail))
		return nil
	}
	for _, header := range encodingHeaders {
		if encoding := r.Header.Get(header); encoding != "" && encoding != "identity" {
			f.reject(w, r, http.StatusUnsupportedMediaType, connect.Errorf(connect.CodeUnimplemented,
				"%s %q is not supported (hint: disable compression)", strings.ToLower(header), apierror.Truncate(encoding)))
			return nil
		}
	}
	return handler
}

// admitBody replaces the body of r with meteredBody. If the body is too large, it writes the error
// response and returns false.
func (f *requestFilter) admitBody(w http.ResponseWriter, r *http.Request, meteredBody io.ReadCloser) bool {
	body := r.Body
	r.Body = meteredBody
	if r.ContentLength < 0 {
		// This bounds a whole reflection stream. Connect limits each of its messages.
		r.Body = http.MaxBytesReader(w, r.Body, 2*maxBodyBytes)
	}
	if r.ContentLength > maxBodyBytes || f.methods[r.URL.Path] != nil && messageTooLarge(r, isEnveloped(r.Header.Get("Content-Type"))) {
		r.Body = body // Drained data is discarded, so it is not charged to the budget.
		drainBody(w, r)
		w.Header().Set("Connection", "close")
		f.reject(w, r, http.StatusRequestEntityTooLarge, apierror.ToConnect(
			apierror.Invalid("body", "too large", fmt.Sprintf("at most %d bytes", maxBodyBytes))))
		return false
	}
	return true
}

// reject writes an error in the client's protocol. status is ignored for enveloped protocols, which
// report errors with HTTP status 200.
func (f *requestFilter) reject(w http.ResponseWriter, r *http.Request, status int, err error) {
	f.budget.PaceRejection(r)
	contentType := r.Header.Get("Content-Type")
	if !isEnveloped(contentType) {
		w = &statusOverride{ResponseWriter: w, status: status}
	}
	_ = f.errorWriter.Write(w, r, err) // fails only if the client disconnected
}

// drainBody discards the rest of a rejected HTTP/1.1 request. Closing a socket with unread data
// resets the connection, and the client would see the reset instead of the error. A client that is
// still waiting for "100 Continue" has sent no body, so there is nothing to drain.
func drainBody(w http.ResponseWriter, r *http.Request) {
	if r.ProtoMajor > 1 || r.ContentLength > maxDrainBytes || r.ContentLength > maxBodyBytes && r.Header.Get("Expect") != "" {
		return
	}
	if http.NewResponseController(w).SetReadDeadline(time.Now().Add(drainTimeout)) == nil {
		_, _ = io.CopyN(io.Discard, r.Body, maxDrainBytes) // The request is rejected either way.
	}
}

// messageTooLarge reports whether an enveloped or chunked body exceeds maxBodyBytes. It buffers the
// body and replaces r.Body with a reader that replays it.
//
// Connect enforces the same limit, but its error names no field. It also decodes an enveloped
// message before the body has ended, which would let a stalled client pin a decoded message of up
// to 50 times the encoded size.
func messageTooLarge(r *http.Request, enveloped bool) bool {
	if !enveloped && r.ContentLength >= 0 {
		return false
	}
	buf := bytes.NewBuffer(make([]byte, 0, 2*bytes.MinRead))
	defer func() { prependToBody(r, buf.Bytes()) }()
	limit := int64(maxBodyBytes)
	if enveloped {
		limit += envelopeHeaderBytes
		if fillBuffer(buf, r.Body, envelopeHeaderBytes) && binary.BigEndian.Uint32(buf.Bytes()[1:]) > maxBodyBytes {
			return true
		}
	}
	return fillBuffer(buf, r.Body, limit+1)
}

// fillBuffer reads from body until buf holds length bytes, and reports whether it does. Read errors
// are ignored because the metered body returns them again to the handler.
func fillBuffer(buf *bytes.Buffer, body io.Reader, length int64) bool {
	_, _ = buf.ReadFrom(io.LimitReader(body, length-int64(buf.Len())))
	return int64(buf.Len()) == length
}

func prependToBody(r *http.Request, data []byte) {
	r.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(data), r.Body), r.Body}
}

// isEnveloped reports whether the protocol prefixes each message with flags and a length.
func isEnveloped(contentType string) bool {
	kind := mediaType(contentType)
	return strings.HasPrefix(kind, "application/grpc") || strings.HasPrefix(kind, "application/connect+")
}

// mediaType returns a content type in lower case and without parameters.
func mediaType(contentType string) string {
	kind, _, _ := strings.Cut(contentType, ";")
	return strings.ToLower(strings.TrimSpace(kind))
}

func isSupportedContentType(contentType string) bool {
	switch mediaType(contentType) {
	case "application/json", "application/proto",
		"application/connect+json", "application/connect+proto",
		"application/grpc", "application/grpc+proto", "application/grpc+json",
		"application/grpc-web", "application/grpc-web+proto", "application/grpc-web+json":
		return true
	}
	return false
}

// failureRecorder records whether a response has an error status.
type failureRecorder struct {
	http.ResponseWriter
	failed bool
}

func (w *failureRecorder) WriteHeader(status int) {
	w.failed = status != http.StatusOK
	w.ResponseWriter.WriteHeader(status)
}

// Unwrap supports http.ResponseController.
func (w *failureRecorder) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// statusOverride replaces the HTTP status of a response.
type statusOverride struct {
	http.ResponseWriter
	status int
}

func (w *statusOverride) WriteHeader(int) { w.ResponseWriter.WriteHeader(w.status) }
