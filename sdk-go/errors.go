package holdfast

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
)

// Reason is a machine-readable error code, listed in docs/reference/errors.md. Compare it with
// Error.Reason, or pass it to [errors.Is]. Message texts may change.
type Reason string //nolint:errname // Like syscall.Errno, it is primarily a code.

// Error returns the code.
func (r Reason) Error() string { return string(r) }

// Reasons of errors (HF-11.10).
const (
	// ErrSessionExpired means that the session has ended, and all its grants with it.
	ErrSessionExpired Reason = "SESSION_EXPIRED"
	// ErrNotHolder means that the session does not hold the grant.
	ErrNotHolder Reason = "NOT_HOLDER"
	// ErrStaleRequest means that the server has discarded the request's result, so it is unknown
	// whether the request took effect.
	ErrStaleRequest Reason = "STALE_REQUEST"
	// ErrRequestIDReused indicates a bug in the client library.
	ErrRequestIDReused Reason = "REQUEST_ID_REUSED"
	// ErrConversionWaiting means that another conversion of the same grant is queued.
	ErrConversionWaiting Reason = "CONVERSION_WAITING"
	// ErrPermitsMismatch means that the semaphore's current users, or the policy, specify another
	// number of permits.
	ErrPermitsMismatch Reason = "PERMITS_MISMATCH"
	// ErrLockOrderViolated means that the request is out of the lock order that the policy enforces.
	ErrLockOrderViolated Reason = "LOCK_ORDER_VIOLATED"
	// ErrDeclarationViolated means that the request exceeds the locks passed to Client.Declare.
	ErrDeclarationViolated Reason = "DECLARATION_VIOLATED"
	// ErrSelfDeadlock means that the request would wait for a lock whose block encloses it (HF-11.5).
	ErrSelfDeadlock Reason = "SELF_DEADLOCK"
	// ErrParentLost means that a grant of another process, which the request enters, has ended (HF-5.6). The
	// acquire returns a *LostError, which also matches ErrLost.
	ErrParentLost Reason = "PARENT_LOST"
	// ErrCompacted means that a watch fell too far behind and has missed events.
	ErrCompacted Reason = "COMPACTED"
	// ErrSessionNotFound means that the server has no record of the session.
	ErrSessionNotFound Reason = "SESSION_NOT_FOUND"
	// ErrNotLeader means that the node could not forward the request to the leader.
	ErrNotLeader Reason = "NOT_LEADER"
	// ErrNoQuorum means that a majority of the cluster is unreachable.
	ErrNoQuorum Reason = "NO_QUORUM"
	// ErrOutcomeUnknown means that the command may or may not have taken effect.
	ErrOutcomeUnknown Reason = "OUTCOME_UNKNOWN"
	// ErrShuttingDown means that the node is draining and accepts no new requests.
	ErrShuttingDown Reason = "SHUTTING_DOWN"
	// ErrWrongCluster means that another cluster serves the namespace. The client follows the
	// redirect, so this is seen only as the cause of a timeout (HF-11.30).
	ErrWrongCluster Reason = "WRONG_CLUSTER"
	// ErrNamespaceUnavailable means that no cluster serves the namespace for now, as during a move.
	ErrNamespaceUnavailable Reason = "NAMESPACE_UNAVAILABLE"
	// ErrQueueFull means that the lock has reached its maximum number of waiters.
	ErrQueueFull Reason = "QUEUE_FULL"
	// ErrQuotaExceeded means that the session or principal has reached a quota, or that the cluster
	// is at capacity. Error.RetryAfter suggests when to try again.
	ErrQuotaExceeded Reason = "QUOTA_EXCEEDED"
	// ErrRateLimited means that a rate limit or an overloaded node rejected the request. The client
	// retries it, so this is seen as the cause of a timeout (HF-11.18).
	ErrRateLimited Reason = "RATE_LIMITED"
	// ErrInvalidName means that the lock name is malformed; see EscapeSegment.
	ErrInvalidName Reason = "INVALID_NAME"
	// ErrInvalidMode means that the mode is unknown or not allowed in this request.
	ErrInvalidMode Reason = "INVALID_MODE"
	// ErrInvalidTTL means that the TTL is outside the range of 1s to 24h.
	ErrInvalidTTL Reason = "INVALID_TTL"
	// ErrInvalidArgument means that the field named by Error.Field is missing, malformed or out of
	// range.
	ErrInvalidArgument Reason = "INVALID_ARGUMENT"
	// ErrPermissionDenied means that the caller is not authorized to make the request.
	ErrPermissionDenied Reason = "PERMISSION_DENIED"
	// ErrUnauthenticated means that the caller's credentials are missing or invalid.
	ErrUnauthenticated Reason = "UNAUTHENTICATED"
	// ErrInternal indicates a server bug or a response that did not come from Holdfast.
	ErrInternal Reason = "INTERNAL"

	// ErrHeld means that another owner has the lock and the wait limit was zero.
	ErrHeld Reason = "HELD"
	// ErrWaitLimit means that the wait limit expired while another owner had the lock.
	ErrWaitLimit Reason = "WAIT_LIMIT_REACHED"
	// ErrSuspended means that the lock was not granted within the wait limit because of a freeze, a
	// move or a recovery, and not because of another owner (HF-4.14). See Error.RetryAfter.
	ErrSuspended Reason = "SUSPENDED"
	// ErrCancelled means that the call was cancelled, usually by its context.
	ErrCancelled Reason = "CANCELLED"
	// ErrDeadlockVictim means that the wait was aborted to break the deadlock in Error.Cycle
	// (HF-8.4).
	ErrDeadlockVictim Reason = "DEADLOCK_VICTIM"
	// ErrRevoked means that an operator aborted the wait.
	ErrRevoked Reason = "REVOKED"

	// ErrUnavailable means that no endpoint could serve the request. Errors that match
	// ErrNotLeader, ErrNoQuorum, ErrOutcomeUnknown, ErrShuttingDown, ErrWrongCluster,
	// ErrNamespaceUnavailable, ErrCircuitOpen or ErrSuspended also match ErrUnavailable.
	ErrUnavailable Reason = "UNAVAILABLE"
	// ErrCircuitOpen means that every endpoint has failed repeatedly and is temporarily skipped
	// (HF-11.8).
	ErrCircuitOpen Reason = "CIRCUIT_OPEN"
	// ErrForked means that a response came from another cluster or from an older epoch of this one,
	// or that the endpoints belong to different clusters (HF-11.13).
	ErrForked Reason = "FORKED"
	// ErrRedirectRefused means that the namespace is in a cluster whose endpoints are not trusted or
	// lack TLS; see WithTrustedHosts.
	ErrRedirectRefused Reason = "REDIRECT_REFUSED"
	// ErrLost means that the lock was lost. Use errors.As with *LostError for the reason.
	ErrLost Reason = "LOST"
	// ErrReleased means that the handle has already been released.
	ErrReleased Reason = "RELEASED"
	// ErrClosed means that Client.Close has been called.
	ErrClosed Reason = "CLOSED"
)

