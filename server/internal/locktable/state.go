package locktable

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/hashindex"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/list"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// This file declares the entities that make up the replicated state. Fields marked as derived are
// rebuilt by Restore. All other fields are encoded, hashed and included in snapshots. See
// state_extension.go before adding one. The numeric values of enums are encoded, so append new
// values at the end.

// globals is the cluster-wide state.
type globals struct {
	entityHeader
	clusterID      string
	index          uint64         // Raft index of the last batch
	time           lockcmd.Millis // cluster time; never decreases
	epoch          uint32
	tokenCounter   uint64             // the last token, or a floor; never decreases
	graceEnd       lockcmd.Millis     // 0 unless a grace period is running (HF-23.3)
	graceCause     lockcmd.GraceCause // lockcmd.NoGrace for a recovery, as in semantics version 1
	sessionsOpened uint64             // number of the last session, or a floor (HF-6.5)
	sessionKey     uint64             // see NthSessionID
	limits         lockcmd.Limits
	memoryFull     bool
	capacity       lockcmd.Capacity
	version        uint32 // active semantics version
	frontSeq       int64  // lowest backlog sequence number assigned so far
	backSeq        int64  // highest backlog sequence number assigned so far
	term           termState

	sharding          lockcmd.Sharding
	directoryRevision uint64
	apiTokenVersion   uint64 // orders the exports of API tokens; a member has that of its last import
}

// session tracks the liveness of a client (HF-2.1). An ended session is retained for a while, so
// that its client can learn why it ended.
type session struct {
	entityHeader
	id        lockcmd.SessionID
	principal string
	namespace string
	metadata  string
	nonce     string
	ttl       lockcmd.Millis
	deadline  lockcmd.Millis
	openedAt  lockcmd.Millis
	implicit  bool   // opened by a sessionless acquire (HF-4.12)
	floor     uint64 // new requests need a higher ID; never decreases (HF-7.2)

	ended    lockcmd.EndReason // lockcmd.NotEnded while the session is alive
	detail   string
	endedAt  lockcmd.Millis
	endedSeq uint64 // position in Table.endedSessions

	// Derived.
	ns             *namespace
	tenant         tenant
	poolIndex      [lockcmd.ScopeCount]uint64 // poolItem.index in the pool of each account, or 0
	owners         hashindex.Table            // registered owners by key
	dedup          list.Chain[dedupRef]       // in completion order
	minDedupID     uint64                     // lower bound on the request IDs in dedup
	maxDedupID     uint64                     // upper bound on the request IDs in dedup
	waitsByID      map[uint64]*request        // the waits that have a request ID
	waits          list.List[*request]        // in arrival order, including aborted waits
	grants         list.Chain[grantRef]       // in ID order, including ending grants
	holdingLinks   list.Links[*session]       // in namespace.holding
	endItem        *backlogItem               // the item that cleans up after the session
	timer          timer                      // may be earlier than deadline
	queuedAcquires int                        // these count toward the grant quota
}

func (s *session) alive() bool { return s.ended == lockcmd.NotEnded }

// dedupEntry is the cached final result of a request (HF-7.2).
type dedupEntry struct {
	entityHeader
	session    *session
	request    uint64
	seq        uint64 // completion order within the session
	digest     uint64
	firstIndex uint64 // Raft index of the original result
	grantID    lockcmd.GrantID
	details    *dedupDetails // nil if the token equals grantID and the other details are zero
	kind       dedupKind
	outcome    lockcmd.Outcome
	rejection  lockcmd.Rejection
	ended      lockcmd.EndReason

	// Derived.
	grant grantRef                  // counted in grant.refs
	links list.ChainLinks[dedupRef] // in session.dedup
}

// dedupDetails holds the rarely used fields of a dedupEntry.
type dedupDetails struct {
	token  lockcmd.Token
	detail string
	quota  lockcmd.QuotaLimit
	cause  *lockcmd.Cause
}

// dedupKind tells Cancel what kind of command created an entry.
type dedupKind uint8

const (
	dedupImmediate   dedupKind = iota // Release or Renew
	dedupWaitable                     // Acquire or Convert
	dedupEarlyCancel                  // a Cancel that arrived before its request (HF-4.9)
)

