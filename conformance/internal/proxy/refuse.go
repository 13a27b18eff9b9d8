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

// codes of the reasons that a case may have a node answer with. Those without a detail are what
// load balancers and broken servers say.
var codes = map[string]connect.Code{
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

// Known says whether a rule may answer with this reason.
func Known(reason string) bool { return codes[reason] != 0 }

// encodedDetail finds the details of an error in a body of Connect or gRPC-Web.
var encodedDetail = regexp.MustCompile(`(?i)(?:"value":\s*"|grpc-status-details-bin: )([a-z0-9+/]+)`)

// sentTo is the node to which an answer sends its client, by an address that would lead past the proxy; empty if
// there is none. Of all errors only NOT_LEADER has an address. Answers of streams are passed on unread.
func (f *Front) sentTo(response *http.Response, whole []byte) string {
	const name = "Grpc-Status-Details-Bin"
	encoded := response.Header.Get(name) + response.Trailer.Get(name)
	if found := encodedDetail.FindSubmatch(whole); found != nil {
		encoded = string(found[1])
	}
	detail, _ := base64.RawStdEncoding.DecodeString(encoded) // all that comes before a padding
	for _, front := range f.link.fronts {
		if bytes.Contains(detail, []byte(front.backend)) {
			return front.node
		}
	}
	return ""
}

// refusal is the error that a rule answers with.
func (f *Front) refusal(r *Rule) error {
	e := connect.NewError(codes[r.Reason], errors.New("said by the conformance runner"))
	reason, ok := v1.ErrorReason_value["ERROR_REASON_"+r.Reason]
	if !ok {
		return e
	}
	detail, err := connect.NewErrorDetail(&v1.Error{Reason: v1.ErrorReason(reason),
		Message: "said by the conformance runner", Leader: f.link.URL(r.Leader)})
	if err == nil {
		e.AddDetail(detail)
	}
	return e
}
