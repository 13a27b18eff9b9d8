package activity

import "github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"

// The lock table stores these reasons as codes, so their wording is free to change (HF-10.7).
const (
	// MoveReason explains the blockers, release requests and ended sessions of a move (HF-30.4).
	MoveReason = "the namespace is moving to another cluster"

	accessWithdrawnReason = "permission denied: the policy no longer allows this request"
	searchLimitReason     = "the search for a cycle exceeded its step limit, because the wait depends on too many other waits"
)

// suspensionReasons explain the outcome Suspended (HF-4.14).
var suspensionReasons = map[lockcmd.CauseCode]string{
	lockcmd.SuspendedByFreeze:    "frozen by an operator",
	lockcmd.SuspendedByMove:      MoveReason,
	lockcmd.SuspendedByTombstone: "blocked after a recovery or a move, because an earlier holder may still be running",
	lockcmd.SuspendedByRecall:    "cached by a client that has not answered the recall",
}

// failureReasons explain a waiter that has failed (HF-4.15).
var failureReasons = map[lockcmd.CauseCode]string{
	lockcmd.ParentEnded:     "a parent grant is no longer held",
	lockcmd.TakeExceedsSize: "the semaphore was resized to fewer permits than the request takes",
	lockcmd.SlotsOutOfRange: "the semaphore was resized to more slots than the request can use",
}

// EndGraceHint names the command that ends a grace period (HF-23.10).
const EndGraceHint = "if no client still holds a lock from before, end it with: holdfast cluster end-grace"

// GraceReason explains a grace period. The lock table stores no cause for a recovery.
func GraceReason(cause lockcmd.GraceCause) string {
	//exhaustive:enforce
	switch cause {
	case lockcmd.GraceOfNewCluster:
		return "the cluster is new"
	case lockcmd.GraceAfterLostWrite:
		return "the cluster may have lost its last write"
	case lockcmd.GraceAfterRevert:
		return "the cluster's data was reverted to an older copy"
	case lockcmd.NoGrace, lockcmd.GraceAfterRecovery:
	}
	return "the cluster was recovered"
}

// OutcomeReason explains the outcome of a request. detail is the operator's reason, if any.
func OutcomeReason(outcome lockcmd.Outcome, ended lockcmd.EndReason, detail string, cause *lockcmd.Cause) string {
	if outcome == lockcmd.Suspended && cause.Code == lockcmd.SuspendedByGracePeriod {
		return "no locks are granted during the grace period, because " + GraceReason(lockcmd.GraceCause(cause.Numbers[1])) + "; " + EndGraceHint
	}
	if outcome == lockcmd.Suspended && detail != "" {
		return suspensionReasons[cause.Code] + ": " + detail
	}
	if outcome == lockcmd.Suspended {
		return suspensionReasons[cause.Code]
	}
	if lockcmd.IsFailure(outcome, cause) {
		return failureReasons[cause.Code]
	}
	if outcome == lockcmd.Revoked && ended == lockcmd.NotEnded { // HF-15.3
		return accessWithdrawnReason
	}
	if ended == lockcmd.SearchLimit {
		return searchLimitReason
	}
	return detail
}

// NoticeReason explains a release request. It returns "" for contention.
func NoticeReason(n *lockcmd.ReleaseNotice) string {
	if n.ForMove {
		return MoveReason
	}
	return n.Reason
}

// EventReason explains an event, or returns "".
func EventReason(e *lockcmd.Event) string {
	if e.Kind == lockcmd.EventReleaseRequested && e.Grant.Notice != nil {
		return NoticeReason(e.Grant.Notice)
	}
	return OutcomeReason(e.Outcome, e.Ended, e.Detail, e.Cause)
}
