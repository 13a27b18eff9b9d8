package holdfast

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"connectrpc.com/connect/v2"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
)

// HF-11.10
func TestEveryReasonHasAConstant(t *testing.T) {
	source := string(must[[]byte](t)(os.ReadFile("errors.go")))
	declared := func(r Reason) bool { return strings.Contains(source, fmt.Sprintf(" Reason = %q", string(r))) }
	for n, text := range v1.ErrorReason_name {
		r := v1.ErrorReason(n)
		if r == v1.ErrorReason_ERROR_REASON_UNSPECIFIED {
			continue
		}
		if !declared(reasonFromProto(r)) {
			t.Errorf("%s has no constant", text)
		}
		err := fmt.Errorf("wrapped: %w", callError(fakecluster.WireError(connect.CodeInternal, &v1.Error{Reason: r, Message: "m"})))
		for other := range v1.ErrorReason_name {
			if reason := reasonFromProto(v1.ErrorReason(other)); errors.Is(err, reason) != (other == n) {
				t.Errorf("errors.Is(%s, %s) is wrong", text, reason)
			}
		}
	}
	for n, text := range v1.Outcome_name {
		switch o := v1.Outcome(n); o {
		case v1.Outcome_OUTCOME_UNSPECIFIED, v1.Outcome_OUTCOME_GRANTED, v1.Outcome_OUTCOME_QUEUED,
			v1.Outcome_OUTCOME_SESSION_ENDED: // reported as ErrSessionExpired
		default:
			if !declared(outcomeFromProto(o)) {
				t.Errorf("%s has no constant", text)
			}
		}
	}
}

func TestErrorsWithoutDetail(t *testing.T) {
	for code, want := range map[connect.Code]error{
		connect.CodeUnavailable:      ErrUnavailable,
		connect.CodeDeadlineExceeded: ErrUnavailable,
		connect.CodeInvalidArgument:  ErrInvalidArgument,
		connect.CodePermissionDenied: ErrPermissionDenied,
		connect.CodeUnauthenticated:  ErrUnauthenticated,
		connect.CodeInternal:         ErrInternal,
		connect.CodeUnimplemented:    ErrInternal,
		connect.CodeUnknown:          ErrInternal,
	} {
		if err := callError(connect.NewError(code, "m")); !errors.Is(err, want) {
			t.Errorf("%v: %v", code, err)
		}
	}
	if !retryable(callError(errors.New("dial: refused"))) {
		t.Error("a network error is not retryable")
	}
	if retryable(callError(connect.NewError(connect.CodeUnimplemented, "m"))) {
		t.Error("CodeUnimplemented is retryable")
	}
}

func TestErrUnavailableMatchesSpecificReasons(t *testing.T) {
	for _, r := range []Reason{ErrNotLeader, ErrNoQuorum, ErrOutcomeUnknown,
		ErrShuttingDown, ErrCircuitOpen} {
		if !errors.Is(&Error{Reason: r}, ErrUnavailable) {
			t.Errorf("%s", r)
		}
	}
	if errors.Is(&Error{Reason: ErrHeld}, ErrUnavailable) {
		t.Error("HELD matches ErrUnavailable")
	}
}

func TestErrorText(t *testing.T) {
	e := &Error{Reason: ErrHeld, Message: "a is held", Hint: "wait", cause: context.Canceled}
	if got, want := e.Error(), "a is held: context canceled (hint: wait)"; got != want {
		t.Errorf("%q", got)
	}
	if got := (&Error{Reason: ErrHeld}).Error(); got != "held" {
		t.Errorf("%q", got)
	}
	l := &LostError{Name: "a", Token: 7, Reason: LostRevoked, Detail: "maintenance"}
	if got, want := l.Error(), "a (token 7) was lost: revoked: maintenance"; got != want {
		t.Errorf("%q", got)
	}
}

func reasonFromProto(r v1.ErrorReason) Reason {
	return Reason(strings.TrimPrefix(r.String(), "ERROR_REASON_"))
}

// callError converts the error of a Connect call as the client does.
func callError(err error) *Error { return fromAPIError(apierror.From(err)) }

func TestLossReasonsOfTheSessionArePublic(t *testing.T) {
	for reason, want := range map[session.LossReason]LostReason{
		session.LostExpired: LostExpired, session.LostRevoked: LostRevoked, session.LostVictim: LostVictim,
		session.LostClosed: LostClosed, session.LostForked: LostForked,
	} {
		if got, ok := errors.AsType[*LostError](exportError(&session.Loss{Reason: reason})); !ok || got.Reason != want {
			t.Errorf("%s is exported as %v, want the reason %s", reason, got, want)
		}
	}
}
