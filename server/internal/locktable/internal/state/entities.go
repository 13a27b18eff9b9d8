package state

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/hashindex"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/list"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// This file declares the entities that make up the replicated state. Fields marked as derived are
// rebuilt by Restore. All other fields are encoded, hashed and included in snapshots. See
// encoding/extension.go before adding one. The numeric values of enums are encoded, so append new
// values at the end.

// Globals is the cluster-wide state.
type Globals struct {
	EntityHeader
	ClusterID      string
	Index          uint64         // Raft index of the last batch
	Time           lockcmd.Millis // cluster time; never decreases
	Epoch          uint32
	TokenCounter   uint64             // the last token, or a floor; never decreases
	GraceEnd       lockcmd.Millis     // 0 unless a grace period is running (HF-23.3)
	GraceCause     lockcmd.GraceCause // lockcmd.NoGrace for a recovery, as in semantics version 1
	SessionsOpened uint64             // number of the last session, or a floor (HF-6.5)
	SessionKey     uint64             // see NthSessionID
	Limits         lockcmd.Limits
	MemoryFull     bool
	Capacity       lockcmd.Capacity
	Version        uint32 // active semantics version
	FrontSeq       int64  // lowest backlog sequence number assigned so far
	BackSeq        int64  // highest backlog sequence number assigned so far
	Term           TermState

	Sharding          lockcmd.Sharding
	DirectoryRevision uint64
	APITokenVersion   uint64 // orders the exports of API tokens; a member has that of its last import
}

// Session tracks the liveness of a client (HF-2.1). An ended session is retained for a while, so
// that its client can learn why it ended.
type Session struct {
	EntityHeader
	ID        lockcmd.SessionID
	Principal string
	Namespace string
	Metadata  string
	Nonce     string
	TTL       lockcmd.Millis
	Deadline  lockcmd.Millis
	OpenedAt  lockcmd.Millis
	Implicit  bool   // opened by a sessionless acquire (HF-4.12)
	Floor     uint64 // new requests need a higher ID; never decreases (HF-7.2)

	Ended    lockcmd.EndReason // lockcmd.NotEnded while the session is alive
	Detail   string
	EndedAt  lockcmd.Millis
	EndedSeq uint64 // position in State.EndedSessions

	// Derived.
	NS             *Namespace
	Tenant         Tenant
	PoolIndex      [lockcmd.ScopeCount]uint64 // PoolItem.Index in the pool of each account, or 0
	Owners         hashindex.Table            // registered owners by key
	Dedup          list.Chain[DedupRef]       // in completion order
	MinDedupID     uint64                     // lower bound on the request IDs in dedup
	maxDedupID     uint64                     // upper bound on the request IDs in dedup
	WaitsByID      map[uint64]*Request        // the waits that have a request ID
	Waits          list.List[*Request]        // in arrival order, including aborted waits
	Grants         list.Chain[GrantRef]       // in ID order, including ending grants
	HoldingLinks   list.Links[*Session]       // in Namespace.Holding
	EndItem        *BacklogItem               // the item that cleans up after the session
	Timer          Timer                      // may be earlier than deadline
	QueuedAcquires int                        // these count toward the grant quota
}

func (s *Session) Alive() bool { return s.Ended == lockcmd.NotEnded }

// DedupEntry is the cached final result of a request (HF-7.2).
type DedupEntry struct {
	EntityHeader
	Session    *Session
	Request    uint64
	Seq        uint64 // completion order within the session
	Digest     uint64
	FirstIndex uint64 // Raft index of the original result
	GrantID    lockcmd.GrantID
	Details    *DedupDetails // nil if the token equals GrantID and the other details are zero
	Kind       DedupKind
	Outcome    lockcmd.Outcome
	Rejection  lockcmd.Rejection
	Ended      lockcmd.EndReason

	// Derived.
	Grant GrantRef                  // counted in Grant.refs
	links list.ChainLinks[DedupRef] // in Session.Dedup
}

