package holdfast

import (
	"fmt"
	"time"
)

// Mode is a lock mode. Two owners can hold the same name only in compatible modes (HF-3.1).
type Mode uint8

// Lock modes. The zero value is Exclusive. The server takes intention modes on the ancestors of a
// name automatically, so most programs need only the first two.
const (
	// Exclusive (X) excludes all other holders of the name and of the names below it.
	Exclusive Mode = iota
	// Shared (S) admits other readers and excludes writers.
	Shared
	// IntentionShared (IS) announces shared locks below the name.
	IntentionShared
	// IntentionExclusive (IX) announces exclusive locks below the name.
	IntentionExclusive
	// SharedIntentionExclusive (SIX) combines Shared and IntentionExclusive.
	SharedIntentionExclusive
)

// String returns the mode's full name, such as "intention-shared".
func (m Mode) String() string {
	switch m {
	case Exclusive:
		return "exclusive"
	case Shared:
		return "shared"
	case IntentionShared:
		return "intention-shared"
	case IntentionExclusive:
		return "intention-exclusive"
	case SharedIntentionExclusive:
		return "shared-intention-exclusive"
	}
	return fmt.Sprintf("mode(%d)", uint8(m))
}

// Short returns the mode's abbreviation: X, S, IS, IX or SIX.
func (m Mode) Short() string {
	switch m {
	case Exclusive:
		return "X"
	case Shared:
		return "S"
	case IntentionShared:
		return "IS"
	case IntentionExclusive:
		return "IX"
	case SharedIntentionExclusive:
		return "SIX"
	}
	return m.String()
}

// ParseMode parses the result of [Mode.String] or [Mode.Short]. It returns [ErrInvalidMode] for
// anything else.
func ParseMode(s string) (Mode, error) {
	for m := Exclusive; m <= SharedIntentionExclusive; m++ {
		if s == m.String() || s == m.Short() {
			return m, nil
		}
	}
	return 0, &Error{Reason: ErrInvalidMode, Field: "mode",
		Message: fmt.Sprintf("mode: %q is not a mode", s), Hint: "one of X, S, IS, IX, SIX"}
}

// RedactedName replaces, in a claim, blocker or deadlock step, a name that the caller may not read (HF-15.8).
const RedactedName = "$redacted"

// Claim is a lock name and the mode in which it is requested or held.
type Claim struct {
	Name    string
	Mode    Mode // IntentionExclusive for a semaphore
	Permits int  // for a semaphore, the total number of permits; otherwise 0
	Take    int  // for a semaphore, the number of permits requested or held; otherwise 0

	Numbered bool // the permits have slots; see Semaphore.Numbered
}

// DeadlockAction determines what the server does to a deadlock victim.
type DeadlockAction uint8

// Deadlock actions.
const (
	// AbortWait fails the waiting request; its owner keeps its locks. This is the default.
	AbortWait DeadlockAction = iota
	// ReleaseOwner fails all waiting requests of the owner and releases all its locks.
	ReleaseOwner
)

// EndReason is the server's reason for ending a session or grant, such as "SESSION_EXPIRED",
// "LEASE_EXPIRED" or "REVOKED". It is empty if nothing has ended.
type EndReason string

// Stamp is a position in the replicated log and the cluster time at that position.
type Stamp struct {
	Index  uint64        // index of the log entry
	Offset uint32        // position of the command within the entry
	Time   time.Duration // cluster time, which is unrelated to the wall clock
}

// BlockerKind is the type of a [Blocker].
type BlockerKind string

// Kinds of blockers.
const (
	BlockerHolder    BlockerKind = "holder"    // holds the name in a conflicting mode
	BlockerTombstone BlockerKind = "tombstone" // an ended grant whose lock delay or minimum hold is still running
	BlockerWaiter    BlockerKind = "waiter"    // is ahead in the queue

	BlockerFreeze      BlockerKind = "freeze"       // an operator has frozen a prefix of the name
	BlockerGracePeriod BlockerKind = "grace_period" // the cluster makes no grants while it is new, or shortly after a loss of data
	BlockerDeclaration BlockerKind = "declaration"  // a grant could lead to a deadlock with this declared job
)

// Blocker is something that prevents a request from being granted.
type Blocker struct {
	Kind      BlockerKind
	Name      string
	Mode      Mode
	SessionID uint64
	Owner     string
	GrantID   int64
	RequestID uint64
	Reason    string        // the operator's explanation of a freeze
	ExpiresIn time.Duration // until a tombstone or the grace period ends; otherwise 0
}

// CycleStep is one waiting request in a deadlock cycle. Each step waits for the next, and the last
// for the first.
type CycleStep struct {
	SessionID uint64
	Owner     string
	RequestID uint64
	Claim     Claim
}

// GrantInfo describes a grant.
type GrantInfo struct {
	ID        int64
	Token     int64
	Claims    []Claim
	Depth     int           // re-entry count: the number of releases needed to end the grant
	ExpiresIn time.Duration // time until its earliest deadline; 0 if unknown
	Cached    bool          // its client may be keeping it between uses; see WithCached

	Slots map[string][]int // of the numbered claims, by name; nil if there are none
}

