package lockcmd

import (
	"cmp"
	"fmt"

	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// Millis is a duration or a point in cluster time, in milliseconds.
type Millis = int64

// SessionID identifies a session. IDs are unpredictable and never reused (HF-2.1). 0 is not a valid ID.
type SessionID uint64

// GrantID identifies a grant. It is drawn from the same sequence as fencing tokens. 0 is not a valid ID.
type GrantID int64

// Token is a fencing token: a positive counter that every recovery advances (HF-6.3).
type Token int64

// Index is the position of a command in the log. Effects that precede the first command of a batch,
// such as expiries, have offset 0.
type Index struct {
	Entry  uint64 // Raft index
	Offset uint32 // zero-based position in the batch
}

// Before reports whether i precedes j in the log.
func (i Index) Before(j Index) bool {
	return i.Entry < j.Entry || i.Entry == j.Entry && i.Offset < j.Offset
}

// Compare orders two positions as cmp.Compare does.
func (i Index) Compare(j Index) int {
	return cmp.Or(cmp.Compare(i.Entry, j.Entry), cmp.Compare(i.Offset, j.Offset))
}

func (i Index) String() string { return fmt.Sprintf("%d.%d", i.Entry, i.Offset) }

// Batch is one Raft entry. Its commands are applied in order at the same cluster time.
type Batch struct {
	Index    uint64 // Raft index; must increase from batch to batch
	Stamp    Millis // cluster time proposed by the leader; ignored if it is in the past
	Version  uint32 // semantics version under which the entry was proposed; 0 means 1
	Commands []Command

	// SkipBlockers omits the position and blockers from Queued results, which saves a queue scan.
	// Followers set it because they discard the results. It does not affect state or events.
	SkipBlockers bool
}

// Command is a request to change the state. It is implemented by pointers to the types in this file.
// The table does not modify a command, and copies any strings that it stores.
//
//sumtype:decl
type Command interface {
	// Kind returns the command's name in snake case, for metrics and logs.
	Kind() string
	// Subject returns the identifiers that the command refers to.
	Subject() Subject
	// Sender returns the identity of the client. It is empty for the commands that nodes propose
	// themselves, and if authentication is disabled. Commands may share groups, so it is read-only.
	Sender() (principal string, groups []string)
	// Idempotent reports whether the command may be resubmitted when its outcome is unknown. It is
	// false if a duplicate could take effect twice or fail because the original succeeded (HF-7.1).
	Idempotent() bool
	// Size estimates the command's size in the log, in bytes.
	Size() int
	// MinVersion returns the lowest semantics version that supports the command and all fields
	// that are set in it. Under a lower version, Apply rejects it with InvalidVersion (HF-10.7).
	MinVersion() uint32

	// isCommand closes the set of commands, so that the linter can check type switches.
	isCommand()
}

// Subject holds the identifiers that a command refers to. Fields that do not apply are zero.
type Subject struct {
	Session   SessionID // the sender, except in RevokeSession, where it is the target
	Request   uint64
	Grant     GrantID
	Name      string // lock name of a conversion
	Nonce     string // nonce of a command that opens a session
	Namespace string // namespace in which the session or grant is expected
}

// Caller identifies the sender of a command and carries its deduplication fields (HF-7.1).
type Caller struct {
	Principal string    // empty if authentication is disabled
	Groups    []string  // see policy.Policy.RelevantGroups
	Session   SessionID // 0 only in a sessionless Acquire or Cancel (HF-4.12)
	Request   uint64    // idempotency key within the session; 0 disables deduplication
	Acked     uint64    // the client has the final results of all requests up to this ID (HF-7.2)
}

type (
	// Bootstrap initializes a cluster. It is the first command in every log.
	Bootstrap struct {
		ClusterID  string
		SessionKey uint64 // see NthSessionID
		TokenFloor uint64 // all tokens exceed it; see BootstrapFloor
	}

	// OpenSession opens a session. A retry with the same nonce returns the same session (HF-2.1, HF-7.4).
	OpenSession struct {
		Principal string
		Groups    []string
		Namespace string
		TTL       Millis
		Metadata  string
		Nonce     string
	}

	// RenewSession extends a session's deadline (HF-2.2).
	RenewSession struct {
		Principal string
		Groups    []string
		Session   SessionID
		Acked     uint64 // see Caller
	}

	// CloseSession ends a session (HF-2.3).
	CloseSession struct {
		Principal string
		Groups    []string
		Session   SessionID
		Abandon   bool // the end is unclean, so lock delays apply (HF-4.11)
	}

	// Acquire requests a set of claims atomically (HF-4.1). If Caller.Session is 0, it opens an
	// implicit session and uses request ID 1 (HF-4.12).
	Acquire struct {
		Caller
		GrantOptions
		Owner      string
		Claims     []Claim
		WaitLimit  Millis // 0 returns Held instead of waiting
		Priority   int32
		OnDeadlock DeadlockAction
		NoReentry  bool
		Hints
		Parents   []GrantRef // grants that the request enters (HF-5.4)
		Enclosing []GrantRef // grants that the caller keeps while it waits, but does not enter (HF-5.5)

		// The remaining fields describe the implicit session of a sessionless acquire.
		Namespace string
		TTL       Millis
		Nonce     string // generated by the server if the client sent none
	}

	// Release decrements a grant's re-entry depth and ends the grant at 0 (HF-5.3).
	Release struct {
		Caller
		Grant     GrantID
		Namespace string // expected namespace; empty matches any (HF-5.3)

		WaiveMinHold bool // if the grant ends, its minimum hold does not apply (HF-28.2)
	}

	// Convert changes the mode of one claim without releasing the grant (HF-5.2).
	Convert struct {
		Caller
		Grant       GrantID
		Name        string // may be empty if the grant has a single named claim
		Mode        Mode   // None drops the claim
		WaitLimit   Millis
		Priority    int32
		OnDeadlock  DeadlockAction
		Provisional bool       // see Hints
		Parents     []GrantRef // grants of the enclosing scopes (HF-5.4)
		Namespace   string     // expected namespace; empty matches any (HF-5.3)
	}

	// Renew extends a grant's lease (HF-2.5, HF-2.8).
	Renew struct {
		Caller
		Grant     GrantID
		Namespace string // expected namespace; empty matches any (HF-5.3)
		Lease     Millis // new lease duration; 0 keeps the current one (HF-28.3)
		MinHold   Millis // new minimum hold, counted from now; 0 keeps the current one
		// ShortenAfter, if not 0, makes the command shorten the lease instead, provided that its latest
		// renewal was in the entry with this index. Lease and MinHold are then 0.
		ShortenAfter uint64
		// If SetMetadata is true, Metadata replaces that of the grant, and ShortenAfter is 0 (HF-5.7).
		SetMetadata bool
		Metadata    string
	}

	// Cancel ends the wait of the request with ID Caller.Request (HF-4.9). A sessionless acquire
	// can be identified by Namespace and Nonce instead.
	Cancel struct {
		Caller
		Namespace string
		Nonce     string
	}

	// RequestRelease asks a holder to release its grant (HF-28.10).
	RequestRelease struct {
		Principal   string
		Groups      []string
		Grant       GrantID
		Session     SessionID // expected holder; 0 matches any
		Namespace   string    // expected namespace; empty matches any (HF-5.3)
		Reason      string
		RevokeAfter Millis // 0 never revokes the grant
	}

	// ClearTombstone removes a tombstone before it expires (HF-28.4).
	ClearTombstone struct {
		Principal string
		Groups    []string
		Grant     GrantID
		Namespace string
		Name      string // a name that the tombstone blocks
	}

	// Freeze stops new grants under a prefix (HF-28.7).
	Freeze struct {
		Principal string
		Groups    []string
		Namespace string
		Prefix    string // empty for the whole namespace
		Reason    string
	}

	// Thaw ends the freeze of exactly this prefix (HF-28.8).
	Thaw struct {
		Principal string
		Groups    []string
		Namespace string
		Prefix    string
	}

	// RevokeGrant ends a grant on behalf of an operator.
	RevokeGrant struct {
		Principal string
		Groups    []string
		Grant     GrantID
		Reason    string
		Session   SessionID // expected holder; 0 matches any
		Namespace string    // expected namespace; empty matches any (HF-5.3)
	}

	// RevokeSession ends a session on behalf of an operator.
	RevokeSession struct {
		Principal string
		Groups    []string
		Session   SessionID
		Reason    string
		Namespace string // expected namespace; empty matches any (HF-5.3)
	}

	// SetLimits replaces the configured limits (HF-12).
	SetLimits struct{ Limits Limits }

	// SetSemantics activates a semantics version (HF-10.7).
	SetSemantics struct{ Version uint32 }

	// BeginTerm is in the first entry of every term. It activates the entry's semantics version, and takes effect
	// before anything else in the entry (HF-6.5). A duplicate is harmless.
	BeginTerm struct {
		TokenFloor  uint64     // the Unix time in microseconds; later tokens and session numbers exceed it
		GracePeriod Millis     // length of the grace periods that start in this term
		StartGrace  GraceCause // starts one now, unless it is NoGrace
	}

	// EndGrace ends the grace period, if there is one (HF-23.10).
	EndGrace struct {
		Principal string
		Groups    []string
	}

	// Recover starts a new epoch and ends all sessions (HF-23.1). Package recovery applies it offline.
	Recover struct {
		Epoch      uint32
		SessionKey uint64 // replaces that of Bootstrap, so that session IDs of the lost history are not reused
		Grace      Millis // period without grants
		// TokenOffset is the number of tokens to skip. It separates recoveries that chose one epoch.
		TokenOffset uint32
	}

	// SetMemoryFull sets or clears the memory-full flag (HF-10.6). While it is set, new sessions
	// and new acquires other than re-entries are rejected with QuotaExceeded and a Limit of 0. The
	// configured limits are not changed.
	SetMemoryFull struct{ Full bool }

	// SetCapacity sets the counted bytes that the principals share (HF-16.11). It ends nothing.
	SetCapacity struct{ Capacity }

	// RecordAction changes nothing. It puts an administrative action that is not a command, such as
	// a leadership transfer, into every node's audit log (HF-17.1). Only nodes can propose it.
	RecordAction struct {
		Principal                      string
		Groups                         []string
		Action, Target, Result, Reason string
	}

	// SetPolicy replaces the policy and ends the waits that it does not allow (HF-15.3, HF-15.4).
	SetPolicy struct {
		Principal        string
		Groups           []string
		Policy           policy.Document
		CheckRevision    bool // reject the command unless the current revision is ExpectedRevision
		ExpectedRevision uint64
		Rollback         bool // only recorded; see PreviousPolicy
	}

	// CreateToken stores an API token (HF-15.4). catalog.APIToken documents the fields. A retry must
	// have the same ID, Name and Hash.
	CreateToken struct {
		Principal string
		Groups    []string
		ID        string
		Name      string
		Hash      [32]byte
		CreatedAt int64 // also determines which other tokens have expired
		ExpiresAt int64
	}

	// RevokeToken invalidates an API token (HF-15.4).
	RevokeToken struct {
		Principal string
		Groups    []string
		ID        string
	}
)

// GrantRef identifies a grant and the session that holds it.
type GrantRef struct {
	Grant   GrantID
	Session SessionID // 0 means the session of the command
}

// DeadlockAction selects what happens when a request is chosen as a deadlock victim (HF-8.4).
type DeadlockAction uint8

// Deadlock actions.
const (
	AbortWait    DeadlockAction = iota // abort only this request
	ReleaseOwner                       // also end its owner's other waits and grants, and its parents in the same session
)