// grant is a set of claims that an owner holds (HF-5.1). An ended grant stays allocated while
// deduplication entries refer to it, so that a replay can report why it ended (HF-2.9).
type grant struct {
	entityHeader
	id        lockcmd.GrantID
	owner     *owner // encoded as session ID and key; never nil
	grantedAt lockcmd.Millis
	*grantExtras
	depth  uint32
	ending lockcmd.EndReason // set once the grant's removal is scheduled (HF-2.3a)
	ended  lockcmd.EndReason // set once the grant is removed from its locks

	// Derived.
	refs       uint16                    // deduplication entries that refer to the grant
	holds      holdRef                   // first hold; the named claims are encoded from this list
	links      list.ChainLinks[grantRef] // in session.grants
	ownerLinks list.ChainLinks[grantRef] // in owner.grants
}

// grantExtras holds the fields that most grants do not use. Call mutableExtras before writing to
// them.
type grantExtras struct {
	lockcmd.GrantOptions
	newToken lockcmd.Token // from an upgrade or a parent; 0 means the grant ID
	leaseEnd lockcmd.Millis
	// renewedIn is the entry of the latest renewal of the lease, or 0. A re-entry resets it (HF-28.3).
	renewedIn uint64
	detail    string
	reserved  int64 // bytes for the tombstone that the grant may leave; 0 once it has ended (HF-16.2)
	nesting
	operatorDeadline

	// Derived.
	pendingConvert *request           // the grant's waiting conversion, if any
	timers         *[2]timer          // lease and finalDeadline
	holdsByName    map[string]holdRef // nil unless the grant has more than maxUnindexedHolds holds
}

// noExtras is shared by all grants that have no extras. It must not be modified.
var noExtras grantExtras

// isDefault reports whether no field is set.
func (x *grantExtras) isDefault() bool {
	return x.GrantOptions == lockcmd.GrantOptions{} && x.newToken == 0 && x.leaseEnd == 0 && x.renewedIn == 0 && x.detail == "" &&
		x.parents == nil && x.operatorDeadline == operatorDeadline{} && x.reserved == 0 && x.pendingConvert == nil && x.timers == nil &&
		x.holdsByName == nil
}

// mutableExtras returns the grant's own extras and allocates them if necessary.
func (g *grant) mutableExtras() *grantExtras {
	if g.grantExtras == &noExtras {
		g.grantExtras = &grantExtras{}
	}
	return g.grantExtras
}

func (g *grant) session() *session { return g.owner.session }

// maxHoldEnd returns the grant's max-hold deadline, or 0 if it has none.
func (g *grant) maxHoldEnd() lockcmd.Millis {
	if g.MaxHold <= 0 {
		return g.limit
	}
	return lockcmd.EarlierDeadline(g.grantedAt+g.MaxHold, g.limit)
}

// token returns the current fencing token (HF-6.1).
func (g *grant) token() lockcmd.Token {
	if g.newToken != 0 {
		return g.newToken
	}
	return lockcmd.Token(g.id)
}

// isEnding reports whether the grant is awaiting removal by the backlog. An ending grant still
// excludes other owners, but its own owner can no longer use it (HF-2.3a).
func (g *grant) isEnding() bool { return g.ending != lockcmd.NotEnded || !g.session().alive() }

// endReason returns why an ending grant ends, and the operator's reason if it was revoked.
func (g *grant) endReason() (lockcmd.EndReason, string) {
	if g.ending == lockcmd.NotEnded {
		return g.session().ended, g.session().detail
	}
	return g.ending, g.detail
}

// request is a waiting acquire or upgrade (HF-4.1). Its arrival, the log position of its command,
// identifies it.
type request struct {
	entityHeader
	lockcmd.GrantOptions
	nesting        // an upgrade may also list children (see conversionNesting)
	arrival        lockcmd.Index
	arrivedAt      lockcmd.Millis
	session        *session
	id             uint64
	digest         uint64
	ownerKey       string
	named          []lockcmd.Claim // sorted by name; an upgrade has exactly one
	converts       lockcmd.GrantID // the grant to upgrade; 0 for an acquire
	deadline       lockcmd.Millis  // when the wait limit expires
	priority       int32
	pureConversion bool // fixed on arrival (HF-4.4)
	onDeadlock     lockcmd.DeadlockAction
	noReentry      bool
	suspension     suspension
	reviewNext     bool            // the request is namespace.review
	predecessor    lockcmd.Index   // arrival of the previous waiter in the wait order, or zero
	starved        bool            // promoted after reaching the pass limit (HF-4.6)
	overtakers     []lockcmd.Index // arrivals of the distinct requests that overtook it
	groups         []string        // of the sender, for checking the request against a new policy; never modified

	inherited operatorDeadline // on arrival, because the request keeps its place if those grants end (HF-28.12)

	abortOutcome lockcmd.Outcome // set by abortWait, along with the next two fields
	ended        lockcmd.EndReason
	detail       string
	cause        *lockcmd.Cause // set if abortOutcome is Suspended

	// Derived. The owner, grant, entries and label are valid only while the request is queued.
	ns           *namespace
	owner        *owner
	grant        *grant               // the grant to upgrade
	entries      []queueEntry         // one per name, including ancestors; sorted by name
	order        list.Links[*request] // in namespace.order
	label        uint64               // strictly increasing along namespace.order
	sessionLinks list.Links[*request] // in session.waits
	childLinks   []childLink          // in namespace.children; parallel to parents
	blockedIn    uint64               // equals grantScan.id if that scan has found the request blocked
	unreviewed   bool                 // it was dequeued from a place that the current review had not reached
	timer        timer
}