// DedupDetails holds the rarely used fields of a DedupEntry.
type DedupDetails struct {
	token  lockcmd.Token
	detail string
	quota  lockcmd.QuotaLimit
	Cause  *lockcmd.Cause
}

// DedupKind tells Cancel what kind of command created an entry.
type DedupKind uint8

const (
	DedupImmediate   DedupKind = iota // Release or Renew
	DedupWaitable                     // Acquire or Convert
	DedupEarlyCancel                  // a Cancel that arrived before its request (HF-4.9)
)

// Grant is a set of claims that an owner holds (HF-5.1). An ended grant stays allocated while
// deduplication entries refer to it, so that a replay can report why it ended (HF-2.9).
type Grant struct {
	EntityHeader
	ID        lockcmd.GrantID
	Owner     *Owner // encoded as session ID and key; never nil
	GrantedAt lockcmd.Millis
	*GrantExtras
	Depth  uint32
	Ending lockcmd.EndReason // set once the grant's removal is scheduled (HF-2.3a)
	Ended  lockcmd.EndReason // set once the grant is removed from its locks

	// Derived.
	refs       uint16                    // deduplication entries that refer to the grant
	Holds      HoldRef                   // first hold; the named claims are encoded from this list
	Links      list.ChainLinks[GrantRef] // in Session.Grants
	ownerLinks list.ChainLinks[GrantRef] // in Owner.Grants
}

// GrantExtras holds the fields that most grants do not use. Call MutableExtras before writing to
// them.
type GrantExtras struct {
	lockcmd.GrantOptions
	NewToken lockcmd.Token // from an upgrade or a parent; 0 means the grant ID
	LeaseEnd lockcmd.Millis
	// RenewedIn is the entry of the latest renewal of the lease, or 0. A re-entry resets it (HF-28.3).
	RenewedIn uint64
	Detail    string
	Reserved  int64 // bytes for the tombstone that the grant may leave; 0 once it has ended (HF-16.2)
	Cache     CacheState
	Nesting
	OperatorDeadline

	// Derived.
	PendingConvert *Request           // the grant's waiting conversion, if any
	timers         *[2]Timer          // lease and FinalDeadline
	HoldsByName    map[string]HoldRef // nil unless the grant has more than maxUnindexedHolds holds
}

// NoExtras is shared by all grants that have no extras. It must not be modified.
var NoExtras GrantExtras

// IsDefault reports whether no field is set.
func (x *GrantExtras) IsDefault() bool {
	return x.GrantOptions == lockcmd.GrantOptions{} && x.NewToken == 0 && x.LeaseEnd == 0 && x.RenewedIn == 0 && x.Detail == "" &&
		x.Parents == nil && x.OperatorDeadline == OperatorDeadline{} && x.Reserved == 0 && x.PendingConvert == nil && x.timers == nil &&
		x.HoldsByName == nil && x.Cache == NeverCached
}

// MutableExtras returns the grant's own extras and allocates them if necessary.
func (g *Grant) MutableExtras() *GrantExtras {
	if g.GrantExtras == &NoExtras {
		g.GrantExtras = &GrantExtras{}
	}
	return g.GrantExtras
}

func (g *Grant) Session() *Session { return g.Owner.Session }

// MaxHoldEnd returns the grant's max-hold deadline, or 0 if it has none.
func (g *Grant) MaxHoldEnd() lockcmd.Millis {
	if g.MaxHold <= 0 {
		return g.Limit
	}
	return lockcmd.EarlierDeadline(g.GrantedAt+g.MaxHold, g.Limit)
}

// Token returns the current fencing token (HF-6.1).
func (g *Grant) Token() lockcmd.Token {
	if g.NewToken != 0 {
		return g.NewToken
	}
	return lockcmd.Token(g.ID)
}

// IsEnding reports whether the grant is awaiting removal by the backlog. An ending grant still
// excludes other owners, but its own owner can no longer use it (HF-2.3a).
func (g *Grant) IsEnding() bool { return g.Ending != lockcmd.NotEnded || !g.Session().Alive() }

