package proxy

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strconv"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"connectrpc.com/connect/v2/connectproto"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// injectableCodes maps the error reasons that a rule can inject to Connect codes. UNAVAILABLE,
// UNKNOWN and BARE_INTERNAL are sent without error details, as a load balancer would send them.
var injectableCodes = map[string]connect.Code{
	"UNAVAILABLE": connect.CodeUnavailable, "UNKNOWN": connect.CodeUnknown, "BARE_INTERNAL": connect.CodeInternal,
	"NOT_LEADER": connect.CodeUnavailable, "NO_QUORUM": connect.CodeUnavailable,
	"OUTCOME_UNKNOWN": connect.CodeUnavailable, "SHUTTING_DOWN": connect.CodeUnavailable,
	"INTERNAL": connect.CodeInternal, "RATE_LIMITED": connect.CodeResourceExhausted,
	"QUEUE_FULL": connect.CodeResourceExhausted, "QUOTA_EXCEEDED": connect.CodeResourceExhausted,
	"PERMISSION_DENIED": connect.CodePermissionDenied, "UNAUTHENTICATED": connect.CodeUnauthenticated,
	"SESSION_EXPIRED":   connect.CodeFailedPrecondition,
	"SESSION_NOT_FOUND": connect.CodeNotFound, "STALE_REQUEST": connect.CodeFailedPrecondition,
	"REQUEST_ID_REUSED": connect.CodeFailedPrecondition, "COMPACTED": connect.CodeOutOfRange,
	"PERMITS_MISMATCH": connect.CodeFailedPrecondition, "LOCK_ORDER_VIOLATED": connect.CodeFailedPrecondition,
	"DECLARATION_VIOLATED": connect.CodeFailedPrecondition, "WRONG_CLUSTER": connect.CodeFailedPrecondition,
	"NAMESPACE_UNAVAILABLE": connect.CodeUnavailable, "SELF_DEADLOCK": connect.CodeFailedPrecondition,
	"PARENT_LOST": connect.CodeFailedPrecondition,
}

// CanInject reports whether reason is valid for Rule.Reason.
func CanInject(reason string) bool { return injectableCodes[reason] != 0 }

// encodedDetail matches the base64 error details in a Connect or gRPC-Web body.
var encodedDetail = regexp.MustCompile(`(?i)(?:"value":\s*"|grpc-status-details-bin: )([a-z0-9+/]+)`)

// redirectTarget returns the node whose real address appears in a unary error, or "". Only
// NOT_LEADER and WRONG_CLUSTER errors contain an address.
func (ep *endpoint) redirectTarget(response *http.Response, body []byte) string {
	encoded := response.Header.Get(statusDetailsHeader) + response.Trailer.Get(statusDetailsHeader)
	if found := encodedDetail.FindSubmatch(body); found != nil {
		encoded = string(found[1])
	}
	detail, _ := base64.RawStdEncoding.DecodeString(encoded) // on padding, returns the bytes decoded so far
	for _, other := range ep.link.endpoints {
		if bytes.Contains(detail, []byte(other.backend)) {
			return other.node
		}
	}
	return ""
}

// injectedError builds the error that a rule returns to the client.
func (ep *endpoint) injectedError(r *Rule) error {
	e := connect.NewError(injectableCodes[r.Reason], "injected by the conformance runner")
	if _, ok := v1.ErrorReason_value["ERROR_REASON_"+r.Reason]; !ok {
		return e
	}
	detail, err := connectproto.NewErrorDetail(ep.injectedDetail(r))
	if err == nil {
		e = e.WithDetail(detail)
	}
	return e
}

func (ep *endpoint) injectedDetail(r *Rule) *v1.Error {
	var home *v1.NamespaceHome
	if r.Reason == "WRONG_CLUSTER" {
		home = &v1.NamespaceHome{Cluster: r.Leader, Endpoints: []string{ep.link.redirectURL(r.Leader)}}
	}
	return &v1.Error{Reason: v1.ErrorReason(v1.ErrorReason_value["ERROR_REASON_"+r.Reason]), Home: home,
		Message: "injected by the conformance runner", Leader: ep.link.URL(r.Leader), RetryAfter: durationpb.New(r.RetryAfter)}
}

// failOperations serves an Execute call. Operations that match the rule get its error as their result,
// and the node executes the others.
func (ep *endpoint) failOperations(w http.ResponseWriter, r *http.Request, raw []byte, rule *Rule) {
	backend := holdfastv1connect.NewLockServiceClient(connect.NewClient(
		connecthttp.NewTransport(&http.Client{Transport: ep.transport}, ep.backend)))
	failed := &v1.OperationResult{Result: &v1.OperationResult_Error{Error: ep.injectedDetail(rule)}}
	r.Body = io.NopCloser(bytes.NewReader(raw))
	execute := func(ctx context.Context, req *v1.ExecuteRequest) (resp *v1.ExecuteResponse, err error) {
		ops, rest := opsOf("Execute", req), &v1.ExecuteRequest{SessionId: req.GetSessionId(), Acked: req.GetAcked()}
		for i, op := range ops {
			if op.Kind != rule.Op {
				rest.Operations = append(rest.Operations, req.GetOperations()[i])
			}
		}
		resp = new(v1.ExecuteResponse)
		if len(rest.GetOperations()) > 0 {
			if resp, err = backend.Execute(ctx, rest); err != nil {
				return nil, relayed(err)
			}
			resp.Cluster.Leader = "" // the client must not bypass the proxy
		}
		for i, op := range ops {
			if op.Kind == rule.Op {
				resp.Results = slices.Insert(resp.Results, i, failed)
			}
		}
		return resp, nil
	}
	services, mux := connect.NewServer(), http.NewServeMux()
	holdfastv1connect.RegisterLockServiceHandler(services, executor{execute: execute})
	connecthttp.Mount(mux, services)
	mux.ServeHTTP(w, r)
}

// executor is a LockService with only the Execute method.
type executor struct {
	holdfastv1connect.UnimplementedLockServiceHandler
	execute func(context.Context, *v1.ExecuteRequest) (*v1.ExecuteResponse, error)
}

func (e executor) Execute(ctx context.Context, req *v1.ExecuteRequest) (*v1.ExecuteResponse, error) {
	return e.execute(ctx, req)
}

// relayed copies the error of a node, which Connect would otherwise replace with "internal".
func relayed(err error) error {
	remote, ok := errors.AsType[*connect.Error](err)
	if !ok {
		return err
	}
	own := connect.NewError(remote.Code(), remote.Message())
	for _, detail := range remote.Details() {
		own = own.WithDetail(detail)
	}
	return own
}

// refused reports whether a unary response has the code unauthenticated or permission_denied.
func refused(response *http.Response) bool {
	code, _ := strconv.Atoi(cmp.Or(response.Header.Get("Grpc-Status"), response.Trailer.Get("Grpc-Status")))
	return response.StatusCode == http.StatusUnauthorized || response.StatusCode == http.StatusForbidden ||
		connect.Code(code) == connect.CodeUnauthenticated || connect.Code(code) == connect.CodePermissionDenied
}
