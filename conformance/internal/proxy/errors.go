package proxy

import (
	"bytes"
	"encoding/base64"
	"errors"
	"net/http"
	"regexp"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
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
	"FROZEN": connect.CodeFailedPrecondition, "SESSION_EXPIRED": connect.CodeFailedPrecondition,
	"SESSION_NOT_FOUND": connect.CodeNotFound, "STALE_REQUEST": connect.CodeFailedPrecondition,
	"REQUEST_ID_REUSED": connect.CodeFailedPrecondition, "COMPACTED": connect.CodeOutOfRange,
}

// CanInject reports whether reason is valid for Rule.Reason.
func CanInject(reason string) bool { return injectableCodes[reason] != 0 }

// encodedDetail matches the base64 error details in a Connect or gRPC-Web body.
var encodedDetail = regexp.MustCompile(`(?i)(?:"value":\s*"|grpc-status-details-bin: )([a-z0-9+/]+)`)

// redirectTarget returns the node whose real address appears in a unary error, or "". Only
// NOT_LEADER errors contain an address.
func (ep *endpoint) redirectTarget(response *http.Response, body []byte) string {
	const name = "Grpc-Status-Details-Bin"
	encoded := response.Header.Get(name) + response.Trailer.Get(name)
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
	e := connect.NewError(injectableCodes[r.Reason], errors.New("injected by the conformance runner"))
	reason, ok := v1.ErrorReason_value["ERROR_REASON_"+r.Reason]
	if !ok {
		return e
	}
	detail, err := connect.NewErrorDetail(&v1.Error{Reason: v1.ErrorReason(reason),
		Message: "injected by the conformance runner", Leader: ep.link.URL(r.Leader)})
	if err == nil {
		e.AddDetail(detail)
	}
	return e
}
