// Package exit maps the errors of commands to messages, hints and exit codes.
package exit

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"
	"time"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/proto"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/credentials"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// Exit codes follow sysexits.h and shell conventions. CodesHelp describes them.
const (
	OK            = 0
	Failed        = 1
	Usage         = 64
	Unavailable   = 69
	NotAcquired   = 75
	Lost          = 76
	Denied        = 77
	NotExecutable = 126
	NotFound      = 127
	Signal        = 128 // plus the signal number
)

// CodesHelp is the text of `holdfast help exit-codes`.
const CodesHelp = `holdfast uses the following exit codes:

      0  success
      1  request rejected by the server, or another error
     64  invalid arguments or flags
     69  no endpoint is reachable, the cluster is unavailable, or a freeze, a move
         or a recovery keeps the lock from being granted
     75  lock not acquired, because another client has it
     76  lock lost while the command was running, or an enclosing lock or the grant
         of --under has ended
     77  missing or invalid credentials, or permission denied
    126  command cannot be executed ('lock' only)
    127  command not found ('lock' only)
  128+N  terminated by signal N, for example 130 after Ctrl-C

'holdfast lock' also passes through the exit code of its command. If the command uses
any of these codes, check stderr to tell the two apart.
`

// UnreachableHint is the hint for a cluster that does not respond, unless the cause is known.
const UnreachableHint = "check --endpoints, or start a local server with: holdfast dev"

// SuspendedHint is the hint for the outcome SUSPENDED. retryAfter is 0 if it is unknown.
func SuspendedHint(retryAfter time.Duration) string {
	when := "later"
	if retryAfter > 0 {
		when = "in " + (retryAfter + time.Second - 1).Truncate(time.Second).String()
	}
	return "no other client is known to have the lock; retry " + when + ", or increase --wait"
}

// Error is a user-facing error with an exit code. From converts all other errors to it.
type Error struct {
	Code    int
	Message string
	Hint    string // suggested fix; may be empty
	Reason  string // name in the error catalogue or the Go SDK; may be empty
	silent  bool   // exit without printing anything
	Detail  *holdfastv1.Error

	Multiline bool   // the line breaks in Message are printed instead of being escaped
	BlockedOn string // lock that prevented an acquire; may be empty
}

func (e *Error) Error() string { return e.Message }

// Usagef returns an error for invalid arguments or flags.
func Usagef(hint, format string, args ...any) error {
	return &Error{Code: Usage, Message: fmt.Sprintf(format, args...), Hint: hint}
}

// Errorf returns an error with the given exit code and hint.
func Errorf(code int, hint, format string, args ...any) error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...), Hint: hint}
}

// With returns an error that sets the exit code and prints nothing.
func With(code int) error { return &Error{Code: code, silent: true} }

// From maps any error to a message, a hint and an exit code.
func From(err error) *Error {
	if exitErr, ok := errors.AsType[*Error](err); ok {
		return exitErr
	}
	var hinter interface{ Hint() string } // implemented by server startup errors
	if errors.As(err, &hinter) {
		return &Error{Code: Failed, Message: err.Error(), Hint: hinter.Hint()}
	}
	if detail := apierror.Detail(err); detail != nil {
		return fromErrorDetail(detail)
	}
	if e := FromSDK(err); e != nil {
		return e
	}
	if errors.Is(err, context.Canceled) {
		return &Error{Code: Signal + 2, Message: "interrupted"}
	}
	if ce, ok := errors.AsType[*connect.Error](err); ok {
		return fromConnect(ce)
	}
	return &Error{Code: Failed, Message: err.Error()}
}

