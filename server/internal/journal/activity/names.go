package activity

import "github.com/holdfast-dev/holdfast/server/internal/locktable"

// Values of Record.Result for actions that the lock table does not decide.
const (
	Started          = "started"
	Done             = "done"
	Failed           = "failed"
	Unknown          = "unknown"
	PermissionDenied = "permission_denied"
	Unauthenticated  = "unauthenticated"
)

// ResultName returns the name of a command's outcome or, if it was rejected, of the reason. Records
// and metric labels use these names.
func ResultName(r *locktable.Result) string {
	if r.Outcome == locktable.Rejected {
		return rejectionNames[r.Rejection]
	}
	return outcomeNames[r.Outcome]
}

// OutcomeName returns the name of the outcome of a wait.
func OutcomeName(o locktable.Outcome) string { return outcomeNames[o] }

// EndName returns the name of the reason why a grant or session ended.
func EndName(r locktable.EndReason) string { return endNames[r] }

var (
	//exhaustive:enforce
	outcomeNames = map[locktable.Outcome]string{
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
		locktable.Suspended:        "suspended",
	}
	//exhaustive:enforce
	rejectionNames = map[locktable.Rejection]string{
		locktable.NoRejection:       "rejected",
		locktable.SessionExpired:    "session_expired",
		locktable.SessionNotFound:   "session_not_found",
		locktable.NotHolder:         "not_holder",
		locktable.StaleRequest:      "stale_request",
		locktable.RequestIDReused:   "request_id_reused",
		locktable.ConversionWaiting: "conversion_waiting",
		locktable.LastClaim:         "last_claim",
		locktable.NoSuchClaim:       "no_such_claim",
		locktable.PermitsMismatch:   "permits_mismatch",
		locktable.ConvertsPermits:   "converts_permits",
		locktable.Throttled:         "throttled",
		locktable.QueueTooLarge:     "queue_full",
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
		locktable.PolicyViolated:    "policy_violated",
		locktable.NotFrozen:         "not_frozen",
		locktable.NotServed:         "not_served",
		locktable.WrongIncarnation:  "fenced",
		locktable.PlacementRefused:  "placement_refused",
		locktable.NoSuchTombstone:   "no_such_tombstone",

		locktable.LockOrderViolated:   "lock_order_violated",
		locktable.DeclarationViolated: "declaration_violated",
		locktable.SelfDeadlock:        "self_deadlock",
		locktable.DeclarationLimit:    "declaration_limit",
	}
	//exhaustive:enforce
	endNames = map[locktable.EndReason]string{
		locktable.SearchLimit:       "",
		locktable.NotEnded:          "",
		locktable.Released:          "released",
		locktable.Closed:            "closed",
		locktable.Abandoned:         "abandoned",
		locktable.SessionTTLExpired: "session_expired",
		locktable.LeaseExpired:      "lease_expired",
		locktable.MaxHoldExpired:    "max_hold_expired",
		locktable.RevokedByOperator: "revoked",
		locktable.VictimReleased:    "deadlock_victim",
		locktable.Restored:          "restored",
		locktable.Moved:             "moved",
	}
)
