package activity

import "github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"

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
func ResultName(r *lockcmd.Result) string {
	if r.Outcome == lockcmd.Rejected {
		return rejectionNames[r.Rejection]
	}
	return outcomeNames[r.Outcome]
}

// OutcomeName returns the name of the outcome of a wait.
func OutcomeName(o lockcmd.Outcome) string { return outcomeNames[o] }

// EndName returns the name of the reason why a grant or session ended.
func EndName(r lockcmd.EndReason) string { return endNames[r] }

var (
	//exhaustive:enforce
	outcomeNames = map[lockcmd.Outcome]string{
		lockcmd.OutcomeNone:      "none",
		lockcmd.Done:             "done",
		lockcmd.Rejected:         "rejected",
		lockcmd.Granted:          "granted",
		lockcmd.Queued:           "queued",
		lockcmd.Held:             "held",
		lockcmd.WaitLimitReached: "wait_limit_reached",
		lockcmd.Cancelled:        "cancelled",
		lockcmd.DeadlockVictim:   "deadlock_victim",
		lockcmd.SessionEnded:     "session_ended",
		lockcmd.Revoked:          "revoked",
		lockcmd.Suspended:        "suspended",
	}
	//exhaustive:enforce
	rejectionNames = map[lockcmd.Rejection]string{
		lockcmd.NoRejection:       "rejected",
		lockcmd.SessionExpired:    "session_expired",
		lockcmd.SessionNotFound:   "session_not_found",
		lockcmd.NotHolder:         "not_holder",
		lockcmd.StaleRequest:      "stale_request",
		lockcmd.RequestIDReused:   "request_id_reused",
		lockcmd.ConversionWaiting: "conversion_waiting",
		lockcmd.LastClaim:         "last_claim",
		lockcmd.NoSuchClaim:       "no_such_claim",
		lockcmd.PermitsMismatch:   "permits_mismatch",
		lockcmd.ConvertsPermits:   "converts_permits",
		lockcmd.Throttled:         "throttled",
		lockcmd.QueueTooLarge:     "queue_full",
		lockcmd.QueueFull:         "queue_full",
		lockcmd.QuotaExceeded:     "quota_exceeded",
		lockcmd.PermissionDenied:  "permission_denied",
		lockcmd.InvalidEpoch:      "invalid_epoch",
		lockcmd.InvalidVersion:    "invalid_version",
		lockcmd.AccessDenied:      "access_denied",
		lockcmd.InvalidPolicy:     "invalid_policy",
		lockcmd.RevisionMismatch:  "revision_mismatch",
		lockcmd.TokenExists:       "token_exists",
		lockcmd.TokenNotFound:     "token_not_found",
		lockcmd.TooManyTokens:     "too_many_tokens",
		lockcmd.PolicyViolated:    "policy_violated",
		lockcmd.NotFrozen:         "not_frozen",
		lockcmd.NotServed:         "not_served",
		lockcmd.WrongIncarnation:  "fenced",
		lockcmd.PlacementRefused:  "placement_refused",
		lockcmd.NoSuchTombstone:   "no_such_tombstone",

		lockcmd.LockOrderViolated:   "lock_order_violated",
		lockcmd.DeclarationViolated: "declaration_violated",
		lockcmd.SelfDeadlock:        "self_deadlock",
		lockcmd.ParentLost:          "parent_lost",
		lockcmd.ForeignCachedGrant:  "foreign_cached_grant",
		lockcmd.DeclarationLimit:    "declaration_limit",
	}
	//exhaustive:enforce
	endNames = map[lockcmd.EndReason]string{
		lockcmd.SearchLimit:       "",
		lockcmd.NotEnded:          "",
		lockcmd.Released:          "released",
		lockcmd.Closed:            "closed",
		lockcmd.Abandoned:         "abandoned",
		lockcmd.SessionTTLExpired: "session_expired",
		lockcmd.LeaseExpired:      "lease_expired",
		lockcmd.MaxHoldExpired:    "max_hold_expired",
		lockcmd.RevokedByOperator: "revoked",
		lockcmd.VictimReleased:    "deadlock_victim",
		lockcmd.Restored:          "restored",
		lockcmd.Moved:             "moved",
	}
)