// EndReason returns why an ending grant ends, and the operator's reason if it was revoked.
func (g *Grant) EndReason() (lockcmd.EndReason, string) {
	if g.Ending == lockcmd.NotEnded {
		return g.Session().Ended, g.Session().Detail
	}
	return g.Ending, g.Detail
}

// Request is a waiting acquire or upgrade (HF-4.1). Its arrival, the log position of its command,
// identifies it.
type Request struct {
	EntityHeader
	lockcmd.GrantOptions
	Nesting        // an upgrade may also list children (see admit.ConversionNesting)
	Arrival        lockcmd.Index
	ArrivedAt      lockcmd.Millis
	Session        *Session
	ID             uint64
	Digest         uint64
	OwnerKey       string
	Named          []lockcmd.Claim // sorted by name; an upgrade has exactly one
	Converts       lockcmd.GrantID // the grant to upgrade; 0 for an acquire
	Deadline       lockcmd.Millis  // when the wait limit expires
	Priority       int32
	PureConversion bool // fixed on arrival (HF-4.4)
	OnDeadlock     lockcmd.DeadlockAction
	NoReentry      bool
	Suspension     Suspension
	ReviewNext     bool            // the request is Namespace.Review
	Predecessor    lockcmd.Index   // arrival of the previous waiter in the wait order, or zero
	Starved        bool            // promoted after reaching the pass limit (HF-4.6)
	Overtakers     []lockcmd.Index // arrivals of the distinct requests that overtook it
	Groups         []string        // of the sender, for checking the request against a new policy; never modified

	Required []lockcmd.GrantID // the request fails if one of these parents ends; ascending (HF-5.6)
	// SlotLimits has the permits that the command named for each of Named, or 0. It is nil unless a claim is numbered.
	SlotLimits []uint32

	Inherited OperatorDeadline // on arrival, because the request keeps its place if those grants end (HF-28.12)

	AbortOutcome lockcmd.Outcome // set by abortWait, along with the next two fields
	Ended        lockcmd.EndReason
	Detail       string
	Cause        *lockcmd.Cause // set if AbortOutcome is Suspended, or if the request has failed (HF-4.15)

	// Derived. The owner, grant, entries and label are valid only while the request is queued.
	NS           *Namespace
	Owner        *Owner
	Grant        *Grant               // the grant to upgrade
	Entries      []QueueEntry         // one per name, including ancestors; sorted by name
	Order        list.Links[*Request] // in Namespace.Order
	Label        uint64               // strictly increasing along Namespace.Order
	SessionLinks list.Links[*Request] // in Session.Waits
	childLinks   []ChildLink          // in Namespace.Children; parallel to parents
	BlockedIn    uint64               // equals GrantScan.ID if that scan has found the request blocked
	unreviewed   bool                 // it was dequeued from a place that the current review had not reached
	timer        Timer
}

// IsQueued reports whether an unfinished request is still in the wait order, as opposed to aborted.
func (r *Request) IsQueued() bool { return r.AbortOutcome == lockcmd.OutcomeNone }

// Tombstone blocks the claims of a grant that has ended until its lock delay or minimum hold expires
// (HF-4.11, HF-28.1).
type Tombstone struct {
	EntityHeader
	Grant       lockcmd.GrantID
	Namespace   string
	Principal   string          // of the grant
	Claims      []lockcmd.Claim // including implied claims; sorted by name
	Deadline    lockcmd.Millis
	Expired     bool // its removal is in the backlog
	MinHold     bool // the deadline is that of a minimum hold
	MinHoldOnly bool // and no lock delay applies, so a re-entry passes it (HF-28.1)
	Imposed     bool // by a recovery or a move, so it does not prove that the name is in use (HF-4.14)

	// Derived.
	NS    *Namespace
	Timer Timer
}

