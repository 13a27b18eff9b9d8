package operation

import v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"

// The gRPC status codes, which Connect shares.
const (
	unknown            = 2
	invalidArgument    = 3
	notFound           = 5
	permissionDenied   = 7
	resourceExhausted  = 8
	failedPrecondition = 9
	outOfRange         = 11
	unimplemented      = 12
	internal           = 13
	unavailable        = 14
	unauthenticated    = 16
)

var codes = map[string]uint32{
	"NOT_LEADER": unavailable, "NO_QUORUM": unavailable, "OUTCOME_UNKNOWN": unavailable, "SHUTTING_DOWN": unavailable,
	"NAMESPACE_UNAVAILABLE": unavailable, "INTERNAL": internal, "COMPACTED": outOfRange, "SESSION_NOT_FOUND": notFound,
	"RATE_LIMITED": resourceExhausted, "QUEUE_FULL": resourceExhausted, "QUOTA_EXCEEDED": resourceExhausted,
	"PERMISSION_DENIED": permissionDenied, "UNAUTHENTICATED": unauthenticated,
	"INVALID_NAME": invalidArgument, "INVALID_MODE": invalidArgument, "INVALID_TTL": invalidArgument, "INVALID_ARGUMENT": invalidArgument,
	"SESSION_EXPIRED": failedPrecondition, "NOT_HOLDER": failedPrecondition, "STALE_REQUEST": failedPrecondition,
	"REQUEST_ID_REUSED": failedPrecondition, "CONVERSION_WAITING": failedPrecondition, "PERMITS_MISMATCH": failedPrecondition,
	"LOCK_ORDER_VIOLATED": failedPrecondition, "DECLARATION_VIOLATED": failedPrecondition, "WRONG_CLUSTER": failedPrecondition,
	"SELF_DEADLOCK": failedPrecondition, "PARENT_LOST": failedPrecondition,

	// These have no error details, as if a load balancer had sent them.
	"UNAVAILABLE": unavailable, "UNKNOWN": unknown, "BARE_INTERNAL": internal, "BARE_DENIED": permissionDenied, "UNIMPLEMENTED": unimplemented,
}

// Status returns the status code with which a call fails for the named error, or 0 if there is no such error.
// The reason is unspecified if the error has no details.
func Status(name string) (code uint32, reason v1.ErrorReason) {
	return codes[name], v1.ErrorReason(v1.ErrorReason_value["ERROR_REASON_"+name])
}
