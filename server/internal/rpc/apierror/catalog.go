package apierror

import (
	"time"

	"connectrpc.com/connect/v2"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// Short names for the values of holdfast.v1.ErrorReason.
const (
	SessionExpired    = v1.ErrorReason_ERROR_REASON_SESSION_EXPIRED
	NotHolder         = v1.ErrorReason_ERROR_REASON_NOT_HOLDER
	StaleRequest      = v1.ErrorReason_ERROR_REASON_STALE_REQUEST
	RequestIDReused   = v1.ErrorReason_ERROR_REASON_REQUEST_ID_REUSED
	PermitsMismatch   = v1.ErrorReason_ERROR_REASON_PERMITS_MISMATCH
	ConversionWaiting = v1.ErrorReason_ERROR_REASON_CONVERSION_WAITING
	Compacted         = v1.ErrorReason_ERROR_REASON_COMPACTED
	SessionNotFound   = v1.ErrorReason_ERROR_REASON_SESSION_NOT_FOUND
	NotLeader         = v1.ErrorReason_ERROR_REASON_NOT_LEADER
	NoQuorum          = v1.ErrorReason_ERROR_REASON_NO_QUORUM
	OutcomeUnknown    = v1.ErrorReason_ERROR_REASON_OUTCOME_UNKNOWN
	ShuttingDown      = v1.ErrorReason_ERROR_REASON_SHUTTING_DOWN
	QueueFull         = v1.ErrorReason_ERROR_REASON_QUEUE_FULL
	QuotaExceeded     = v1.ErrorReason_ERROR_REASON_QUOTA_EXCEEDED
	RateLimited       = v1.ErrorReason_ERROR_REASON_RATE_LIMITED
	InvalidName       = v1.ErrorReason_ERROR_REASON_INVALID_NAME
	InvalidMode       = v1.ErrorReason_ERROR_REASON_INVALID_MODE
	InvalidTTL        = v1.ErrorReason_ERROR_REASON_INVALID_TTL
	InvalidArgument   = v1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT
	PermissionDenied  = v1.ErrorReason_ERROR_REASON_PERMISSION_DENIED
	Unauthenticated   = v1.ErrorReason_ERROR_REASON_UNAUTHENTICATED
	Internal          = v1.ErrorReason_ERROR_REASON_INTERNAL

	LockOrderViolated   = v1.ErrorReason_ERROR_REASON_LOCK_ORDER_VIOLATED
	DeclarationViolated = v1.ErrorReason_ERROR_REASON_DECLARATION_VIOLATED
	SelfDeadlock        = v1.ErrorReason_ERROR_REASON_SELF_DEADLOCK
	ParentLost          = v1.ErrorReason_ERROR_REASON_PARENT_LOST

	WrongCluster         = v1.ErrorReason_ERROR_REASON_WRONG_CLUSTER
	NamespaceUnavailable = v1.ErrorReason_ERROR_REASON_NAMESPACE_UNAVAILABLE
)

type catalogEntry struct {
	code       connect.Code
	format     string // fmt format of the message
	hint       string
	retryAfter time.Duration
}

// catalog maps every reason to its status code, message and default hint. TestCatalogMatchesProto
// checks it against the comments in errors.proto.
var catalog = map[v1.ErrorReason]catalogEntry{
	SessionExpired: {
		code:   connect.CodeFailedPrecondition,
		format: "session %d has ended (%s)",
		hint:   "open a new session; the old session no longer holds any locks",
	},
	NotHolder: {
		code:   connect.CodeFailedPrecondition,
		format: "grant %d is not held by %s",
		hint:   "the grant was released or lost; acquire the lock again",
	},
	StaleRequest: {
		code:   connect.CodeFailedPrecondition,
		format: "request %d is at or below the deduplication floor %d and its result was discarded",
		hint:   "the request may have taken effect earlier; check the state of the lock",
	},
	RequestIDReused: {
		code:   connect.CodeFailedPrecondition,
		format: "request %d of session %d was used before for a different command",
		hint:   "number the requests of a session 1, 2, 3, ... and reuse an ID only to retry",
	},
	PermitsMismatch: {
		code:   connect.CodeFailedPrecondition,
		format: "%s has %d permits, but the request specifies %d",
		hint:   "use the same number everywhere, including any lock policy for this name; it can change only while the semaphore is unused",
	},
	ConversionWaiting: {
		code:   connect.CodeFailedPrecondition,
		format: "grant %d already has a waiting conversion",
		hint:   "wait for that conversion or cancel it",
	},
	Compacted: {
		code:   connect.CodeOutOfRange,
		format: "events after this cursor have been compacted",
		hint:   "restart the stream without a cursor and read the current state",
	},
	SessionNotFound: {
		code:   connect.CodeNotFound,
		format: "session %d not found",
		hint:   "open a new session",
	},
	LockOrderViolated: {
		code:   connect.CodeFailedPrecondition,
		format: "lock order violated: %s",
		hint:   "acquire locks in ascending order of rank and then name, or together in one request",
	},
	DeclarationViolated: {
		code:   connect.CodeFailedPrecondition,
		format: "declaration violated: %s",
		hint:   "use one declaration per job, and list every lock that the job may hold in its strongest mode",
	},
	SelfDeadlock: {
		code:   connect.CodeFailedPrecondition,
		format: "the request would wait for the enclosing lock on %s (grant %d)",
		hint:   "list the grant as a parent to enter it, or leave it out to wait for it",
	},
	ParentLost: {
		code:   connect.CodeFailedPrecondition,
		format: "parent grant %d is no longer held",
		hint:   "another client may have held the lock since; start the job again from its first step",
	},
	NotLeader: {
		code:   connect.CodeUnavailable,
		format: "node %s is not the leader and could not reach it",
		hint:   "try another node",
	},
	NoQuorum: {
		code:   connect.CodeUnavailable,
		format: "no quorum: no leader for %s",
		hint:   "the request had no effect; check that a majority of the nodes are running and can reach each other",
	},
	OutcomeUnknown: {
		code:   connect.CodeUnavailable,
		format: "the command may or may not have taken effect: %s",
		hint:   "retry with the same request ID or nonce to get the result",
	},
	ShuttingDown: {
		code:   connect.CodeUnavailable,
		format: "node %s is shutting down",
		hint:   "try another node",
	},
	WrongCluster: {
		code:   connect.CodeFailedPrecondition,
		format: "namespace %s is served by cluster %s at %s",
		hint:   "the request had no effect; send it to that cluster",
	},
	NamespaceUnavailable: {
		code:       connect.CodeUnavailable,
		format:     "namespace %s is unavailable: %s",
		hint:       "the request had no effect; retry it, and run `holdfast namespace list` if the error persists",
		retryAfter: 100 * time.Millisecond,
	},
	QueueFull: {
		code:       connect.CodeResourceExhausted,
		format:     "%s has reached the limit of %d waiters",
		hint:       "try again later",
		retryAfter: time.Second,
	},
	QuotaExceeded: {
		code:       connect.CodeResourceExhausted,
		format:     "%s has reached the limit of %d %s",
		hint:       "release unused locks or close unused sessions",
		retryAfter: time.Second,
	},
	RateLimited: {
		code:       connect.CodeResourceExhausted,
		format:     "%s",
		hint:       "the request had no effect; retry with backoff",
		retryAfter: 100 * time.Millisecond,
	},
	InvalidName: {
		code:   connect.CodeInvalidArgument,
		format: "%s: %s",
		hint: "a name is 1 to 32 segments joined by /, like orders/42; to use any string as one segment, " +
			"escape it with `holdfast escape` or the SDK's EscapeSegment, escape_segment or escapeSegment",
	},
	InvalidMode: {
		code:   connect.CodeInvalidArgument,
		format: "%s: %s",
		hint: "the modes are MODE_INTENTION_SHARED, MODE_INTENTION_EXCLUSIVE, MODE_SHARED, " +
			"MODE_SHARED_INTENTION_EXCLUSIVE and MODE_EXCLUSIVE",
	},
	InvalidTTL: {
		code:   connect.CodeInvalidArgument,
		format: "%s: %s",
	},
	InvalidArgument: {
		code:   connect.CodeInvalidArgument,
		format: "%s: %s",
	},
	PermissionDenied: {
		code:   connect.CodePermissionDenied,
		format: "%s",
		hint:   "`holdfast auth whoami` shows your principal and roles",
	},
	Unauthenticated: {
		code:   connect.CodeUnauthenticated,
		format: "%s",
		hint:   "set HOLDFAST_AUTH_TOKEN, send the header `Authorization: Bearer TOKEN`, or use a client certificate",
	},
	Internal: {
		code:   connect.CodeInternal,
		format: "internal error",
		hint:   "this is a server bug; see the server log for details",
	},
}