// Nonce maps a client's nonce to the session that it opened (HF-7.4, HF-4.12).
type Nonce struct {
	EntityHeader
	NonceKey
	Session     lockcmd.SessionID // 0 if a Cancel arrived before the acquire
	Digest      uint64            // of the opening command; if session is 0, the Cancel's batch offset
	CancelIndex uint64            // if session is 0, the Raft index of the Cancel
	ExpiresAt   lockcmd.Millis    // if session is 0, the eviction time
}

type NonceKey struct {
	Acquire   bool
	Principal string
	Namespace string
	Nonce     string
}

// BacklogItem is a piece of deferred work (HF-2.3a). Its kind determines which fields are set.
type BacklogItem struct {
	EntityHeader
	Seq       int64 // position in its namespace's queue
	Turn      int64 // position in the whole backlog, while it is the first in that queue
	Kind      BacklogKind
	Namespace string
	SessionID lockcmd.SessionID // ItemEndSession, ItemEndOwner
	Arrival   lockcmd.Index     // ItemEndWait; the next request for ItemAdmit
	Grant     lockcmd.GrantID   // ItemEndGrant, ItemEndTombstone; the last one for ItemEndOwner and ItemDropTombstones, the next for ItemNotify
	Name      string            // the owner key of ItemEndOwner, or the lock of ItemNotify
	Mode      lockcmd.Mode      // ItemNotify
	Announced bool              // ItemEndSession: lockcmd.EventSessionEnded was emitted
	Done      bool              // ItemPendingGrants, ItemAdmit, ItemNotify: completed or superseded

	// Derived.
	Session   *Session
	Request   *Request
	Tombstone *Tombstone
}

type BacklogKind uint8

const (
	ItemEndSession BacklogKind = iota + 1 // emit the event, finish the waits, then end the grants
	ItemEndWait
	ItemEndGrant
	ItemEndTombstone
	ItemPendingGrants  // serve the namespace
	ItemEndOwner       // the rest of a deadlock victim's grants
	ItemAdmit          // the rest of an examination of deferred requests
	ItemNotify         // the rest of a lock's listeners
	ItemDropTombstones // those of a namespace that an export has carried away or replaces
)

// DeadlockReport records a resolved deadlock (HF-8.5).
type DeadlockReport struct {
	EntityHeader
	Seq       uint64
	Namespace string
	At        lockcmd.Index
	Time      lockcmd.Millis
	Cycle     []lockcmd.CycleStep
	Victim    lockcmd.Index // the victim's arrival; zero if the queue was reordered
}

// StoredPolicy is the source of the current policy. It is replaced instead of modified.
type StoredPolicy struct {
	EntityHeader
	Revision uint64
	Document policy.Document

	Previous   policy.Document // what the last lockcmd.SetPolicy replaced, adjusted for later moves
	RolledBack bool            // that lockcmd.SetPolicy was a rollback
}

// Slab references. 0 is the null reference.
type (
	LockRef       uint32
	HoldRef       uint32
	OwnerHoldsRef uint32
	GrantRef      uint32
	DedupRef      uint32
	OwnerRef      uint32
	otherRef      uint32 // index into EntityStore.others
)

const (
	// MaxSkippedRanges is the number of skipped ranges that the table remembers.
	MaxSkippedRanges = 4
	// ProofMargin is the margin before any wrong guess: 50 days in microseconds, or 2^-20 of all IDs. With
	// two ends for each range, 10 billion guesses in one term succeed with a probability of 0.02%.
	ProofMargin = 1 << 42
)

// TermState is the part of globals that lockcmd.BeginTerm maintains. It is zero before semantics version 2.
type TermState struct {
	GracePeriod lockcmd.Millis // the leader's setting
	Guesses     uint64         // unknown session IDs in this term that proved nothing; ProofMargin after a proof
	// Skipped has the latest range first. Unused elements are zero.
	Skipped [MaxSkippedRanges]SkippedRange
}

// SkippedRange stands for the session numbers n with after < n <= last.
type SkippedRange struct{ After, Last uint64 }
