// Package state holds the lock table's entities and everything that is derived from them: locks, holds, queues, indexes,
// timers, accounts and the state hash.
//
// Its operations link and unlink entities and keep the derived state consistent. They record which waiters may have
// become grantable and which owners may be deadlocked (wake.go), but they decide nothing, and produce no result or event.
// Start with entities.go.
package state

import (
	"cmp"

	"github.com/tidwall/btree"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/catalog"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/hashindex"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/slab"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/waitgraph"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// State holds the entities, and the indexes and counts that are derived from them.
type State struct {
	Tuning  lockcmd.Tuning
	Store   EntityStore
	Globals Globals

	Sessions        map[lockcmd.SessionID]*Session // includes retained ended sessions
	Nonces          map[NonceKey]*Nonce
	Tombstones      map[lockcmd.GrantID]*Tombstone
	Namespaces      map[string]*Namespace
	namespaceSeq    uint64
	Restoring       bool // new locks are added to the name index in bulk later
	Locks           slab.Slab[LockRef, Lock]
	Holds           slab.Slab[HoldRef, Hold]
	HoldGroups      slab.Slab[OwnerHoldsRef, OwnerHolds]
	Owners          slab.Slab[OwnerRef, *Owner]
	Accounts        [lockcmd.ScopeCount]map[string]*Account // by namespace, and by principal
	Memory          lockcmd.MemoryUsage
	Deadlines       TimerHeap
	PurgeQueue      Fifo[*Session] // ended sessions that still have deduplication entries
	EndedSessions   Fifo[*Session] // in eviction order
	CancelledNonces Fifo[*Nonce]   // in eviction order
	Backlog         Backlog
	Reports         Fifo[*DeadlockReport]
	ReportBytes     int // sum over reports

	Policy       *StoredPolicy           // nil until the first lockcmd.SetPolicy
	Admission    *lockcmd.AdmissionState // replaced whenever the policy, tokens or placements change
	HasByteQuota bool                    // the policy limits the bytes of some tenant

	Freezes     map[string][]*FrozenPrefix // by namespace; sorted by prefix
	FreezeCount int
	Listeners   ListenerIndex
	MarkedHolds map[LockRef]ModeCounts // the holds of marked grants; no value is zero

	DeadlineIndex *btree.BTreeG[DeadlineKey]

	Placements map[string]*StoredPlacement       // by namespace
	Draining   map[string]lockcmd.PlacementState // the namespaces that are Draining or Revoking

	Catalog      *catalog.Catalog // API tokens and directory records
	CatalogStore CatalogStore

	LockIndex  hashindex.Index // by namespace and name
	GrantIndex hashindex.Index // by ID; excludes ended grants
	DedupIndex hashindex.Index // by session and request ID
	HoldIndex  hashindex.Index // by lock and owner; see GroupBit

	GrantCount  int // including ending grants
	WaiterCount int // queued requests

	// The current batch.
	At                lockcmd.Index // position of the current command
	BatchVersion      uint32        // the semantics version under which it is applied
	Meter             *Meter        // nil outside Apply
	SearchEnd         int           // the step count at which TrySearch gives up
	SuspectNamespaces []*Namespace  // those that may have a deadlock
	AdmissionDue      []*Namespace  // those whose deferred requests must be examined

	// Caches and scratch space.
	ClaimBuf      []lockcmd.Claim // see State.ExpandClaims
	HeldBuf       []lockcmd.Claim // for the checks of the lock order
	lockBuf       []*Lock         // see FindAll
	cachedSession *Session
	CachedAccess  SenderAccess
	Scan          GrantScan
	Search        waitgraph.Search[*Owner] // over the graph of package deadlock
}

// New returns a state without entities, not even the globals.
func New(tuning lockcmd.Tuning) *State {
	st := &State{
		Tuning:      tuning,
		Sessions:    map[lockcmd.SessionID]*Session{},
		Nonces:      map[NonceKey]*Nonce{},
		Tombstones:  map[lockcmd.GrantID]*Tombstone{},
		Backlog:     Backlog{ByNamespace: map[string]*BacklogQueue{}, Resumable: map[ResumeKey]*BacklogItem{}, Changed: map[string]bool{}},
		Namespaces:  map[string]*Namespace{},
		Accounts:    [lockcmd.ScopeCount]map[string]*Account{{}, {}},
		Admission:   lockcmd.NewAdmissionState(),
		Freezes:     map[string][]*FrozenPrefix{},
		Placements:  map[string]*StoredPlacement{},
		Draining:    map[string]lockcmd.PlacementState{},
		MarkedHolds: map[LockRef]ModeCounts{},
		Listeners:   ListenerIndex{map[ListenerKey]*btree.Map[lockcmd.GrantID, *Grant]{}, map[ListenerKey]bool{}},

		DeadlineIndex: newDeadlineIndex(),
	}
	st.CatalogStore = CatalogStore{st, map[string]*StoredToken{}, map[string]*StoredDirectoryRecord{}}
	st.Catalog = catalog.New(&st.CatalogStore, tuning.Tokens)
	st.PublishTokens()
	st.LockIndex.HashOf = func(n uint32) uint32 { return st.Locks.At(LockRef(n)).hash }
	st.GrantIndex.HashOf = func(n uint32) uint32 { return GrantHash(st.Store.Grants.At(GrantRef(n)).ID) }
	st.DedupIndex.HashOf = st.hashOfDedupEntry
	st.HoldIndex.HashOf = st.hashOfHold
	return st
}

// newSortedSet returns a B-tree without a mutex.
func newSortedSet[T any](less func(a, b T) bool) *btree.BTreeG[T] {
	return btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})
}

func (st *State) InGrace() bool { return st.Globals.GraceEnd != 0 }

// GraceRemaining returns the cluster time until grants resume, or 0.
func (st *State) GraceRemaining() lockcmd.Millis { return max(0, st.Globals.GraceEnd-st.Globals.Time) }

// GraceCause returns the reason for the current grace period.
func (st *State) GraceCause() lockcmd.GraceCause {
	if !st.InGrace() {
		return lockcmd.NoGrace
	}
	return cmp.Or(st.Globals.GraceCause, lockcmd.GraceAfterRecovery)
}

// NextToken returns a token that is greater than all earlier ones (HF-6.1).
func (st *State) NextToken() lockcmd.Token {
	st.Globals.TokenCounter++
	return lockcmd.Token(st.Globals.TokenCounter)
}
