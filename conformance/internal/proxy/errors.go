package proxy

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"net/http"
	"regexp"
	"strconv"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connectproto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/holdfast-dev/holdfast/conformance/internal/operation"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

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
	code, reason := operation.Status(r.Reason)
	e := connect.NewError(connect.Code(code), "injected by the conformance runner")
	if reason == 0 {
		return e
	}
	detail, err := connectproto.NewErrorDetail(ep.injectedDetail(r, reason))
	if err == nil {
		e = e.WithDetail(detail)
	}
	return e
}

func (ep *endpoint) injectedDetail(r *Rule, reason v1.ErrorReason) *v1.Error {
	var home *v1.NamespaceHome
	if r.Reason == "WRONG_CLUSTER" {
		home = &v1.NamespaceHome{Cluster: r.Leader, Endpoints: []string{ep.link.redirectURL(r.Leader)}}
	}
	return &v1.Error{Reason: reason, Home: home,
		Message: "injected by the conformance runner", Leader: ep.link.URL(r.Leader), RetryAfter: durationpb.New(r.RetryAfter)}
}

// refused reports whether a unary response has the code unauthenticated or permission_denied.
func refused(response *http.Response) bool {
	code, _ := strconv.Atoi(cmp.Or(response.Header.Get("Grpc-Status"), response.Trailer.Get("Grpc-Status")))
	return response.StatusCode == http.StatusUnauthorized || response.StatusCode == http.StatusForbidden ||
		connect.Code(code) == connect.CodeUnauthenticated || connect.Code(code) == connect.CodePermissionDenied
}
