package locktable

import (
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/waitgraph"
)

// memory is how long ended sessions and nonces are remembered (HF-4.12, HF-7.4).
const memory Millis = 600_000

// Tuning are the constants of the semantics. They differ from Standard in tests only.
type Tuning struct {
	BatchWork        int // ends and grants a batch may carry out besides those of its commands (HF-2.3a)
	PassLimit        int // how often a waiter may be passed (HF-4.6)
	DedupEntries     int // answers kept for a session (HF-7.2)
	RetainedSessions int // ended sessions, and nonces that were cancelled unseen (HF-2.3)
}

// DefaultTuning is what SEMANTICS says.
var DefaultTuning = Tuning{BatchWork: 1024, PassLimit: 64, DedupEntries: 1024, RetainedSessions: 200_000}

// Table is the state machine. It is not safe for concurrent use.
type Table struct {
	tuning Tuning
	es     entities
	g      globals

	sessions   map[SessionID]*session // ended ones too, while they are remembered
	nonces     map[nonceKey]*nonce
	tombstones map[GrantID]*tombstone
	spaces     map[string]*space
	spacesMade uint64
	restoring  bool // the locks of a snapshot are being made, and will be sorted together
	locks      slab[lockRef, lock]
	holds      slab[holdRef, hold]
	stakes     slab[stakeRef, stake]
	owners     slab[ownerRef, *owner]
	principals map[string]uint32 // live sessions
	deadlines  timers
	emptying   fifo[*session] // ended sessions that have kept answers, in the same order
	forgetting fifo[*session] // ended sessions, in the order in which they are forgotten
	fading     fifo[*nonce]   // nonces of cancelled requests, likewise
	backlog    backlog
	reports    fifo[*report]

	lockIndex   index // by namespace and name
	grantIndex  index // by id; those that later ones have driven out of latest
	answerIndex index // by session and request id; those that the windows of sessions have no place for
	stances     index // by lock and owner: see lock.go

	// The batch that is being applied.
	at           Index
	budget       int
	batchVersion uint32
	unheard      bool
	results      []Result // in room that the next batch uses again
	result       *Result
	answering    *request // the new waiter whose outcome is the result, if it comes in this command
	events       []Event  // in room that the next batch uses again
	expanded     []Claim  // room for the claims of the command at hand
	found        []*lock  // room for their locks
	digestBuf    encoder
	shown        []Claim  // of grants in results and events
	live         int      // grants that are held
	recent       *session // that a command named last
	waits        int      // requests in the order
	touched      []*space // where an owner was touched since the last rise
	edges        edges
	search       waitgraph.Search[*owner]
	ahead        ahead
}

// New makes an empty table.
func New() *Table { return NewWithTuning(DefaultTuning) }

// NewWithTuning makes an empty table with other constants, for tests.
func NewWithTuning(tuning Tuning) *Table {
	t := newTable(tuning)
	t.g.limits = DefaultLimits
	t.g.version = initialVersion
	t.es.add(&t.g)
	t.es.settle(0)
	return t
}

func newTable(tuning Tuning) *Table {
	t := &Table{
		tuning:     tuning,
		sessions:   map[SessionID]*session{},
		nonces:     map[nonceKey]*nonce{},
		tombstones: map[GrantID]*tombstone{},
		spaces:     map[string]*space{},
		principals: map[string]uint32{},
	}
	t.lockIndex.hashOf = func(n uint32) uint32 { return t.locks.at(lockRef(n)).hash }
	t.grantIndex.hashOf = func(n uint32) uint32 { return grantHash(t.es.grants.at(grantRef(n)).id) }
	t.answerIndex.hashOf = t.hashOfAnswer
	t.search.Graph = &t.edges
	t.es.readAhead = t.readAheadOfRecords
	t.stances.hashOf = t.hashOfStance
	return t
}

