package locktable

// The state. A field marked `derived` can be rebuilt from the others and is in no encoding.

// globals is what belongs to no session.
type globals struct {
	entityNode
	clusterID   string
	index       uint64 // of the last batch
	time        Millis // T
	epoch       uint32
	counter     uint64 // of the last token
	lastSession uint64 // number of sessions ever opened
	sessionKey  uint64 // see NthSessionID
	limits      Limits
	memoryFull  bool
	version     uint32 // semantics version
	frontSeq    int64  // of the last backlog item put before the others
	backSeq     int64  // of the last one put behind them
}

// session is a client's liveness (HF-2.1). When it has ended it is remembered for a while.
type session struct {
	entityNode
	id        SessionID
	principal string
	namespace string
	metadata  string
	nonce     string
	ttl       Millis
	deadline  Millis
	openedAt  Millis
	implicit  bool   // opened by an acquire, ends with it (HF-4.12)
	floor     uint64 // request ids up to it have no kept answer unless they completed late (HF-7.2)

	ended    EndReason // NotEnded while it lives
	detail   string
	endedAt  Millis
	endedSeq uint64 // place among the ended ones, which are forgotten in that order

	space     *space              // derived
	owners    indexTable          // derived: those that hold or wait, by their keys: see owner.go
	noTerms   *grantTerms         // derived: of its grants that have none
	kept      chain[answerRef]    // derived: kept answers, in order of completion
	byID      window              // derived: kept answers by their request ids
	lowest    uint64              // derived: no kept answer has a lower request id
	waiting   map[uint64]*request // derived: waits by request id, those without one left out
	waits     list[*request]      // derived: all waits, by arrival; decided ones too
	grants    chain[grantRef]     // derived: by id, ending ones too
	item      *backlogItem        // derived: its end in the backlog, carried out or not
	timer     timer               // derived
	acquiring int                 // derived: acquires among the waits that are in the order
}

func (s *session) alive() bool { return s.ended == NotEnded }

// answer is a kept answer (HF-7.2).
type answer struct {
	entityNode
	session   *session
	request   uint64
	completed uint64 // number of its completion in the session; orders the kept answers
	digest    uint64
	first     uint64 // index of the first answer
	grantID   GrantID
	more      *answerDetails // nil: they follow from the rest
	kind      answerKind
	outcome   Outcome
	refusal   Rejection
	ended     EndReason

	grant grantRef              // derived: counted in its refs
	links chainLinks[answerRef] // derived: its neighbours among those of the session
}

// answerDetails is what few answers have.
type answerDetails struct {
	token  Token // if it is not the first of the grant
	detail string
}

// answerKind says what kind of command an answer belongs to, as far as Cancel must know.
type answerKind uint8

const (
	otherAnswer   answerKind = iota
	waitAnswer               // of an acquire or a conversion
	cancelledMark            // of a Cancel that came before its request (HF-4.9)
)

// grant is what an owner holds (HF-5.1): its claims are the holds. When it has ended it is kept as
// long as an answer refers to it, so that a replay can say why it ended (HF-2.9).
type grant struct {
	entityNode
	id        GrantID
	key       shortKey // of its owner, if it fits
	grantedAt Millis
	*grantTerms
	depth  uint32
	ending EndReason // its end is decided and stands in the backlog (HF-2.3a)
	ended  EndReason // it is gone

	refs  uint16               // derived: answers that refer to it
	owner ownerRef             // derived; 0: it is lone, or has ended
	holds holdRef              // derived from the named claims: one for each name, implied ones too
	links chainLinks[grantRef] // derived: its neighbours among those of the session
}

// grantTerms is what few grants have. All others of a session share one that says only whose they are: see own.
type grantTerms struct {
	of        *session
	longKey   string // of its owner, once it has ended
	newToken  Token  // from a raised conversion or inherited from a parent; 0: the grant ID
	lease     Millis // length; 0: none
	leaseEnd  Millis
	maxHold   Millis // deadline; 0: none
	lockDelay Millis
	metadata  string
	detail    string
	parents   []GrantID // ascending, never modified; may include grants that have ended (HF-5.4)

	convert *request  // derived: its waiting conversion
	timers  *[2]timer // derived: lease, max_hold
}

// isDefault reports whether no field other than the session is set.
func (a *grantTerms) isDefault() bool {
	return a.longKey == "" && a.newToken == 0 && a.lease == 0 && a.leaseEnd == 0 && a.maxHold == 0 && a.lockDelay == 0 &&
		a.metadata == "" && a.detail == "" && a.parents == nil && a.convert == nil && a.timers == nil
}

