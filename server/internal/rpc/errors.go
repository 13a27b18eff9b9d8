package rpc

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"math"
	"net/http"
	"os"
	"strconv"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/router"
)

// WriteNoCluster rejects a client request, in the protocol it uses, on a node that has no cluster
// yet. The reason may name other nodes, so only an authenticated caller receives it.
func WriteNoCluster(w http.ResponseWriter, r *http.Request, g *guard.Guard, reason string) {
	detail := router.NoQuorumError()
	detail.Message = "this node has no cluster yet"
	detail.Hint = "the request had no effect; start the other nodes, and check --join and --bootstrap-expect"
	if required, declared := permissions[r.URL.Path]; declared && !required.public || !g.Enabled() {
		if _, err := g.Authenticate(r); err == nil {
			detail.Message += ": " + reason
		} else if err.GetReason() == apierror.Unauthenticated {
			detail = err
		}
	}
	w.Header().Set("Connection", "close") // behind a load balancer, the retry may reach another node
	writeError(connecthttp.NewErrorWriter(), w, r, detail)
}

// writeError responds with an API error in the protocol of the request.
func writeError(writer *connecthttp.ErrorWriter, w http.ResponseWriter, r *http.Request, detail *v1.Error) {
	maps.Copy(w.Header(), errorHeaders(detail))
	_ = writer.Write(w, r, apierror.ToConnect(detail)) // fails only if the client disconnected
}

// errorHeaders returns the headers that accompany an API error. detail may be nil.
func errorHeaders(detail *v1.Error) http.Header {
	header := http.Header{}
	if detail.GetReason() == apierror.Unauthenticated {
		header.Set("WWW-Authenticate", apierror.Challenge)
	}
	if after := detail.GetRetryAfter(); after != nil {
		header.Set("Retry-After", strconv.Itoa(int(math.Ceil(after.AsDuration().Seconds()))))
	}
	return header
}

// errorInterceptor is the outermost interceptor. It converts a panic to an INTERNAL error, and
// prepares every error for the wire.
func errorInterceptor(logger *slog.Logger) connect.ServerInterceptor {
	return func(next connect.ServerFunc) connect.ServerFunc {
		return func(ctx context.Context, spec connect.Spec, stream connect.ServerStream) (err error) {
			defer func() {
				if cause := recover(); cause == http.ErrAbortHandler { //nolint:errorlint // net/http compares in the same way
					panic(cause)
				} else if cause != nil {
					err = apierror.ToConnect(apierror.FromPanic(logger, spec.Procedure, cause))
				}
				if err != nil {
					addErrorHeaders(ctx, spec, apierror.Detail(err))
					err = ownError(err)
				}
			}()
			return next(ctx, spec, stream)
		}
	}
}

// addErrorHeaders puts the errorHeaders next to the error, which is in the trailers except for a unary
// call in the Connect protocol.
func addErrorHeaders(ctx context.Context, spec connect.Spec, detail *v1.Error) {
	info, _ := connect.CallInfoForServerContext(ctx)
	dst := info.ResponseTrailer()
	if spec.StreamType == connect.StreamTypeUnary && info.Protocol == connect.ProtocolNameConnect {
		dst = info.ResponseHeader()
	}
	for key, values := range errorHeaders(detail) {
		dst.SetValues(key, values)
	}
}

// ownError returns err as a *connect.Error of this node. Connect sends any other error without its
// message, and one from another node also without its code and details.
func ownError(err error) *connect.Error {
	coded, ok := errors.AsType[*connect.Error](err)
	switch {
	case ok && !coded.IsRemote():
		return coded
	case ok:
		own := connect.NewError(coded.Code(), coded.Message())
		for _, detail := range coded.Details() {
			own = own.WithDetail(detail)
		}
		return own
	case errors.Is(err, context.Canceled):
		return connect.NewError(connect.CodeCanceled, err.Error())
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		return connect.NewError(connect.CodeDeadlineExceeded, err.Error())
	}
	return connect.NewError(connect.CodeUnknown, err.Error())
}
