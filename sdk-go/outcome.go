package holdfast

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
)

// This file turns the errors of package session into public ones.

// sessionError converts the error of a call that was given ctx. err may be nil.
func sessionError(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if r, ok := errors.AsType[*session.Refusal](err); ok {
		return refusalError(r)
	}
	i, ok := errors.AsType[*session.Interrupted](err)
	if !ok {
		return publicError(err)
	}
	if ctx.Err() != nil {
		err = contextError(ctx, i.Label, publicError(i.Last))
	} else {
		err = &Error{Reason: ErrUnavailable, Message: i.Label + ": timed out waiting for a response", cause: publicError(i.Last)}
	}
	if e := asError(err); e != nil && e.Reason == ErrCancelled && i.Queue != nil {
		e.describeBlockers(i.Label, *i.Queue)
	}
	return orUnknownOutcome(err, i)
}

// interruptedRelease returns the error of a release that ran out of time. last is the client's most recent failure.
func interruptedRelease(i *session.Interrupted, last error) error {
	cause := context.Canceled
	if i.TimedOut {
		cause = context.DeadlineExceeded
	}
	return orUnknownOutcome(interruptedError(context.DeadlineExceeded, cause, i.Label, last), i)
}

// orUnknownOutcome returns err, or OUTCOME_UNKNOWN if the operation may have taken effect.
func orUnknownOutcome(err error, i *session.Interrupted) error {
	if !i.Unknown {
		return err
	}
	return unknownOutcome(err, i.Label, publicError(i.UnknownErr))
}

// exportError is session.Config.Export.
func exportError(err error) error {
	if l, ok := errors.AsType[*session.Loss](err); ok {
		return &LostError{Name: l.Name, Token: l.Token, Reason: LostReason(l.Reason), Detail: l.Detail}
	}
	return publicError(err)
}

// refusalError returns the error for a final outcome other than GRANTED.
func refusalError(r *session.Refusal) *Error {
	e := &Error{Reason: outcomeFromProto(r.Outcome), Message: r.Label, Ended: endReasonFromProto(r.Ended)}
	switch r.Outcome {
	case v1.Outcome_OUTCOME_HELD, v1.Outcome_OUTCOME_WAIT_LIMIT_REACHED:
		e.describeBlockers(r.Label, r.Queue)
		if r.Outcome == v1.Outcome_OUTCOME_WAIT_LIMIT_REACHED {
			e.Message += "; wait limit reached"
		}
	case v1.Outcome_OUTCOME_SUSPENDED:
		e.describeBlockers(r.Label, r.Queue)
		e.Message, e.RetryAfter = r.Label+": "+r.Detail, r.RetryAfter
	case v1.Outcome_OUTCOME_DEADLOCK_VICTIM:
		e.Cycle = cycleFromProto(r.Cycle)
		e.Message = r.Label + ": wait aborted to break a deadlock: " + cmp.Or(r.Detail, formatCycle(e.Cycle, r.Claims))
		e.Hint = "release your locks and retry, for example with Client.Run"
	case v1.Outcome_OUTCOME_REVOKED:
		e.Message = r.Label + ": wait aborted by an operator"
		if r.Detail != "" {
			e.Message += ": " + r.Detail
		}
	case v1.Outcome_OUTCOME_CANCELLED:
		e.Message = r.Label + ": the wait was cancelled"
	}
	return e
}

// describeBlockers adds the last known blockers of a request to e, and names the first in the message.
func (e *Error) describeBlockers(label string, q session.Queue) {
	e.Position, e.Blockers, e.BlockersTotal = int(q.Position), blockersFromProto(q.Blockers), int(q.BlockersTotal)
	if len(e.Blockers) == 0 || e.Blockers[0].Name == RedactedName { // HF-15.8
		e.Message = label + " is held"
		return
	}
	b := e.Blockers[0]
	switch b.Kind {
	case BlockerHolder:
		e.Message = fmt.Sprintf("%s is held by session %d (%s)", b.Name, b.SessionID, b.Mode)
	case BlockerTombstone:
		e.Message = fmt.Sprintf("%s is blocked by a lock delay or minimum hold", b.Name)
	case BlockerFreeze:
		e.Message = fmt.Sprintf("%s is frozen: %s", b.Name, b.Reason)
	case BlockerGracePeriod:
		e.Message = fmt.Sprintf("%s is blocked by the cluster's grace period", b.Name)
	case BlockerDeclaration:
		e.Message = fmt.Sprintf("%s is deferred to avoid a deadlock with session %d", label, b.SessionID)
	case BlockerWaiter:
		e.Message = fmt.Sprintf("%s is queued behind session %d (%s)", b.Name, b.SessionID, b.Mode)
	}
	if b.ExpiresIn > 0 {
		e.Message += fmt.Sprintf(" (%.1fs left)", b.ExpiresIn.Seconds())
	}
	if more := e.BlockersTotal - 1; more > 0 {
		e.Message += fmt.Sprintf(" and %d more", more)
	}
}

func formatCycle(cycle []CycleStep, requested []session.Claim) string {
	var steps []string
	for _, s := range cycle {
		waiter := fmt.Sprintf("session %d owner %q", s.SessionID, s.Owner)
		if s.Claim.Name == RedactedName {
			waiter = "another owner"
		}
		wanted := s.Claim.Mode.String()
		for _, c := range requested { // a step has only a mode, but the request shows which names are semaphores
			if c.Take > 0 && c.Name == s.Claim.Name && s.Claim.Mode == IntentionExclusive {
				wanted = "permits"
			}
		}
		steps = append(steps, fmt.Sprintf("%s waits for %s (%s)", waiter, s.Claim.Name, wanted))
	}
	return strings.Join(steps, ", ")
}
