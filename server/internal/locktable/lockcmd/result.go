package lockcmd

import (
	"cmp"

	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// Outcome classifies the result of a command.
type Outcome uint8

// Outcomes. Those from Granted onward apply to Acquire, Convert and Cancel (HF-4.2).
const (
	OutcomeNone      Outcome = iota
	Done                     // a command other than Acquire, Convert or Cancel succeeded
	Rejected                 // see Result.Rejection
	Granted                  // all claims are held
	Queued                   // the request waits; an EventOutcome will follow
	Held                     // not grantable with a wait limit of 0, or re-entry is disabled
	WaitLimitReached         // the wait timed out
	Cancelled                // by a Cancel, or for the reason in Result.Ended
	DeadlockVictim           // the wait was aborted to break a deadlock
	SessionEnded             // the session ended during the wait
	Revoked                  // an operator revoked the session during the wait, or withdrew access if Ended is zero (HF-15.3); but see IsFailure
	Suspended                // replaces Held or WaitLimitReached if only the service holds the request back; see Result.Cause
)

// Rejection is the reason why a command was not executed. Package rpc maps it to an API error.
type Rejection uint8

const (
	NoRejection         Rejection = iota
	SessionExpired                // the session has ended; see Result.Ended
	SessionNotFound               // the session is unknown
	NotHolder                     // the session does not hold the grant
	StaleRequest                  // the request ID is at or below Result.Floor and is not cached
	RequestIDReused               // the request ID or nonce was used for a different command
	ConversionWaiting             // the grant already has a waiting conversion
	LastClaim                     // the conversion would drop the grant's last claim
	NoSuchClaim                   // the grant has no named claim on that name
	QueueFull                     // Result.Name already has Result.Limit waiters
	QuotaExceeded                 // Result.Quota is reached or, if that is zero, the grant or session limit Result.Limit
	PermissionDenied              // the session belongs to another principal
	InvalidEpoch                  // the epoch does not increase or exceeds MaxEpoch
	InvalidVersion                // the semantics version is unsupported or not active
	AccessDenied                  // the policy does not allow the command (HF-15.2)
	InvalidPolicy                 // the policy does not compile; see Result.Err
	RevisionMismatch              // the policy's revision, Result.Revision, is not the expected one
	TokenExists                   // a different API token has the same ID
	TokenNotFound                 // the API token is unknown
	TooManyTokens                 // the cluster already has Result.Limit API tokens
	PermitsMismatch               // the semaphore Result.Name has Result.Limit permits; 0 if that is unknown (HF-27.2)
	ConvertsPermits               // the conversion would change the mode of a claim for permits (HF-27.4)
	PolicyViolated                // a lock policy does not allow a duration; see Result.Cause
	NotFrozen                     // the prefix has no freeze of its own
	NoSuchTombstone               // the grant has no tombstone on that name
	LockOrderViolated             // see Result.Cause (HF-29.2)
	DeclarationViolated           // see Result.Cause (HF-29.5)
	DeclarationLimit              // the limit in Result.Cause is reached (HF-29.10)
	NotServed                     // the cluster does not serve Result.Namespace (HF-30.10)
	WrongIncarnation              // the command's guard is not the table's (HF-30.2)
	PlacementRefused              // a sharding command cannot take effect; see Result.Err
	Throttled                     // the batch has no steps left for the sender, so the command had no effect (HF-12.1)
	QueueTooLarge                 // the sender has used its share of the namespace's wait queue (HF-12.2)
	SelfDeadlock                  // the request would wait for the enclosing grant in Result.Cause (HF-5.5)
	ParentLost                    // the required parent in Result.Cause is not held (HF-5.6)
	ForeignCachedGrant            // the request lists the cached grant in Result.Cause, which another session holds (HF-32.6)
)

// EndReason is the reason why a session or grant ended.
type EndReason uint8

const (
	NotEnded EndReason = iota
	Released
	Closed
	Abandoned
	SessionTTLExpired
	LeaseExpired
	MaxHoldExpired
	RevokedByOperator
	VictimReleased // a deadlock victim with ReleaseOwner had the same owner or was nested in the grant
	Restored       // the epoch was raised
	Moved          // the namespace is leaving the cluster
	SearchLimit    // only for a deadlock victim: the search ran out of steps (HF-8.7)
)

// Deadlines are points in cluster time; 0 means none.
type Deadlines struct{ Session, Lease, MaxHold Millis }

// GrantInfo describes a grant.
type GrantInfo struct {
	ID        GrantID // 0 if there is no grant
	Token     Token
	Claims    []Claim // named claims, sorted by name
	Depth     uint32
	Cached    bool // it is marked as cached, so it may be idle (HF-32.1)
	WasCached bool // it is or was marked, so its age may cover many uses (HF-32.7)
	Deadlines Deadlines
	Parents   []GrantID // ascending; shared with the table, so read-only (HF-5.4)

	Notice *ReleaseNotice // nil unless a release was requested; read-only
}

// Result is the result of one command. Fields that do not apply are zero.
type Result struct {
	At        Index  // log position of this command
	First     uint64 // in a replay, the Raft index of the original result
	Outcome   Outcome
	Rejection Rejection

	Session         SessionID // the session that the command used or opened
	Namespace       string    // of Session, or of the session that the command was not allowed to open
	TTL             Millis    // set by OpenSession
	SessionDeadline Millis    // deadline of Session after this command, 0 if it has ended

	Arrival Index // if Queued, identifies the request in later events

	Grant  GrantInfo // after a Release, Depth is the remaining depth
	Ended  EndReason // why the session or grant ended, if known
	Detail string    // the operator's reason for a revocation or a freeze
	Cause  *Cause    // explains Suspended, a failed wait and some rejections, even in a replay; read-only
	Err    error     // explains InvalidPolicy and PlacementRefused, which are never cached

	Position      int       // if Queued, the one-based position among conflicting waiters
	Blockers      []Blocker // if Queued or refused (see IsRefusal), the first 16 blockers
	BlockersTotal int
	Cycle         []CycleStep // set for DeadlockVictim
	Converting    string      // if a Convert is refused, the name of its claim, which the command may omit

	Name  string // set for QueueFull, and for AccessDenied of an Acquire or Convert unless it is a replay
	Limit uint32 // set for QueueFull and QuotaExceeded
	Floor uint64 // set for StaleRequest

	Quota    QuotaLimit // set for QuotaExceeded if the limit is part of the policy, even in a replay
	Revision uint64     // revision of the policy after a SetPolicy, or of the directory after an UpdateDirectory

	Policy *policy.Policy // set, with Revision, if a SetPlacement changed the policy
}

// BlockerKind distinguishes holders, tombstones and waiters.
type BlockerKind uint8

const (
	Holder BlockerKind = iota
	Tombstone
	WaiterAhead
	GracePeriod  // HF-23.3
	Frozen       // a freeze stops the request (HF-28.7)
	CompetingJob // a grant or request of a declaration for which the request is deferred (HF-29.11)
)

// Blocker is a holder, lock-delay tombstone or earlier waiter that blocks a request.
type Blocker struct {
	Kind    BlockerKind
	Name    string
	Mode    Mode
	Take    uint32    // permits that it holds or requests on Name
	Session SessionID // 0 for a tombstone
	Owner   string
	Grant   GrantID // set for a holder or tombstone
	Request uint64  // set for a waiter
	Arrival Index   // set for a waiter

	Remaining Millis     // until a tombstone or the grace period ends
	Grace     GraceCause // set for the grace period
	Reason    string     // set for a freeze
	ForMove   bool       // the freeze is the drain of a move, which has no Reason (HF-30.4)
	Cached    bool       // the holder is marked as cached (HF-32.7)
}

// CycleStep is an owner on a deadlock cycle and the request with which it waits for the next owner.
type CycleStep struct {
	Session SessionID
	Owner   string
	Request uint64
	Arrival Index
	Name    string // the first name on which it waits for that owner
	Mode    Mode   // the mode requested on Name
}

// Unclean reports whether an end for this reason triggers the lock delay (HF-4.11).
func (reason EndReason) Unclean() bool { return reason != Released && reason != Closed }

// ReleaseNotice is a request that a holder release its grant. It is replaced instead of modified.
type ReleaseNotice struct {
	ByOperator bool // otherwise the cause is contention
	ForMove    bool // the operator is moving the namespace, so there is no Reason (HF-30.4)
	Reason     string
	Deadline   Millis // cluster time at which the grant is revoked; 0 means never
	Principal  string // who set the deadline; empty without one
}

// IsRefusal reports whether a request got this result on arrival instead of waiting. No event reports it.
func IsRefusal(command Command, result *Result) bool {
	switch c := command.(type) { //nolint:gochecksumtype // other commands are not requests
	case *Acquire:
		return result.Outcome == Held || result.Outcome == Suspended && c.WaitLimit == 0
	case *Convert:
		return result.Outcome == Held || result.Outcome == Suspended && c.WaitLimit == 0
	}
	return false
}

// IsFailure reports whether a waiter has failed with the error that the cause describes (HF-4.15).
func IsFailure(outcome Outcome, cause *Cause) bool { return outcome == Revoked && cause != nil }

// IsRecalling reports whether only cached grants held a request back (HF-32.4).
func IsRecalling(cause *Cause) bool { return cause != nil && cause.Code == SuspendedByRecall }

// EarlierDeadline returns the earlier of two deadlines, where 0 means none.
func EarlierDeadline(a, b Millis) Millis { return min(cmp.Or(a, b), cmp.Or(b, a)) }

// FreezeView describes a frozen prefix.
type FreezeView struct {
	Prefix    string
	Reason    string
	Principal string
	Since     Millis
}

// MaxCycleSteps is the length to which cycles are truncated in results and reports.
const MaxCycleSteps = 100
