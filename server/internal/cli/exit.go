package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// Exit codes follow sysexits.h and shell conventions. exitCodesHelp describes them.
const (
	exitOK            = 0
	exitFailed        = 1
	exitUsage         = 64
	exitUnavailable   = 69
	exitNotAcquired   = 75
	exitLost          = 76
	exitDenied        = 77
	exitNotExecutable = 126
	exitNotFound      = 127
	exitSignal        = 128 // plus the signal number
)

const exitCodesHelp = `holdfast uses the following exit codes:

      0  success
      1  request rejected by the server, or another error
     64  invalid arguments or flags
     69  no endpoint is reachable, or the cluster is unavailable
     75  lock not acquired: it is held, or the wait timed out
     76  lock lost while the command was running ('lock' only)
     77  missing or invalid credentials, or permission denied
    126  command cannot be executed ('lock' only)
    127  command not found ('lock' only)
  128+N  terminated by signal N, for example 130 after Ctrl-C

'holdfast lock' also passes through the exit code of its command. If the command uses
any of these codes, check stderr to tell the two apart.
`

const unreachableHint = "check --endpoints, or start a local server with: holdfast dev"

// exitError is a user-facing error with an exit code. asExitError converts all other errors to it.
type exitError struct {
	code    int
	message string
	hint    string // suggested fix; may be empty
	reason  string // name in the error catalogue or the Go SDK; may be empty
	silent  bool   // exit without printing anything
	detail  *holdfastv1.Error

	multiline bool   // the line breaks in message are printed instead of being escaped
	blockedOn string // lock that prevented an acquire; may be empty
}

func (e *exitError) Error() string { return e.message }

// usageError returns an error for invalid arguments or flags.
func usageError(hint, format string, args ...any) error {
	return &exitError{code: exitUsage, message: fmt.Sprintf(format, args...), hint: hint}
}

// exitErrorf returns an error with the given exit code and hint.
func exitErrorf(code int, hint, format string, args ...any) error {
	return &exitError{code: code, message: fmt.Sprintf(format, args...), hint: hint}
}

// exitWith returns an error that sets the exit code and prints nothing.
func exitWith(code int) error { return &exitError{code: code, silent: true} }

// asExitError maps any error to a message, a hint and an exit code.
func asExitError(err error) *exitError {
	var exitErr *exitError
	if errors.As(err, &exitErr) {
		return exitErr
	}
	var hinter interface{ Hint() string } // implemented by server startup errors
	if errors.As(err, &hinter) {
		return &exitError{code: exitFailed, message: err.Error(), hint: hinter.Hint()}
	}
	if detail := errorDetail(err); detail != nil {
		return fromErrorDetail(detail)
	}
	if e := fromSDK(err); e != nil {
		return e
	}
	if errors.Is(err, context.Canceled) {
		return &exitError{code: exitSignal + 2, message: "interrupted"}
	}
	var ce *connect.Error
	if errors.As(err, &ce) {
		return fromConnect(ce)
	}
	return &exitError{code: exitFailed, message: err.Error()}
}