// HolderInfo describes one holder of a lock.
type HolderInfo struct {
	SessionID       uint64
	Principal       string // empty if authentication is disabled
	Owner           string
	Mode            Mode
	Implied         bool // an intention lock that results from a claim below this name
	Grant           GrantInfo
	Metadata        string
	SessionMetadata string
	Age             time.Duration
	ParentGrantIDs  []int64 // grants in which this one is nested, in ascending order (HF-5.4)
}

// WaiterInfo describes one request in the wait queue of a lock.
type WaiterInfo struct {
	SessionID uint64
	Principal string // empty if authentication is disabled
	Owner     string
	RequestID uint64
	Mode      Mode
	Claims    []Claim
	Position  int
	Priority  int
	Age       time.Duration
	WaitLeft  time.Duration
	Metadata  string
	Converts  int64 // ID of the grant being converted; 0 for an acquire
}

// TombstoneInfo describes an ended grant that still blocks a lock; see [WithLockDelay] and
// [WithMinHold].
type TombstoneInfo struct {
	GrantID   int64
	Mode      Mode
	ExpiresIn time.Duration
	MinHold   bool // it lasts until the end of a minimum hold instead of a lock delay
}

// LockInfo describes the state of a lock.
type LockInfo struct {
	Name         string
	Holders      []HolderInfo // the first 1000, or as many as fit in 1 MiB
	HoldersTotal int
	Waiters      []WaiterInfo // in order; the first 1000, or as many as fit in 1 MiB
	WaitersTotal int
	Tombstones   []TombstoneInfo
	Permits      int     // the total number of permits if the name is in use as a semaphore; otherwise 0
	PermitsTaken int     // by holders and tombstones
	Freeze       *Freeze // the freeze that would stop an exclusive request; nil if there is none
	// CoveredBy lists what can block the name although it has no holder: subtree locks on its ancestors, their
	// tombstones and waiters, a move, or the grace period of a recovery. Only [Client.GetLock] sets it.
	CoveredBy []WaitStep
}

// Freeze describes a prefix under which no locks are granted.
type Freeze struct {
	Prefix    string // empty for the whole namespace
	Reason    string
	Principal string // who froze it; empty if authentication is disabled
	Age       time.Duration
}

// SessionInfo describes a session.
type SessionInfo struct {
	ID        uint64
	Principal string // empty if authentication is disabled
	Namespace string
	Metadata  string
	TTL       time.Duration
	ExpiresIn time.Duration
	Age       time.Duration
	Grants    int
	Waiting   int
	Implicit  bool // the session exists only for one detached grant
}

// LockEventKind is the type of a [LockEvent].
type LockEventKind string

// Kinds of lock events. EventProgress is a heartbeat that only advances the cursor. EventMoved marks
// the start of the watch in another cluster; events before it may be missing (HF-11.31).
const (
	EventProgress  LockEventKind = "PROGRESS"
	EventMoved     LockEventKind = "MOVED"
	EventGranted   LockEventKind = "GRANTED"
	EventQueued    LockEventKind = "QUEUED"
	EventReleased  LockEventKind = "RELEASED"
	EventExpired   LockEventKind = "EXPIRED"
	EventRevoked   LockEventKind = "REVOKED"
	EventCancelled LockEventKind = "CANCELLED"
	EventConverted LockEventKind = "CONVERTED"
	EventDeadlock  LockEventKind = "DEADLOCK"

	EventReleaseRequested LockEventKind = "RELEASE_REQUESTED"
)

func (k LockEventKind) endsGrant() bool {
	return k == EventReleased || k == EventExpired || k == EventRevoked
}

// LockEvent is a change to a lock, reported by [Client.WatchLocks].
type LockEvent struct {
	Kind      LockEventKind
	Claims    []Claim
	SessionID uint64
	Owner     string
	RequestID uint64
	GrantID   int64
	Token     int64
	Outcome   Reason    // set if a wait ended without a grant
	Ended     EndReason // set if a grant ended
	Cycle     []CycleStep
	Detail    string
	Stamp     Stamp
	Cursor    string // pass it to FromCursor to resume after this event

	ParentGrantIDs  []int64 // for EventGranted: grants in which the new one is nested (HF-5.4)
	MetadataChanged bool    // for EventConverted: the grant's metadata changed, and not its claims (HF-5.7)
	Cached          bool    // the grant is marked as cached (HF-32.1)
}

// WaitStep is one blocker in an [Explanation].
type WaitStep struct {
	Distance         int // 1 for a direct blocker, 2 for a blocker of that one, and so on
	Blocker          Blocker
	Age              time.Duration // how long the blocker has been holding or waiting
	SessionMetadata  string
	SessionExpiresIn time.Duration
	SessionAtRisk    bool // the blocker's session is overdue for renewal
}

// Explanation describes why a request is waiting.
type Explanation struct {
	Waiting bool
	Waiter  WaiterInfo
	Steps   []WaitStep // breadth first; the first 64
	Stamp   Stamp
}
