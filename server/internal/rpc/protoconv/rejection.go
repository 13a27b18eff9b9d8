package protoconv

import (
	"cmp"
	"fmt"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// newNonceHint is the hint for a nonce that an earlier request has used.
const newNonceHint = "use a new nonce for each request, and reuse one only to retry"

// rejectionError returns the API error for a command that the lock table rejected.
func rejectionError(a Applied) *v1.Error {
	subject := a.Command.Subject()
	subject.Session = cmp.Or(subject.Session, a.Session)
	detail := describeRejection(subject, a)
	detail.Hint = cmp.Or(revokeHint(a), detail.Hint)
	detail.Ended = endReasons[a.Ended]
	detail.Stamp = a.stamp()
	return detail
}

// revokeHint returns the hint for a revocation whose target does not exist, or "". The usual hints
// for these errors address the holder.
func revokeHint(a Applied) string {
	if a.Rejection != lockcmd.NotHolder && a.Rejection != lockcmd.SessionExpired && a.Rejection != lockcmd.SessionNotFound {
		return ""
	}
	switch a.Command.(type) { //nolint:gochecksumtype // only revocations have this hint
	case *lockcmd.RevokeGrant, *lockcmd.RequestRelease:
		return "nothing was revoked; check the ID and the namespace: `holdfast get NAME` lists the current grants"
	case *lockcmd.RevokeSession:
		return "nothing was revoked; check the ID and the namespace: `holdfast sessions` lists the open sessions"
	}
	return ""
}

func describeRejection(subject lockcmd.Subject, a Applied) *v1.Error {
	//exhaustive:enforce
	switch a.Rejection {
	case lockcmd.SessionExpired:
		detail := apierror.New(apierror.SessionExpired, subject.Session, describeEnd(a.Ended, a.Detail))
		if subject.Grant != 0 {
			detail.Hint = "the grant ended with its session; acquire the lock again"
		}
		if subject.Nonce != "" {
			detail.Hint = newNonceHint
		}
		return detail
	case lockcmd.SessionNotFound:
		detail := apierror.New(apierror.SessionNotFound, subject.Session)
		if subject.Grant != 0 {
			detail.Hint = "check the session ID and the namespace; if they are correct, the grant has ended"
		}
		return withNamespace(subject, detail)
	case lockcmd.NotHolder:
		return withNamespace(subject, notHolderError(subject))
	case lockcmd.StaleRequest:
		return apierror.New(apierror.StaleRequest, subject.Request, a.Floor)
	case lockcmd.RequestIDReused:
		detail := apierror.New(apierror.RequestIDReused, subject.Request, subject.Session)
		if subject.Nonce != "" {
			detail.Message = fmt.Sprintf("nonce %q was used before for a different request", subject.Nonce)
			detail.Hint = newNonceHint
		}
		if subject.Grant != 0 && subject.Request == 1 {
			detail.Hint = "use a new request ID; if an acquire opened this session, that was request 1, so count from 2"
		}
		return detail
	case lockcmd.PolicyViolated, lockcmd.LockOrderViolated, lockcmd.DeclarationViolated, lockcmd.DeclarationLimit, lockcmd.SelfDeadlock,
		lockcmd.ParentLost, lockcmd.ForeignCachedGrant:
		return causeError(a.Cause)
	case lockcmd.ConversionWaiting:
		return apierror.New(apierror.ConversionWaiting, subject.Grant)
	case lockcmd.LastClaim:
		return apierror.Invalid("name", fmt.Sprintf("%s is the only claim of grant %d", subject.Name, subject.Grant),
			"release the grant instead")
	case lockcmd.NoSuchClaim:
		if subject.Name == "" {
			return apierror.Invalid("name", fmt.Sprintf("grant %d has several claims", subject.Grant), "set name to select one")
		}
		return apierror.Invalid("name", fmt.Sprintf("%s is not claimed by grant %d", subject.Name, subject.Grant), "")
	case lockcmd.PermitsMismatch:
		return permitsMismatchError(a)
	case lockcmd.ConvertsPermits:
		return apierror.Invalid("mode", "a claim for permits cannot be converted", "drop the claim or release the grant")
	case lockcmd.QueueFull:
		detail := apierror.New(apierror.QueueFull, a.Name, a.Limit)
		return withLimit(detail, a, "a requested lock", "waiters")
	case lockcmd.QueueTooLarge:
		return queueTooLargeError(a.Namespace)
	case lockcmd.Throttled:
		return throttledError()
	case lockcmd.QuotaExceeded:
		return quotaError(a)
	case lockcmd.PermissionDenied:
		return apierror.New(apierror.PermissionDenied, ForeignSessionMessage(subject.Session))
	case lockcmd.InvalidEpoch:
		return apierror.Invalid("epoch", "must be greater than the current epoch", fmt.Sprintf("from 1 to %d", uint32(lockcmd.MaxEpoch)))
	case lockcmd.InvalidVersion:
		return apierror.WithHint(apierror.Invalid("version", "unsupported semantics version", ""),
			"the request had no effect; it works once every member has been upgraded and is reachable")
	case lockcmd.AccessDenied:
		return accessDeniedError(a)
	case lockcmd.NotFrozen:
		return apierror.WithHint(apierror.Invalid("prefix", "no freeze has exactly this prefix", ""),
			"nothing was thawed; `holdfast freezes` lists the frozen prefixes of a namespace")
	case lockcmd.NoSuchTombstone:
		return apierror.WithHint(apierror.Invalid("grant_id", fmt.Sprintf("grant %d has no tombstone on this name", subject.Grant), ""),
			"it may have expired; `holdfast get NAME` lists the minimum holds and lock delays")
	case lockcmd.InvalidPolicy:
		return apierror.Invalid("policy", a.Err.Error(), "")
	case lockcmd.RevisionMismatch:
		return apierror.WithHint(apierror.Invalid("expected_revision", fmt.Sprintf("the policy is at revision %d", a.Revision), ""),
			"get the current policy, make your change to it, and try again")
	case lockcmd.TokenExists:
		return apierror.Invalid("id", "another token has this ID", "")
	case lockcmd.TokenNotFound:
		return apierror.WithHint(apierror.Invalid("id", "no token has this ID", ""),
			"nothing was revoked; `holdfast auth token list` shows the IDs")
	case lockcmd.TooManyTokens:
		return tooManyTokensError(a)
	case lockcmd.NotServed:
		return apierror.NotServed(a.Namespace)
	case lockcmd.NoRejection, lockcmd.WrongIncarnation, lockcmd.PlacementRefused: // not results of a client's command
	}
	return apierror.Unsupported("rejection", a.Rejection)
}

// ForeignSessionMessage explains why a caller may not use a session. It does not name the owner.
func ForeignSessionMessage(id lockcmd.SessionID) string {
	return fmt.Sprintf("session %d belongs to another principal", id)
}

// notHolderError reports a grant that is not held. The session is 0 only for a revocation.
func notHolderError(subject lockcmd.Subject) *v1.Error {
	holder := "any session"
	if subject.Session != 0 {
		holder = fmt.Sprintf("session %d", subject.Session)
	}
	return apierror.New(apierror.NotHolder, subject.Grant, holder)
}

// withNamespace appends the namespace that the command expected, if any, to the error message.
func withNamespace(subject lockcmd.Subject, detail *v1.Error) *v1.Error {
	if subject.Namespace != "" {
		detail.Message += " in namespace " + subject.Namespace
	}
	return detail
}

// withLimit adds the exceeded limit to an error. A deduplicated rejection no longer has the limit's
// value (HF-7.2), so its message refers to the original attempt instead.
func withLimit(detail *v1.Error, a Applied, scope, resource string) *v1.Error {
	if a.First != 0 {
		detail.Message = fmt.Sprintf("%s had reached its limit of %s when this request was first applied, at index %d",
			scope, resource, a.First)
		return detail
	}
	detail.Limit = fmt.Sprintf("at most %d %s", a.Limit, resource)
	return detail
}

func queueTooLargeError(namespace string) *v1.Error {
	detail := apierror.New(apierror.QueueFull, "", 0)
	detail.Message = "the caller has used its share of the wait queue of namespace " + namespace
	detail.Limit = fmt.Sprintf("a total size of at most %d, or less while other principals are waiting", lockcmd.DefaultTuning.QueueSize)
	detail.Hint = "wait for fewer locks at a time, or spread them over several namespaces; " +
		"the size of a waiter is 4, plus the segments of its names times one more than its parents and enclosing grants"
	return detail
}

func throttledError() *v1.Error {
	detail := apierror.New(apierror.RateLimited, "earlier requests have used up the work that the cluster performs at a time")
	detail.Limit = fmt.Sprintf("at most %d steps per principal in a log entry, and twice that for all", lockcmd.DefaultTuning.Steps)
	return detail
}

func quotaError(a Applied) *v1.Error {
	if _, ok := a.Command.(*lockcmd.Freeze); ok {
		return tooManyFreezesError(a)
	}
	if a.Quota.Resource != lockcmd.NoResource {
		return policyQuotaError(a)
	}
	scope, resource := "the principal", "sessions" // A command without a session was opening one.
	if session := a.Command.Subject().Session; session != 0 {
		scope, resource = fmt.Sprintf("session %d", session), "grants"
	}
	detail := withLimit(apierror.New(apierror.QuotaExceeded, scope, a.Limit, resource), a, scope, resource)
	switch {
	case a.First != 0:
		detail.Hint += "; the cluster's memory may also have been full"
	case a.Limit == 0: // See lockcmd.SetMemoryFull.
		detail.Message = "cluster memory is full: not accepting new " + resource
		detail.Limit = "the leader's memory limit"
		detail.Hint = "release or revoke locks (`holdfast sessions` shows the grants per session), or give the nodes more memory"
	}
	return detail
}

// MissingSessionError returns the error for a session that is not open: SESSION_EXPIRED if the
// table still records why it ended, and SESSION_NOT_FOUND otherwise.
func MissingSessionError(t locktable.Table, id lockcmd.SessionID) *v1.Error {
	reason, detail, known := view.SessionEnd(t, id)
	if !known || reason == lockcmd.NotEnded {
		return apierror.New(apierror.SessionNotFound, id)
	}
	err := apierror.New(apierror.SessionExpired, id, describeEnd(reason, detail))
	err.Ended = endReasons[reason]
	return err
}

var endDescriptions = map[lockcmd.EndReason]string{
	lockcmd.NotEnded:          "not ended",
	lockcmd.Released:          "released",
	lockcmd.Closed:            "closed",
	lockcmd.Abandoned:         "abandoned by its client",
	lockcmd.SessionTTLExpired: "session expired",
	lockcmd.LeaseExpired:      "lease expired",
	lockcmd.MaxHoldExpired:    "max hold time reached",
	lockcmd.RevokedByOperator: "revoked",
	lockcmd.VictimReleased:    "deadlock victim",
	lockcmd.Restored:          "the cluster was restored",
	lockcmd.Moved:             activity.MoveReason,
}

func describeEnd(reason lockcmd.EndReason, detail string) string {
	if detail == "" {
		return endDescriptions[reason]
	}
	return endDescriptions[reason] + ": " + detail
}
