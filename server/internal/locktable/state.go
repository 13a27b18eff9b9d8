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
	kept      chain[answerRef]    // derived: kept answers, in order of completion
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
	owner     *owner // x
	grantedAt Millis
	*grantTerms
	depth  uint32
	ending EndReason // its end is decided and stands in the backlog (HF-2.3a)
	ended  EndReason // it is gone

	refs  uint16               // derived: answers that refer to it
	holds holdRef              // derived from the named claims: one for each name, implied ones too
	links chainLinks[grantRef] // derived: its neighbours among those of the session
}

// grantTerms is what few grants have. All others of a session share one that says only whose they are: see own.
type grantTerms struct {
	GrantOptions
	newToken Token // from a raised conversion or inherited from a parent; 0: the grant ID
	leaseEnd Millis
	detail   string
	parents  []GrantID // ascending, never modified; may include grants that have ended (HF-5.4)

	convert *request  // derived: its waiting conversion
	timers  *[2]timer // derived: lease, max_hold
}

// noTerms is shared by all grants that have no extras. It must not be modified.
var noTerms grantTerms

// isDefault reports whether no field is set.
func (x *grantTerms) isDefault() bool {
	return x.GrantOptions == GrantOptions{} && x.newToken == 0 && x.leaseEnd == 0 && x.detail == "" &&
		x.parents == nil && x.convert == nil && x.timers == nil
}

// own makes sure that the terms of a grant are its own, to be changed.
func (g *grant) own() *grantTerms {
	if g.grantTerms == &noTerms {
		g.grantTerms = &grantTerms{}
	}
	return g.grantTerms
}

func (g *grant) session() *session { return g.owner.session }

// maxHoldEnd returns the grant's max-hold deadline, or 0 if it has none.
func (g *grant) maxHoldEnd() Millis {
	if g.MaxHold <= 0 {
		return 0
	}
	return g.grantedAt + g.MaxHold
}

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
	GrantOptions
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
	onDeadlock DeadlockAction
	noReentry  bool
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

// Numbers of the values in slabs.
type (
	lockRef   uint32
	holdRef   uint32
	stakeRef  uint32
	grantRef  uint32
	answerRef uint32
	ownerRef  uint32
	placeRef  uint32 // of an entity that is in no slab of its own
)