// fromErrorDetail converts a structured server error.
func fromErrorDetail(detail *holdfastv1.Error) *exitError {
	name := strings.TrimPrefix(detail.GetReason().String(), "ERROR_REASON_")
	e := &exitError{
		code: exitFailed, message: fmt.Sprintf("%s (%s)", detail.GetMessage(), name),
		hint: detail.GetHint(), reason: name, detail: detail,
	}
	switch detail.GetReason() {
	case holdfastv1.ErrorReason_ERROR_REASON_INVALID_NAME,
		holdfastv1.ErrorReason_ERROR_REASON_INVALID_MODE,
		holdfastv1.ErrorReason_ERROR_REASON_INVALID_TTL,
		holdfastv1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT:
		e.code = exitUsage
	case holdfastv1.ErrorReason_ERROR_REASON_NOT_LEADER,
		holdfastv1.ErrorReason_ERROR_REASON_NO_QUORUM,
		holdfastv1.ErrorReason_ERROR_REASON_WRONG_CLUSTER,
		holdfastv1.ErrorReason_ERROR_REASON_NAMESPACE_UNAVAILABLE,
		holdfastv1.ErrorReason_ERROR_REASON_OUTCOME_UNKNOWN,
		holdfastv1.ErrorReason_ERROR_REASON_SHUTTING_DOWN,
		holdfastv1.ErrorReason_ERROR_REASON_RATE_LIMITED:
		e.code = exitUnavailable
	case holdfastv1.ErrorReason_ERROR_REASON_PERMISSION_DENIED,
		holdfastv1.ErrorReason_ERROR_REASON_UNAUTHENTICATED:
		e.code = exitDenied
	default: // keep exitFailed
	}
	return e
}

// fromConnect converts an RPC error that has no Holdfast error detail. Such errors come from the
// transport, a proxy or a server that is not Holdfast.
func fromConnect(ce *connect.Error) *exitError {
	e := &exitError{code: exitFailed, message: ce.Message(), reason: strings.ToUpper(ce.Code().String())}
	switch {
	case ce.Code() == connect.CodeUnauthenticated, ce.Code() == connect.CodePermissionDenied:
		e.code = exitDenied
	case ce.Code() == connect.CodeDeadlineExceeded:
		e.message = "no response within --timeout"
		fallthrough
	case ce.Code() == connect.CodeUnavailable, isConnectionBroken(ce):
		e.code = exitUnavailable
		e.hint = unreachableHint
	default:
		e.hint = "unexpected response; check that the endpoint is the client port " +
			"(default 7480) of a compatible Holdfast server"
	}
	return e
}

// errorDetail returns the Holdfast error detail attached to err, or nil.
func errorDetail(err error) *holdfastv1.Error {
	var ce *connect.Error
	if !errors.As(err, &ce) {
		return nil
	}
	for _, d := range ce.Details() {
		if v, err := d.Value(); err == nil {
			if detail, ok := v.(*holdfastv1.Error); ok {
				return detail
			}
		}
	}
	return nil
}

// reportError prints err and returns the exit code.
func reportError(w io.Writer, format outputFormat, err error) int {
	e := asExitError(err)
	if e.silent {
		return e.code
	}
	if format == outputJSON {
		writeErrorJSON(w, e)
		return e.code
	}
	lines := []string{e.message}
	if e.multiline {
		lines = strings.Split(e.message, "\n")
	}
	fmt.Fprintf(w, "error: %s\n", printable(lines[0]))
	for _, line := range lines[1:] {
		fmt.Fprintln(w, printable(line))
	}
	if e.hint != "" {
		fmt.Fprintf(w, "hint: %s\n", printable(e.hint))
	}
	return e.code
}

func writeErrorJSON(w io.Writer, e *exitError) {
	reason := "ERROR_REASON_" + e.reason
	number := holdfastv1.ErrorReason_value[reason] // 0 if unknown, which protojson omits
	detail := &holdfastv1.Error{Reason: holdfastv1.ErrorReason(number), Message: e.message, Hint: e.hint}
	if e.detail != nil {
		detail = proto.CloneOf(e.detail)
	}
	body, err := marshalJSON(detail)
	if err != nil {
		fmt.Fprintf(w, "error: %s\n", printable(e.message))
		return
	}
	if detail.GetReason() == 0 && e.reason != "" { // a client-side reason such as HELD or UNAVAILABLE
		body = fmt.Appendf(nil, `{"reason":%q,%s`, reason, body[1:])
	}
	fmt.Fprintf(w, "{\"error\":%s}\n", body)
}

// isConnectionBroken reports whether the connection broke mid-call, regardless of the Connect code.
func isConnectionBroken(err error) bool {
	return errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) ||
		errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}
