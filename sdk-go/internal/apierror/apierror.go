// Package apierror decodes and classifies the errors of RPCs. The transport and the session decide on retries
// and failover with these errors; package holdfast converts them to its public Error type.
package apierror

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connectproto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// Reason is a reason code from docs/reference/errors.md, such as "NO_QUORUM".
type Reason string

// The reasons that the transport or the session creates or acts on. All others pass through unchanged.
const (
	CircuitOpen      Reason = "CIRCUIT_OPEN"
	Forked           Reason = "FORKED"
	Internal         Reason = "INTERNAL"
	InvalidArgument  Reason = "INVALID_ARGUMENT"
	NoQuorum         Reason = "NO_QUORUM"
	NotLeader        Reason = "NOT_LEADER"
	OutcomeUnknown   Reason = "OUTCOME_UNKNOWN"
	PermissionDenied Reason = "PERMISSION_DENIED"
	QueueFull        Reason = "QUEUE_FULL"
	QuotaExceeded    Reason = "QUOTA_EXCEEDED"
	RateLimited      Reason = "RATE_LIMITED"
	ShuttingDown     Reason = "SHUTTING_DOWN"
	Unauthenticated  Reason = "UNAUTHENTICATED"
	Unavailable      Reason = "UNAVAILABLE"

	NamespaceUnavailable Reason = "NAMESPACE_UNAVAILABLE"
	RedirectRefused      Reason = "REDIRECT_REFUSED"
	WrongCluster         Reason = "WRONG_CLUSTER"

	Cancelled       Reason = "CANCELLED"
	Closed          Reason = "CLOSED"
	Compacted       Reason = "COMPACTED"
	NotHolder       Reason = "NOT_HOLDER"
	Released        Reason = "RELEASED"
	SessionExpired  Reason = "SESSION_EXPIRED"
	SessionNotFound Reason = "SESSION_NOT_FOUND"
	StaleRequest    Reason = "STALE_REQUEST"
)

// IsUnavailable reports whether r is Unavailable or one of its more specific forms.
func (r Reason) IsUnavailable() bool {
	switch r {
	case Unavailable, NotLeader, NoQuorum, OutcomeUnknown, ShuttingDown, CircuitOpen, WrongCluster, NamespaceUnavailable:
		return true
	}
	return false
}

// Error describes a failed RPC. The first group of fields mirrors the holdfast.v1.Error message.
type Error struct {
	Reason     Reason
	Message    string
	Hint       string
	Field      string
	Limit      string
	RetryAfter time.Duration
	Ended      v1.EndReason
	Leader     string            // with NotLeader: the leader's URL, if known
	Home       *v1.NamespaceHome // with WrongCluster

	Cause     error // nil if the server sent an error detail
	Permanent bool  // with Internal: a retry cannot succeed
	Idle      bool  // with SessionExpired: the session held no lock
	NotSent   bool  // the request could not be encoded or authenticated, so it never left this process
	Local     bool  // it timed out while its dial was queued in this process, which says nothing about the node
}

func (e *Error) Error() string {
	if e.Cause != nil {
		return fmt.Sprintf("%s: %s: %v", e.Reason, e.Message, e.Cause)
	}
	return fmt.Sprintf("%s: %s", e.Reason, e.Message)
}

func (e *Error) Unwrap() error { return e.Cause }

// Retryable reports whether the same request may succeed later or at another endpoint.
func (e *Error) Retryable() bool {
	return e.Reason.IsUnavailable() || e.Reason == Internal && !e.Permanent ||
		e.Reason == RateLimited || e.Reason == Forked
}

// EndpointSpecific reports whether another endpoint may respond differently. Besides retryable
// errors, this covers rejections that a misconfigured proxy in front of one node could send. A denial
// from Holdfast itself follows the replicated policy, so it is the same everywhere.
func (e *Error) EndpointSpecific() bool {
	if e.Local {
		return false
	}
	return e.Retryable() || e.Reason == Internal || e.Reason == PermissionDenied && e.Cause != nil || e.Reason == Unauthenticated
}

// Unreachable reports whether the error comes from the network or a timeout, not from the node.
func (e *Error) Unreachable() bool {
	if e.Cause == nil || e.NotSent || e.Local {
		return false
	}
	ce, ok := errors.AsType[*connect.Error](e.Cause)
	return !ok || codeOf(ce) == connect.CodeUnavailable || codeOf(ce) == connect.CodeDeadlineExceeded
}

// FromProto converts an error message from the server.
func FromProto(e *v1.Error) *Error {
	return &Error{
		Reason:     Reason(strings.TrimPrefix(e.GetReason().String(), "ERROR_REASON_")),
		Message:    e.GetMessage(),
		Hint:       e.GetHint(),
		Field:      e.GetField(),
		Limit:      e.GetLimit(),
		RetryAfter: e.GetRetryAfter().AsDuration(),
		Ended:      e.GetEnded(),
		Leader:     e.GetLeader(),
		Home:       e.GetHome(),
	}
}

// ErrNoH2C marks a call that failed because a plaintext endpoint responded in HTTP/1.
var ErrNoH2C = errors.New("the endpoint does not accept HTTP/2 without TLS")

// From converts the non-nil error of an RPC. It uses the server's error detail if there is one, and
// the Connect code otherwise (HF-11.10). If err already wraps an *Error, From returns that.
func From(err error) *Error {
	if e, ok := errors.AsType[*Error](err); ok {
		return e
	}
	out := &Error{Reason: Unavailable, Message: "request failed", Cause: err}
	ce, ok := errors.AsType[*connect.Error](err)
	if !ok {
		return out
	}
	for _, d := range ce.Details() {
		if m, err := connectproto.UnmarshalErrorDetail(d); err == nil {
			if e, ok := m.(*v1.Error); ok && e.GetReason() != v1.ErrorReason_ERROR_REASON_UNSPECIFIED {
				return FromProto(e)
			}
		}
	}
	switch codeOf(ce) {
	case connect.CodeInvalidArgument, connect.CodeOutOfRange:
		out.Reason = InvalidArgument
	case connect.CodePermissionDenied:
		out.Reason = PermissionDenied
	case connect.CodeUnauthenticated:
		out.Reason = Unauthenticated
	case connect.CodeResourceExhausted:
		out.Reason = RateLimited
	case connect.CodeUnavailable, connect.CodeDeadlineExceeded, connect.CodeCanceled, connect.CodeAborted:
		out.Reason = Unavailable
		if errors.Is(err, ErrNoH2C) {
			out.Hint = "if the port requires TLS, use https://"
		}
	case connect.CodeUnimplemented, connect.CodeNotFound:
		out.Reason, out.Permanent = Internal, true
		out.Hint = "check that the endpoint runs a compatible version of Holdfast"
	default:
		out.Reason = Internal
	}
	return out
}

// codeOf returns the Connect code of err. Connect reports a connection that breaks in the middle of
// a response body as CodeUnknown, which would pass for a server bug, and one that the peer resets as
// CodeCanceled, which would pass for the caller's doing. codeOf corrects both.
func codeOf(err *connect.Error) connect.Code {
	_, network := errors.AsType[*net.OpError](err)
	broken := err.Code() == connect.CodeUnknown && (network || errors.Is(err, io.ErrUnexpectedEOF))
	reset := err.Code() == connect.CodeCanceled && network && !errors.Is(err, context.Canceled)
	if broken || reset {
		return connect.CodeUnavailable
	}
	return err.Code()
}
