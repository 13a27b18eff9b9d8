package router

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/protoconv"
)

// Values of the "outcome" metric label. A rejected command is labeled with the reason.
var (
	//exhaustive:enforce
	outcomeLabels = map[locktable.Outcome]string{
		locktable.OutcomeNone:      "none",
		locktable.Done:             "done",
		locktable.Rejected:         "rejected",
		locktable.Granted:          "granted",
		locktable.Queued:           "queued",
		locktable.Held:             "held",
		locktable.WaitLimitReached: "wait_limit_reached",
		locktable.Cancelled:        "cancelled",
		locktable.DeadlockVictim:   "deadlock_victim",
		locktable.SessionEnded:     "session_ended",
		locktable.Revoked:          "revoked",
	}
	//exhaustive:enforce
	rejectionLabels = map[locktable.Rejection]string{
		locktable.NoRejection:       "rejected",
		locktable.SessionExpired:    "session_expired",
		locktable.SessionNotFound:   "session_not_found",
		locktable.NotHolder:         "not_holder",
		locktable.StaleRequest:      "stale_request",
		locktable.RequestIDReused:   "request_id_reused",
		locktable.ConversionWaiting: "conversion_waiting",
		locktable.LastClaim:         "last_claim",
		locktable.NoSuchClaim:       "no_such_claim",
		locktable.QueueFull:         "queue_full",
		locktable.QuotaExceeded:     "quota_exceeded",
		locktable.PermissionDenied:  "permission_denied",
		locktable.InvalidEpoch:      "invalid_epoch",
		locktable.InvalidVersion:    "invalid_version",
		locktable.AccessDenied:      "access_denied",
		locktable.InvalidPolicy:     "invalid_policy",
		locktable.RevisionMismatch:  "revision_mismatch",
		locktable.TokenExists:       "token_exists",
		locktable.TokenNotFound:     "token_not_found",
		locktable.TooManyTokens:     "too_many_tokens",
	}
)

// recordOperations counts the commands of one call by kind and outcome. It aggregates them first,
// because the counters are shared by all requests and a batch has only a few distinct labels.
func (r *Router) recordOperations(applied ...protoconv.Applied) {
	type count struct {
		kind, outcome string
		n             int
	}
	counts := make([]count, 0, 8)
	for _, a := range applied {
		kind, outcome := a.Command.Kind(), outcomeLabels[a.Outcome]
		if a.Outcome == locktable.Rejected {
			outcome = rejectionLabels[a.Rejection]
		}
		i := slices.IndexFunc(counts, func(c count) bool { return c.kind == kind && c.outcome == outcome })
		if i < 0 {
			counts = append(counts, count{kind, outcome, 1})
		} else {
			counts[i].n++
		}
	}
	for _, c := range counts {
		r.Observer.Operations(c.kind, c.outcome, c.n)
	}
}