// Apply applies one batch (HF-2.8): time rises, what the batch names is renewed, the backlog and
// the deadlines that have passed are worked off as far as the budget goes, then come the commands.
func (t *Table) Apply(b Batch) Effects {
	t.at = Index{Entry: b.Index}
	t.batchVersion = t.versionFor(&b)
	t.budget = t.tuning.BatchWork
	t.events, t.unheard = t.events[:0], b.SkipBlockers
	t.readAheadOfRenewals(b.Commands)
	t.es.touch(t.g.node())
	t.g.index = b.Index
	t.rise(b.Stamp, b.Commands)
	t.workOff()
	t.resolveRest()
	results := t.resultsFor(len(b.Commands))
	for i, c := range b.Commands {
		t.readAhead(b.Commands, i)
		t.at.Offset = uint32(i)
		results[i] = Result{}
		t.result = &results[i]
		if c.MinVersion() <= t.batchVersion {
			c.apply(t)
		} else {
			t.refuse(InvalidVersion)
		}
		t.result.At = t.at
		t.workOff()
		t.complete()
	}
	t.result = nil
	t.freshen()
	t.dropEnded()
	t.es.settle(dirtyMost)
	return Effects{Index: b.Index, Time: t.g.time, Results: results, Events: t.events, Backlog: t.hasBacklog()}
}

// resultsFor gives the room of the batch before. Each result is emptied when its command comes, while
// its memory is at hand.
func (t *Table) resultsFor(n int) []Result {
	if cap(t.results) < n {
		t.results = make([]Result, n)
	}
	t.results = t.results[:n]
	return t.results
}

// complete completes the answer to a command by what followed from it: where its waiter stands, if
// it made one, and whether its session still lives.
func (t *Table) complete() {
	if r := t.answering; r != nil && !r.gone {
		t.queuedIs(r)
	}
	t.answering = nil
	if t.result.SessionDeadline > 0 {
		t.result.SessionDeadline = 0
		t.sessionIs(t.session(t.result.Session))
	}
}

func (t *Table) done() { t.result.Outcome = Done }

func (t *Table) refuse(why Rejection) {
	t.result.Outcome, t.result.Rejection = Rejected, why
}

// bootstrap names the history; a second one changes nothing.
func (t *Table) bootstrap(c *Bootstrap) {
	if t.g.clusterID == "" {
		t.g.clusterID = strings.Clone(c.ClusterID)
		t.g.sessionKey = c.SessionKey
	}
	t.done()
}

const (
	counterBits = 48
	epochMax    = 1<<15 - 1
)

// raiseEpoch puts every later token above every earlier one of any history, and ends all sessions
// (HF-6.2).
func (t *Table) raiseEpoch(c *RaiseEpoch) {
	if c.Epoch <= t.g.epoch || c.Epoch > epochMax {
		t.refuse(InvalidEpoch)
		return
	}
	t.g.epoch = c.Epoch
	t.done()
	for _, s := range t.sessionsByID() {
		if s.alive() {
			t.endSession(s, Restored, "")
			t.putOff(&backlogItem{kind: endSession, session: s.id})
		}
	}
}

// nextToken is greater than every token before it (HF-6.1).
func (t *Table) nextToken() Token {
	t.g.counter++
	return Token(uint64(t.g.epoch)<<counterBits | t.g.counter)
}

func (t *Table) emit(e Event) {
	e.At = t.at
	t.events = append(t.events, e)
}

// ClusterID is the name of the history; empty before Bootstrap.
func (t *Table) ClusterID() string { return t.g.clusterID }

// Epoch is the upper part of every token.
func (t *Table) Epoch() uint32 { return t.g.epoch }

// Time is T.
func (t *Table) Time() Millis { return t.g.time }

// Index is that of the last batch.
func (t *Table) Index() uint64 { return t.g.index }

// SemanticsVersion is the version in force.
func (t *Table) SemanticsVersion() uint32 { return t.g.version }