// fromErrorDetail converts a structured server error.
func fromErrorDetail(detail *holdfastv1.Error) *Error {
	name := strings.TrimPrefix(detail.GetReason().String(), "ERROR_REASON_")
	e := &Error{
		Code: Failed, Message: fmt.Sprintf("%s (%s)", detail.GetMessage(), name),
		Hint: detail.GetHint(), Reason: name, Detail: detail,
	}
	switch detail.GetReason() {
	case holdfastv1.ErrorReason_ERROR_REASON_INVALID_NAME,
		holdfastv1.ErrorReason_ERROR_REASON_INVALID_MODE,
		holdfastv1.ErrorReason_ERROR_REASON_INVALID_TTL,
		holdfastv1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT:
		e.Code = Usage
	case holdfastv1.ErrorReason_ERROR_REASON_NOT_LEADER,
		holdfastv1.ErrorReason_ERROR_REASON_NO_QUORUM,
		holdfastv1.ErrorReason_ERROR_REASON_WRONG_CLUSTER,
		holdfastv1.ErrorReason_ERROR_REASON_NAMESPACE_UNAVAILABLE,
		holdfastv1.ErrorReason_ERROR_REASON_OUTCOME_UNKNOWN,
		holdfastv1.ErrorReason_ERROR_REASON_SHUTTING_DOWN,
		holdfastv1.ErrorReason_ERROR_REASON_RATE_LIMITED:
		e.Code = Unavailable
	case holdfastv1.ErrorReason_ERROR_REASON_PERMISSION_DENIED,
		holdfastv1.ErrorReason_ERROR_REASON_UNAUTHENTICATED:
		e.Code = Denied
	case holdfastv1.ErrorReason_ERROR_REASON_PARENT_LOST:
		e.Code = Lost
	default: // keep Failed
	}
	return e
}

// fromConnect converts an RPC error that has no Holdfast error detail. Such errors come from the
// transport, a proxy or a server that is not Holdfast.
func fromConnect(ce *connect.Error) *Error {
	e := &Error{Code: Failed, Message: ce.Message(), Reason: strings.ToUpper(ce.Code().String())}
	switch {
	case ce.Code() == connect.CodeUnauthenticated, ce.Code() == connect.CodePermissionDenied:
		e.Code = Denied
	case ce.Code() == connect.CodeDeadlineExceeded:
		e.Message = "no response within --timeout"
		fallthrough
	case ce.Code() == connect.CodeUnavailable, isConnectionBroken(ce):
		e.Code = Unavailable
		e.Hint = UnreachableHint
	default:
		e.Hint = "unexpected response; check that the endpoint is the client port " +
			"(default 7480) of a compatible Holdfast server"
	}
	return e
}

// Report prints err and returns the exit code.
func Report(w io.Writer, format output.Format, err error) int {
	e := From(err)
	if e.silent {
		return e.Code
	}
	if format == output.JSON {
		writeErrorJSON(w, e)
		return e.Code
	}
	lines := []string{e.Message}
	if e.Multiline {
		lines = strings.Split(e.Message, "\n")
	}
	fmt.Fprintf(w, "error: %s\n", output.Printable(lines[0]))
	for _, line := range lines[1:] {
		fmt.Fprintln(w, output.Printable(line))
	}
	if e.Hint != "" {
		fmt.Fprintf(w, "hint: %s\n", output.Printable(e.Hint))
	}
	return e.Code
}

func writeErrorJSON(w io.Writer, e *Error) {
	reason := "ERROR_REASON_" + e.Reason
	number := holdfastv1.ErrorReason_value[reason] // 0 if unknown, which protojson omits
	detail := &holdfastv1.Error{Reason: holdfastv1.ErrorReason(number), Message: e.Message, Hint: e.Hint}
	if e.Detail != nil {
		detail = proto.CloneOf(e.Detail)
	}
	body, err := output.MarshalJSON(detail)
	if err != nil {
		fmt.Fprintf(w, "error: %s\n", output.Printable(e.Message))
		return
	}
	if detail.GetReason() == 0 && e.Reason != "" { // a client-side reason such as HELD or UNAVAILABLE
		body = fmt.Appendf(nil, `{"reason":%q,%s`, reason, body[1:])
	}
	fmt.Fprintf(w, "{\"error\":%s}\n", body)
}

// isConnectionBroken reports whether the connection broke mid-call, regardless of the Connect code.
func isConnectionBroken(err error) bool {
	return errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) ||
		errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// DeniedHint is the hint for a request that the policy does not allow.
const DeniedHint = "show your identity and roles with: holdfast auth whoami"

const refusedRedirectHint = "use that cluster's endpoints, or list its https hosts in --trusted-hosts or " + credentials.EnvTrustedHosts
