package exit

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/redact"
)

// FromSDK converts an SDK error. It returns nil for any other error.
func FromSDK(err error) *Error {
	var e *holdfast.Error
	if !errors.As(err, &e) {
		return nil
	}
	exitErr := &Error{Code: Failed, Message: cmp.Or(e.Message, err.Error()), Hint: e.Hint, Reason: string(e.Reason)}
	if wrapped := errors.Unwrap(e); wrapped != nil {
		text := wrapped.Error()
		if cause, ok := errors.AsType[*holdfast.Error](wrapped); ok && cause.Hint != "" && exitErr.Hint == "" {
			exitErr.Hint = cause.Hint // move the cause's hint out of the message
			text = strings.TrimSuffix(text, fmt.Sprintf(" (hint: %s)", cause.Hint))
		}
		exitErr.Message += ": " + text
	}
	if errors.Is(err, holdfast.ErrDeadlockVictim) { // the SDK's hint refers to its own API
		exitErr.Hint = "retry the outermost command; if the job waits for itself, it needs more permits than exist"
	}
	switch {
	case errors.Is(err, holdfast.ErrRedirectRefused):
		exitErr.Hint = refusedRedirectHint
	case errors.Is(err, holdfast.ErrHeld), errors.Is(err, holdfast.ErrWaitLimit), errors.Is(err, holdfast.ErrDeadlockVictim):
		exitErr.Code = NotAcquired
		if len(e.Blockers) > 0 && e.Blockers[0].Name != redact.Name {
			exitErr.BlockedOn = e.Blockers[0].Name
		}
	case errors.Is(err, holdfast.ErrParentLost):
		exitErr.Code = Lost
	case errors.Is(err, holdfast.ErrSuspended):
		exitErr.Code, exitErr.Hint = Unavailable, SuspendedHint(e.RetryAfter)
	case errors.Is(err, holdfast.ErrInvalidName), errors.Is(err, holdfast.ErrInvalidMode),
		errors.Is(err, holdfast.ErrInvalidTTL), errors.Is(err, holdfast.ErrInvalidArgument):
		exitErr.Code = Usage
	case errors.Is(err, holdfast.ErrUnavailable), errors.Is(err, holdfast.ErrRateLimited):
		exitErr.Code = Unavailable
		exitErr.Hint = cmp.Or(exitErr.Hint, UnreachableHint)
	case errors.Is(err, holdfast.ErrPermissionDenied), errors.Is(err, holdfast.ErrUnauthenticated):
		exitErr.Code = Denied
	}
	exitErr.Message = fmt.Sprintf("%s (%s)", exitErr.Message, e.Reason)
	return exitErr
}