// Error describes a failed call. Use [errors.Is] with an Err constant to test for a reason, and
// [errors.As] to read the details.
type Error struct {
	Reason     Reason        // machine-readable code
	Message    string        // human-readable description
	Hint       string        // suggested remedy; may be empty
	Field      string        // the offending field, for the INVALID_* reasons
	Limit      string        // description of the limit that was exceeded
	RetryAfter time.Duration // delay requested by the server; 0 if none
	Ended      EndReason     // why the session or grant ended, if it did

	Position      int         // last known queue position; 0 if the request was not queued
	Blockers      []Blocker   // the first 16 of the last known blockers
	BlockersTotal int         // number of blockers, including those not listed
	Cycle         []CycleStep // the deadlock cycle, for ErrDeadlockVictim

	cause     error
	retryable bool // an RPC failed, and the same request may still succeed
	idle      bool // the session expired while it held no lock
}

// Error returns the message, followed by the cause and the hint if present.
func (e *Error) Error() string {
	var b strings.Builder
	b.WriteString(e.Message)
	if e.Message == "" {
		b.WriteString(strings.ToLower(string(e.Reason)))
	}
	if e.cause != nil {
		fmt.Fprintf(&b, ": %v", e.cause)
	}
	if e.Hint != "" {
		fmt.Fprintf(&b, " (hint: %s)", e.Hint)
	}
	return b.String()
}

