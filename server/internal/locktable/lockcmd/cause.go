package lockcmd

import "strings"

// Cause explains a rejection or an outcome with a code and its arguments. Other packages turn it into a message.
//
// A cached result is replicated state, so it must not contain text that the server composes. Builds that
// word the text differently would have different state hashes (HF-10.7). A Cause is never modified.
type Cause struct {
	Code    CauseCode
	Names   [2]string // lock names
	Numbers [4]int64
}

// CauseCode determines the meaning of a Cause's arguments. Its values are stored on disk, so append new
// ones at the end.
type CauseCode uint8

const (
	// For PolicyViolated (HF-28.6). The policy of Names[0] does not allow the duration Numbers[0]. Its limit,
	// Numbers[1], is a minimum if it exceeds the duration.
	TTLNotAllowed CauseCode = iota + 1
	LeaseNotAllowed
	MaxHoldNotAllowed
	MinHoldNotAllowed
	UpgradeNotAllowed // Numbers[1] is the max_hold of a name below Names[0]

	// For LockOrderViolated (HF-29.2). Names and Numbers have the requested and the held lock and their ranks.
	RankNotAscending

	// For DeclarationViolated (HF-29.5).
	MixedDeclarations  // the owner or a parent is part of another declaration
	DeclarationIDInUse // an active declaration has the same ID and other claims
	DeclaresTooMany    // Numbers has the declared permits of Names[0], and the number in the policy
	ClaimNotDeclared   // Names[0] is not declared in the mode Numbers[0]
	PermitsNotDeclared // Numbers has Take and Permits of Names[0] as requested, and then as declared

	// For DeclarationLimit (HF-29.10). Numbers[0] is the limit.
	TooManyDeclarations
	TooManyDeclaredMembers
	TooManyDeclaredWaiters

	// For SelfDeadlock (HF-5.5). Names[0] is an explicit claim of the enclosing grant Numbers[0].
	WaitsForEnclosing

	// For the outcome Suspended (HF-4.14). Numbers[0] is the cluster time at which to retry, or 0 if that is unknown.
	SuspendedByFreeze
	SuspendedByMove
	SuspendedByGracePeriod // Numbers[1] is the GraceCause, or 0 for a recovery
	SuspendedByTombstone

	// For ParentLost and PermitsMismatch, and for the outcome Revoked of a waiter that fails with these errors (HF-4.15).
	ParentEnded     // Numbers[0] is a required parent (HF-5.6)
	TakeExceedsSize // Numbers[0] is the size that an operator has set (HF-27.11)
	SlotsOutOfRange // likewise; the free slots are above the number of permits that the request named

	SuspendedByRecall // for the outcome Suspended; no arguments (HF-32.4)
	ListsCachedGrant  // for ForeignCachedGrant; Numbers[0] is the grant (HF-32.6)

	// CauseCodeEnd follows the last code.
	CauseCodeEnd
)

func NewCause(code CauseCode, name string, numbers ...int64) *Cause {
	c := &Cause{Code: code, Names: [2]string{strings.Clone(name)}}
	copy(c.Numbers[:], numbers)
	return c
}

// GraceCause is the reason for a grace period. Its values are stored on disk, and equal those of holdfast.v1.GraceCause.
type GraceCause uint8

// Causes of a grace period.
const (
	NoGrace             GraceCause = iota
	GraceAfterRecovery             // HF-23.1
	GraceOfNewCluster              // it may replace a cluster that has lost all its data
	GraceAfterLostWrite            // a sole voter has discarded a write that it may have acknowledged
	GraceAfterRevert               // HF-6.6
)

func (c GraceCause) String() string {
	return [...]string{"none", "recovery", "new_cluster", "lost_write", "revert"}[c]
}
