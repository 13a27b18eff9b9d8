package locktable

import (
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/catalog"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/hashindex"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/slab"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/waitgraph"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// endedSessionRetention is how long ended sessions and their nonces are retained: 10 minutes
// (HF-4.12, HF-7.4).
const endedSessionRetention lockcmd.Millis = 600_000

// Table is the lock state machine. It has no internal locking. Apply, Hash and Snapshot need
// exclusive access, while views and simple accessors may run concurrently with each other.
type Table struct {
	tuning  lockcmd.Tuning
	store   entityStore
	globals globals

	sessions        map[lockcmd.SessionID]*session // includes retained ended sessions
	nonces          map[nonceKey]*nonce
	tombstones      map[lockcmd.GrantID]*tombstone
	namespaces      map[string]*namespace
	namespaceSeq    uint64
	restoring       bool // new locks are added to the name index in bulk later
	locks           slab.Slab[lockRef, lock]
	holds           slab.Slab[holdRef, hold]
	holdGroups      slab.Slab[ownerHoldsRef, ownerHolds]
	owners          slab.Slab[ownerRef, *owner]
	accounts        [lockcmd.ScopeCount]map[string]*account // by namespace, and by principal
	memory          lockcmd.MemoryUsage
	deadlines       timerHeap
	purgeQueue      fifo[*session] // ended sessions that still have deduplication entries
	endedSessions   fifo[*session] // in eviction order
	cancelledNonces fifo[*nonce]   // in eviction order
	backlog         backlog
	reports         fifo[*deadlockReport]
	reportBytes     int // sum over reports

	policy       *storedPolicy           // nil until the first lockcmd.SetPolicy
	admission    *lockcmd.AdmissionState // replaced whenever the policy, tokens or placements change
	hasByteQuota bool                    // the policy limits the bytes of some tenant

	freezes     map[string][]*frozenPrefix // by namespace; sorted by prefix
	freezeCount int
	listeners   listenerIndex

	deadlineIndex *sortedSet[deadlineKey]

	placements map[string]*storedPlacement       // by namespace
	draining   map[string]lockcmd.PlacementState // the namespaces that are Draining or Revoking

	catalog      *catalog.Catalog // API tokens and directory records
	catalogStore catalogStore

	lockIndex  hashindex.Index // by namespace and name
	grantIndex hashindex.Index // by ID; excludes ended grants
	dedupIndex hashindex.Index // by session and request ID
	holdIndex  hashindex.Index // by lock and owner; see groupBit

	grantCount  int // including ending grants
	waiterCount int // queued requests

	// State of the current batch.
	at                lockcmd.Index // position of the current command
	budget            int           // remaining units of Tuning.BatchWork
	meter             *meter        // nil outside Apply
	allowed           allowances
	batchVersion      uint32 // see versionFor
	skipBlockers      bool
	evictionsDone     bool
	provedRevert      bool
	results           []lockcmd.Result
	events            []lockcmd.Event
	orders            []lockcmd.LockOrder
	result            *lockcmd.Result     // result of the current command
	currentRequest    *request            // if this request finishes, its outcome becomes the result
	converted         *lockcmd.HoldRecord // Event.Before of the next event; set by setClaim
	suspectNamespaces []*namespace        // see resolveRemainingDeadlocks
	admissionDue      []*namespace        // see admitDeferred

	// Caches and scratch space.
	claimBuf      []lockcmd.Claim // see expandClaims
	heldBuf       []lockcmd.Claim // see heldClaims
	lockBuf       []*lock         // see findAll
	digestBuf     encoder
	claimArena    []lockcmd.Claim // see allocClaims
	cachedSession *session
	cachedAccess  senderAccess
	scan          grantScan
	graph         waitForGraph
	search        waitgraph.Search[*owner]
}

// New returns an empty table.
func New() *Table { return NewWithTuning(lockcmd.DefaultTuning) }

// NewWithTuning returns an empty table with custom tuning. It is intended for tests.
func NewWithTuning(tuning lockcmd.Tuning) *Table {
	t := newTable(tuning)
	t.globals.limits = lockcmd.DefaultLimits
	t.globals.version = lockcmd.InitialVersion
	t.store.add(&t.globals)
	t.store.flushDirty(0)
	return t
}

func newTable(tuning lockcmd.Tuning) *Table {
	t := &Table{
		tuning:     tuning,
		sessions:   map[lockcmd.SessionID]*session{},
		nonces:     map[nonceKey]*nonce{},
		tombstones: map[lockcmd.GrantID]*tombstone{},
		backlog:    backlog{byNamespace: map[string]*backlogQueue{}, resumable: map[resumeKey]*backlogItem{}, changed: map[string]bool{}},
		namespaces: map[string]*namespace{},
		accounts:   [lockcmd.ScopeCount]map[string]*account{{}, {}},
		admission:  lockcmd.NewAdmissionState(),
		freezes:    map[string][]*frozenPrefix{},
		placements: map[string]*storedPlacement{},
		draining:   map[string]lockcmd.PlacementState{},
		listeners:  listenerIndex{map[listenerKey]*listenersByID{}, map[listenerKey]bool{}},

		deadlineIndex: newDeadlineIndex(),
	}
	t.catalogStore = catalogStore{t, map[string]*storedToken{}, map[string]*storedDirectoryRecord{}}
	t.catalog = catalog.New(&t.catalogStore, tuning.Tokens)
	t.publishTokens()
	t.lockIndex.HashOf = func(n uint32) uint32 { return t.locks.At(lockRef(n)).hash }
	t.grantIndex.HashOf = func(n uint32) uint32 { return grantHash(t.store.grants.At(grantRef(n)).id) }
	t.dedupIndex.HashOf = t.hashOfDedupEntry
	t.graph.t = t
	t.search.Graph = &t.graph
	t.holdIndex.HashOf = t.hashOfHold
	return t
}

// Apply executes one batch in the order of HF-2.8:
//
//  1. Advance cluster time, begin a term, and renew the sessions and leases that the commands refer to.
//  2. Fire the timers that are due, and drain the backlog as far as the budget allows.
//  3. Execute the commands. A rejected command does not affect the others (HF-7.6).
//
// The caller must have validated names, modes and ranges, and must not pass a batch whose Version
// exceeds lockcmd.MaxSemanticsVersion.
func (t *Table) Apply(b lockcmd.Batch) lockcmd.Effects {
	admissionBefore := t.admission
	t.at = lockcmd.Index{Entry: b.Index}
	t.budget = t.tuning.BatchWork
	t.startCounting()
	t.events, t.orders, t.skipBlockers = t.events[:0], t.orders[:0], b.SkipBlockers
	t.store.touch(t.globals.header())
	t.globals.index = b.Index
	t.activateVersion(&b)
	t.batchVersion, t.provedRevert = t.versionFor(&b), false
	t.advanceTime(b.Stamp, b.Commands)
	t.drainBacklog()
	t.resolveRemainingDeadlocks()
	results := t.resultBuffer(len(b.Commands))
	for i, c := range b.Commands {
		t.at.Offset = uint32(i)
		results[i] = lockcmd.Result{}
		t.result = &results[i]
		if c.MinVersion() > t.batchVersion {
			t.reject(lockcmd.InvalidVersion)
		} else if !t.globals.sharding.Enabled() || t.requireServed(c) {
			t.execute(c)
		}
		t.result.At = t.at
		t.drainBacklog()
		t.finalizeResult()
	}
	t.result = nil
	t.admitDeferred()
	t.notifyListeners()
	t.finishBacklog()
	t.takeSuspectNamespaces()
	t.refreshFirstTimer()
	t.meter = nil
	t.purgeEndedSessions()
	t.store.flushDirty(maxDirty)
	effects := lockcmd.Effects{
		Index: b.Index, Time: t.globals.time, Results: results, Events: t.events, Orders: t.orders,
		Backlog: t.hasBacklog() || t.hasDueTimer() || !t.evictionsDone, Steps: t.allowed.work.steps,
		Grace: t.GraceCause(), ProvedRevert: t.provedRevert, Version: t.globals.version,
	}
	if t.admission != admissionBefore {
		effects.Admission = t.admission
	}
	return effects
}

// resultBuffer returns a reused slice of n results. Apply clears each one just before filling it
// in.
func (t *Table) resultBuffer(n int) []lockcmd.Result {
	if cap(t.results) < n {
		t.results = make([]lockcmd.Result, n)
	}
	t.results = t.results[:n]
	return t.results
}

// finalizeResult updates the queue position and session deadline in the result, because the grants
// and deadlock resolution that followed the command may have changed them.
func (t *Table) finalizeResult() {
	if r := t.currentRequest; r != nil && !r.dropped {
		t.setQueued(r)
	}
	t.currentRequest = nil
	if t.result.SessionDeadline > 0 {
		t.result.SessionDeadline = 0
		t.setResultSession(t.session(t.result.Session))
	}
}

func (t *Table) succeed() { t.result.Outcome = lockcmd.Done }

func (t *Table) reject(reason lockcmd.Rejection) {
	t.result.Outcome, t.result.Rejection = lockcmd.Rejected, reason
}

// bootstrap sets the cluster's identity and its first token. Later Bootstrap commands have no effect.
func (t *Table) bootstrap(c *lockcmd.Bootstrap) {
	if t.globals.clusterID == "" {
		t.globals.clusterID = strings.Clone(c.ClusterID)
		t.globals.sessionKey = c.SessionKey
		t.globals.tokenCounter = max(t.globals.tokenCounter, c.TokenFloor)
	}
	t.succeed()
}

func (t *Table) emit(e lockcmd.Event) {
	t.meter.add(eventSteps + len(e.Claims) + len(e.Cycle))
	e.At = t.at
	e.Before, t.converted = t.converted, nil
	t.events = append(t.events, e)
}

// ClusterID returns the cluster's ID, or "" before Bootstrap.
func (t *Table) ClusterID() string { return t.globals.clusterID }

// Epoch returns the epoch of the last recovery, or 0.
func (t *Table) Epoch() uint32 { return t.globals.epoch }

// Time returns the cluster time of the last batch.
func (t *Table) Time() lockcmd.Millis { return t.globals.time }

// Index returns the Raft index of the last batch.
func (t *Table) Index() uint64 { return t.globals.index }

// SemanticsVersion returns the active semantics version.
func (t *Table) SemanticsVersion() uint32 { return t.globals.version }