// isQueued reports whether an unfinished request is still in the wait order, as opposed to aborted.
func (r *request) isQueued() bool { return r.abortOutcome == lockcmd.OutcomeNone }

// tombstone blocks the claims of a grant that has ended until its lock delay or minimum hold expires
// (HF-4.11, HF-28.1).
type tombstone struct {
	entityHeader
	grant       lockcmd.GrantID
	namespace   string
	principal   string          // of the grant
	claims      []lockcmd.Claim // including implied claims; sorted by name
	deadline    lockcmd.Millis
	expired     bool // its removal is in the backlog
	minHold     bool // the deadline is that of a minimum hold
	minHoldOnly bool // and no lock delay applies, so a re-entry passes it (HF-28.1)
	imposed     bool // by a recovery or a move, so it does not prove that the name is in use (HF-4.14)

	// Derived.
	ns    *namespace
	timer timer
}

// nonce maps a client's nonce to the session that it opened (HF-7.4, HF-4.12).
type nonce struct {
	entityHeader
	nonceKey
	session     lockcmd.SessionID // 0 if a Cancel arrived before the acquire
	digest      uint64            // of the opening command; if session is 0, the Cancel's batch offset
	cancelIndex uint64            // if session is 0, the Raft index of the Cancel
	expiresAt   lockcmd.Millis    // if session is 0, the eviction time
}

type nonceKey struct {
	acquire   bool
	principal string
	namespace string
	nonce     string
}

// backlogItem is a piece of deferred work (HF-2.3a). Its kind determines which fields are set.
type backlogItem struct {
	entityHeader
	seq       int64 // position in its namespace's queue
	turn      int64 // position in the whole backlog, while it is the first in that queue
	kind      backlogKind
	namespace string
	sessionID lockcmd.SessionID // itemEndSession, itemEndOwner
	arrival   lockcmd.Index     // itemEndWait; the next request for itemAdmit
	grant     lockcmd.GrantID   // itemEndGrant, itemEndTombstone; the last one for itemEndOwner and itemDropTombstones, the next for itemNotify
	name      string            // the owner key of itemEndOwner, or the lock of itemNotify
	mode      lockcmd.Mode      // itemNotify
	announced bool              // itemEndSession: lockcmd.EventSessionEnded was emitted
	done      bool              // itemPendingGrants, itemAdmit, itemNotify: completed or superseded

	// Derived.
	session   *session
	request   *request
	tombstone *tombstone
}

type backlogKind uint8

const (
	itemEndSession backlogKind = iota + 1 // emit the event, finish the waits, then end the grants
	itemEndWait
	itemEndGrant
	itemEndTombstone
	itemPendingGrants  // serve the namespace
	itemEndOwner       // the rest of a deadlock victim's grants
	itemAdmit          // the rest of an examination of deferred requests
	itemNotify         // the rest of a lock's listeners
	itemDropTombstones // those of a namespace that an export has carried away or replaces
)

// deadlockReport records a resolved deadlock (HF-8.5).
type deadlockReport struct {
	entityHeader
	seq       uint64
	namespace string
	at        lockcmd.Index
	time      lockcmd.Millis
	cycle     []lockcmd.CycleStep
	victim    lockcmd.Index // the victim's arrival; zero if the queue was reordered
}

// storedPolicy is the source of the current policy. It is replaced instead of modified.
type storedPolicy struct {
	entityHeader
	revision uint64
	document policy.Document

	previous   policy.Document // what the last lockcmd.SetPolicy replaced, adjusted for later moves
	rolledBack bool            // that lockcmd.SetPolicy was a rollback
}

// Slab references. 0 is the null reference.
type (
	lockRef       uint32
	holdRef       uint32
	ownerHoldsRef uint32
	grantRef      uint32
	dedupRef      uint32
	ownerRef      uint32
	otherRef      uint32 // index into entityStore.others
)
