// Package apierror builds the errors that the API returns and converts them to and from Connect
// errors.
//
// The rpc packages pass errors around as *v1.Error, with nil for success, because the same message
// is also embedded in batch results and in replies between nodes.
package apierror

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"strings"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connectproto"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// Challenge is the WWW-Authenticate header of an UNAUTHENTICATED response (RFC 6750).
const Challenge = `Bearer realm="holdfast"`

// New returns an error with the given reason. args are the operands of the reason's message format
// in the catalog.
func New(reason v1.ErrorReason, args ...any) *v1.Error {
	entry := catalog[reason]
	detail := &v1.Error{Reason: reason, Message: fmt.Sprintf(entry.format, args...), Hint: entry.hint}
	if entry.retryAfter > 0 {
		detail.RetryAfter = durationpb.New(entry.retryAfter)
	}
	return detail
}

// Invalid returns an INVALID_ARGUMENT error with the message "field: problem; limit". limit
// describes the accepted values and may be empty.
func Invalid(field, problem, limit string) *v1.Error {
	return ForField(InvalidArgument, field, problem, limit)
}

// ForField is like Invalid, but takes any of the INVALID_* reasons.
func ForField(reason v1.ErrorReason, field, problem, limit string) *v1.Error {
	if limit != "" {
		problem += "; " + limit
	}
	detail := New(reason, field, problem)
	detail.Field, detail.Limit = field, limit
	return detail
}

// Unsupported returns an INTERNAL error for a value that a switch has no case for.
func Unsupported(kind string, value any) *v1.Error {
	detail := New(Internal)
	detail.Message += fmt.Sprintf(": unsupported %s %v", kind, value)
	return detail
}

// WithHint sets the hint of detail, which tells the user what to do next, and returns detail.
func WithHint(detail *v1.Error, hint string) *v1.Error {
	detail.Hint = hint
	return detail
}

// Truncate shortens client input to 64 bytes so that it can be quoted in a message.
func Truncate(input string) string {
	const maxBytes = 64
	if len(input) <= maxBytes {
		return input
	}
	return strings.ToValidUTF8(input[:maxBytes], "") + "..."
}

type wrapped struct{ detail *v1.Error }

func (w wrapped) Error() string { return w.detail.GetMessage() }

// Wrap returns a non-nil API error as a Go error. Handlers must return ToConnect instead.
func Wrap(detail *v1.Error) error { return wrapped{detail} }

// ToConnect converts an API error to the *connect.Error that a handler returns. It returns nil if
// detail is nil.
func ToConnect(detail *v1.Error) error {
	if detail == nil {
		return nil
	}
	entry, known := catalog[detail.GetReason()]
	if !known {
		// A leader running a newer version may return a reason that this node lacks.
		entry.code = connect.CodeUnknown
	}
	message := detail.GetMessage()
	if hint := detail.GetHint(); hint != "" {
		message += " (hint: " + hint + ")"
	}
	out := connect.NewError(entry.code, message)
	if d, err := connectproto.NewErrorDetail(detail); err == nil {
		out = out.WithDetail(d)
	}
	return out
}

// Detail extracts the API error from an error made by Wrap or ToConnect, locally or on another
// node. It returns nil for any other error.
func Detail(err error) *v1.Error {
	if w, ok := errors.AsType[wrapped](err); ok {
		return w.detail
	}
	connectErr, ok := errors.AsType[*connect.Error](err)
	if !ok {
		return nil
	}
	for _, d := range connectErr.Details() {
		if value, err := connectproto.UnmarshalErrorDetail(d); err == nil {
			if detail, ok := value.(*v1.Error); ok {
				return detail
			}
		}
	}
	return nil
}

// FromError is like Detail, but maps any other non-nil error to INTERNAL without exposing its text.
func FromError(err error) *v1.Error {
	if err == nil {
		return nil
	}
	return cmp.Or(Detail(err), New(Internal))
}

// FromPanic logs a recovered panic with its stack and returns an INTERNAL error for the client.
func FromPanic(logger *slog.Logger, procedure string, cause any) *v1.Error {
	logger.Error("request handler panicked", "procedure", procedure, "cause", fmt.Sprint(cause), "stack", string(debug.Stack()))
	return New(Internal)
}