// own makes sure that the terms of a grant are its own, to be changed.
func (g *grant) own() *grantTerms {
	if g.grantTerms == g.of.noTerms {
		g.grantTerms = &grantTerms{of: g.of}
	}
	return g.grantTerms
}

func (g *grant) session() *session { return g.of }

// token is the present one (HF-6.1).
func (g *grant) token() Token {
	if g.newToken != 0 {
		return g.newToken
	}
	return Token(g.id)
}

// isEnding tells whether the grant's end is decided: it only excludes others (HF-2.3a).
func (g *grant) isEnding() bool { return g.ending != NotEnded || !g.session().alive() }

// endsBy tells why a grant is ending.
func (g *grant) endsBy() (EndReason, string) {
	if g.ending == NotEnded {
		return g.session().ended, g.session().detail
	}
	return g.ending, g.detail
}

// request is an acquire or a conversion that waits (HF-4.1).
type request struct {
	entityNode
	arrival    Index
	arrivedAt  Millis
	session    *session
	id         uint64
	digest     uint64
	ownerKey   string
	named      []Claim // of an acquire: asked for; of a conversion: its one claim
	converts   GrantID // 0: an acquire
	until      Millis  // its wait limit
	priority   int32
	conversion bool // a pure conversion (HF-4.4)
	lease      Millis
	maxHold    Millis
	lockDelay  Millis
	onDeadlock DeadlockAction
	noReentry  bool
	metadata   string
	parents    []GrantID // as in grantTerms
	ahead      Index     // arrival of the one before it in the order; zero: none
	atLimit    bool      // it may not be passed any more (HF-4.6)
	passers    []Index   // distinct later requests that were counted against it

	decided Outcome   // its end is decided and stands in the backlog; it is out of the order
	ended   EndReason // why, with decided
	detail  string

	space  *space          // derived
	owner  *owner          // derived: while the request is in the order
	grant  *grant          // derived: the one that is converted, while the request is in the order
	places []place         // derived: one for each name, implied ones too
	order  links[*request] // derived
	label  uint64          // derived: rises along the order
	mine   links[*request] // derived: among the waits of its session
	timer  timer           // derived
}

// inOrder tells whether the request still stands in the order.
func (r *request) inOrder() bool { return r.decided == OutcomeNone }

// tombstone is what an unclean end leaves for the lock delay (HF-4.11).
type tombstone struct {
	entityNode
	grant     GrantID
	namespace string
	claims    []Claim // implied ones too, in byte order of their names
	until     Millis
	passed    bool // its end stands in the backlog

	space *space // derived
	timer timer  // derived
}

// nonce remembers which session a nonce led to (HF-7.4, HF-4.12).
type nonce struct {
	entityNode
	nonceKey
	session   SessionID // 0: the request was cancelled before it came
	digest    uint64    // of what opened the session; else the place of that cancel in its entry
	cancelled uint64    // index of that cancel
	until     Millis    // of a cancelled one: kept until then
}

type nonceKey struct {
	acquire   bool
	principal string
	namespace string
	nonce     string
}

// backlogItem is an end that is decided and not carried out, or grants that are owed (HF-2.3a).
type backlogItem struct {
	entityNode
	seq       int64
	kind      backlogKind
	session   SessionID // endSession
	wait      Index     // endWait
	grant     GrantID   // endGrant, endTombstone
	namespace string    // owedGrants
	announced bool      // endSession: its event is out
	done      bool      // owedGrants: they have been made

	s *session   // derived
	r *request   // derived
	h *tombstone // derived
}

type backlogKind uint8

const (
	endSession backlogKind = iota + 1 // the session's event, then its waits, then its grants
	endWait
	endGrant
	endTombstone
	owedGrants
)

// report is a resolved deadlock (HF-8.5).
type report struct {
	entityNode
	seq       uint64
	namespace string
	at        Index
	time      Millis
	cycle     []CycleStep
	victim    Index // arrival; zero: an edge was turned
}

// space is what one namespace has of its own (HF-1.2); it is derived.
type space struct {
	name      string
	number    uint64 // tells spaces apart in hashes
	t         *Table
	sessions  int // remembered ones too
	sorted    sortedLocks
	noCrowd   *crowd         // of its locks that have none
	order     list[*request] // all waiters (HF-4.4)
	marks     []mark         // in the order, for the ranks that have had to pass others
	junctions []*owner       // in no order: see noteJunction
	owed      *backlogItem   // its place in the backlog if grants are owed here

	children map[GrantID][]*request // waiters by parent grant, in order of arrival
	overlaps int                    // number of overlapped locks

	// What the present command left to be looked at.
	full    []*request // passed as often as may be, to be moved (HF-4.6)
	dirty   []*crowd   // where something may have become grantable
	ready   []*request // requests that may have become grantable
	sweep   *request   // from which on all may have, if there were too many to note
	touched []*owner   // through whom a cycle may have closed
	listed  bool       // in Table.touched
	fan     fan        // cycles that are next, if nobody was touched since they were found
}