// Is reports whether target is the error's reason.
func (e *Error) Is(target error) bool {
	if target == e.Reason {
		return true
	}
	return target == ErrUnavailable && e.Reason.unavailable()
}

// Unwrap returns the underlying context or network error, if any.
func (e *Error) Unwrap() error { return e.cause }

func (r Reason) unavailable() bool { return r == ErrSuspended || apierror.Reason(r).IsUnavailable() }

// endsWaitLimit reports whether r is an outcome that a request gets when its wait limit expires.
func (r Reason) endsWaitLimit() bool { return r == ErrWaitLimit || r == ErrSuspended }

// LostReason explains why a lock was lost.
type LostReason string

// Reasons for losing a lock (HF-11.3).
const (
	// LostExpired means that the session, the lease or the maximum hold time expired, or may have.
	LostExpired LostReason = "expired"
	// LostRevoked means that an operator revoked the grant or its session.
	LostRevoked LostReason = "revoked"
	// LostVictim means that the owner was a deadlock victim and had chosen ReleaseOwner.
	LostVictim LostReason = "victim"
	// LostClosed means that the client or its session was closed while the lock was held.
	LostClosed LostReason = "closed"
	// LostForked means that the cluster was restored from a backup or replaced.
	LostForked LostReason = "forked"
)

// LostError reports that a lock was lost. Loss is permanent: the client never reacquires the lock
// automatically.
type LostError struct {
	Name   string // the lock's name, or a summary if it has several
	Token  int64  // the fencing token at the time of the loss; 0 if unknown
	Reason LostReason
	Detail string // the operator's reason, or the client's explanation

	cause error // the server's PARENT_LOST error; otherwise nil
}

func (e *LostError) Error() string {
	text := e.Name
	if e.Token != 0 {
		text += fmt.Sprintf(" (token %d)", e.Token)
	}
	text += " was lost: " + string(e.Reason)
	if e.Detail != "" {
		text += ": " + e.Detail
	}
	return text
}

// Is reports whether target is ErrLost.
func (e *LostError) Is(target error) bool { return target == ErrLost }

// Unwrap returns an error with ErrParentLost if the server reported the loss of a parent, and otherwise nil.
func (e *LostError) Unwrap() error { return e.cause }

// asLoss returns the first *LostError in the chain of err, or nil.
func asLoss(err error) *LostError {
	e, _ := errors.AsType[*LostError](err)
	return e
}

// orParentLoss turns PARENT_LOST into a *LostError, and returns any other err, or nil, as is.
func orParentLoss(err error, label string) error {
	e := asError(err)
	if e == nil || e.Reason != ErrParentLost {
		return err
	}
	return &LostError{Name: "the parent of " + label, Reason: lostReasonOf(e.Ended), Detail: e.Message, cause: e}
}

// asError returns the first *Error in the chain of err, or nil.
func asError(err error) *Error {
	e, _ := errors.AsType[*Error](err)
	return e
}

// reasonOf returns the reason of err, or "" if it has none.
func reasonOf(err error) Reason {
	if e := asError(err); e != nil {
		return e.Reason
	}
	return ""
}

// invalidUTF8Error returns the error for a string field that protobuf cannot encode.
func invalidUTF8Error(reason Reason, field string) error {
	err := &Error{Reason: reason, Field: field, Message: field + ": not valid UTF-8"}
	if reason == ErrInvalidName {
		err.Hint = "use holdfast.EscapeSegment to put an arbitrary string in a lock name"
	}
	return err
}

// endedMoved is the end reason of the sessions of a namespace that leaves its cluster (HF-11.31).
const endedMoved EndReason = "MOVED"

func endedByMove(err error) bool {
	return reasonOf(err) == ErrSessionExpired && asError(err).Ended == endedMoved
}

// expiredIdle reports whether err is the expiry of a session that held no lock (HF-11.40).
func expiredIdle(err error) bool { return reasonOf(err) == ErrSessionExpired && asError(err).idle }
