package activity

import "github.com/holdfast-dev/holdfast/server/internal/locktable"

// The lock table stores these reasons as codes, so their wording is free to change (HF-10.7).
const (
	// MoveReason explains the blockers, release requests and ended sessions of a move (HF-30.4).
	MoveReason = "the namespace is moving to another cluster"

	accessWithdrawnReason = "permission denied: the policy no longer allows this request"
	searchLimitReason     = "the search for a cycle exceeded its step limit, because the wait depends on too many other waits"
)

// OutcomeReason explains the outcome of a request. detail is the operator's reason, if any.
func OutcomeReason(outcome locktable.Outcome, ended locktable.EndReason, detail string) string {
	if outcome == locktable.Revoked && ended == locktable.NotEnded { // HF-15.3
		return accessWithdrawnReason
	}
	if ended == locktable.SearchLimit {
		return searchLimitReason
	}
	return detail
}

// NoticeReason explains a release request. It returns "" for contention.
func NoticeReason(n *locktable.ReleaseNotice) string {
	if n.ForMove {
		return MoveReason
	}
	return n.Reason
}

// EventReason explains an event, or returns "".
func EventReason(e *locktable.Event) string {
	if e.Kind == locktable.EventReleaseRequested && e.Grant.Notice != nil {
		return NoticeReason(e.Grant.Notice)
	}
	return OutcomeReason(e.Outcome, e.Ended, e.Detail)
}