// owner is one line of work: a session and an owner key (HF-2.4). Most have no such value: see owner.go.
type owner struct {
	session *session
	key     string
	self    ownerRef // 0: it has left
	hash    uint32   // of session and key
	grants  owned
	*ownerWaits
}

// owned is how many grants an owner has, or which, if it is a small one and has had no other beside it: see stanceRef.
type owned uint32

const soleBit owned = 1 << 31

// sole gives that grant; 0 if grants are counted.
func (n owned) sole() grantRef {
	if n&soleBit == 0 {
		return 0
	}
	return grantRef(n &^ soleBit)
}

func (n owned) areCounted() bool { return n&soleBit == 0 }

func (n owned) count() owned {
	if n&soleBit != 0 {
		return 1
	}
	return n
}

// ownerWaits is what an owner has that waits. All that never did share one that is empty: see awaits.
type ownerWaits struct {
	requests []*request  // in the order, by arrival
	first    [1]*request // room for requests: mostly there is one
	aim      uint64      // with which a search has last aimed at it: see edges
	among    int32       // its place in space.junctions, from 1; 0: none
	seen     bool        // by the search or the turn at hand
	touched  bool        // in space.touched
}

var noWaits ownerWaits

func (o *owner) compare(p *owner) int {
	switch {
	case o.session.id != p.session.id:
		if o.session.id < p.session.id {
			return -1
		}
		return 1
	case o.key < p.key:
		return -1
	case o.key > p.key:
		return 1
	default:
		return 0
	}
}

// lock is all that stands on one name (HF-1.4); it is derived. Most locks are held by one grant and
// that is all: then the hold says everything.
type lock struct {
	name string
	self lockRef
	hash uint32  // of the name
	spot spot    // among the sorted locks of its space
	only holdRef // if it has no crowd; 0: none
	*crowd
}

// crowd is what a lock has beyond a single hold. The locks of a space that have none share one that says only
// where they are: see gather.
type crowd struct {
	space      *space
	lock       *lock              // nil: it is the shared one, or has scattered
	holds      chain[holdRef]     // by grant id
	parent     *lock              // once it was looked for; it lasts as long, since all that stands here has a claim there
	owners     modeCounts         // owners by the mode in which they exclude others
	held       modeCounts         // grants by their mode here
	tombstones *tombstonesByGrant // nil if there is none
	shut       modeCounts         // tombstones by their mode here

	first, last *place
	firstOf     [modeCount]*place // by mode: nobody needs to pass ten thousand others to find who is in the way
	lastOf      [modeCount]*place
	queued      int        // places
	plain       int        // of them, those of plain waiters: see plain.go
	within      int        // and those of waiters who want nothing else but what is here and below
	waiting     modeCounts // places that are not satisfied, by mode

	nested     int32 // places of requests that have parents
	overlapped bool  // different owners hold incompatible modes: see nested.go

	// Who may have become grantable by a change here: those of these modes, from that place on.
	woken   [modeCount]bool
	isDirty bool
	from    *place

	searched uint32 // its place among the lines of a search, from 1; 0 between searches
}

// hold is a grant's mode on one name.
type hold struct {
	grant  grantRef
	on     uint32              // the number of its lock, or of its stake
	links  chainLinks[holdRef] // on the lock, by grant id
	next   holdRef             // of the grant, by name
	staked bool                // its owner has other holds here
	mode   Mode
	named  Mode // None: implied by other claims of the grant
	ending bool
}

// stake is what an owner has on a lock where it has several holds: the join of them (HF-3.2).
type stake struct {
	owner  *owner
	lock   lockRef
	live   modeCounts // grants that cover
	ending modeCounts // grants that only exclude others
	stance            // the joins
	holds  int32
}

// stance is how an owner stands on a lock.
type stance struct {
	cover Mode // join of what covers
	shuts Mode // join of all: how it excludes others
}

// place is where a request stands in the queue of one name.
type place struct {
	request    *request
	lock       *lock
	mode       Mode
	satisfied  bool // its owner's mode covers it: it neither waits nor makes others wait (HF-4.3)
	prev, next *place

	prevAlike, nextAlike *place // of the same mode
}
