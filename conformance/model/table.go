package model

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

type (
	// Session is a live session or the retained record of an ended one. A Session with ID 0 records
	// a nonce that was cancelled before its acquire arrived (HF-4.9); its Floor is the Raft index of
	// that Cancel.
	Session struct {
		ID                                                           uint64
		Namespace, Principal, Nonce, Metadata, Ended, Detail, digest string
		TTL, Deadline, Since, EndedAt                                Millis
		Implicit                                                     bool   // HF-4.12
		Floor, endSeq                                                uint64 // endSeq orders ended sessions
		Dedup                                                        []DedupEntry
	}
	// DedupEntry is the stored result of a request (HF-7.2).
	DedupEntry struct {
		Request      uint64
		kind, digest string
		Result       Result
	}
	// Grant is a set of claims held by an owner. Claims includes implied claims. Ending is the end
	// reason while the grant awaits removal (HF-2.3a), and empty before that.
	Grant struct {
		ID, Token                                    int64
		Session                                      *Session
		Owner                                        Owner
		Explicit, Claims                             []Claim
		Depth                                        uint32
		Lease, LeaseDeadline, MaxHoldDeadline, Since Millis
		maxHold                                      Millis // the option, which an operator deadline does not shorten
		renewedIn                                    uint64 // HF-28.3
		LockDelay, TakenUntil                        Millis
		Metadata, Ending, Detail                     string
		Parents                                      []int64 // HF-5.4
		Enclosing                                    []int64 // HF-5.5
		NotifyContention                             bool
		Marked, WasMarked                            bool // HF-32.1
		Notice                                       Notice
		Declaration                                  Declaration
		limit                                        Millis // from a max_hold policy (HF-28.12)
	}
	// Tombstone blocks the claims of an uncleanly ended grant during its lock delay (HF-4.11).
	Tombstone struct {
		ID        int64
		Namespace string
		Claims    []Claim
		Until     Millis
		Quota     *Session // for a minimum hold, the session whose quotas it counts toward (HF-28.1)
		Passable  bool     // it has a minimum hold and no lock delay (HF-28.1)
		Imposed   bool     // by a recovery or a move (HF-4.14)
	}
	// Request is a waiting acquire or conversion.
	Request struct {
		Session                     *Session
		Owner                       Owner
		ID                          uint64
		Arrival                     Index
		Command                     Command
		Claims                      []Claim // includes implied claims
		PureConversion, AtPassLimit bool    // HF-4.4
		PassedBy                    map[Index]bool
		WaitDeadline                Millis
		Converts                    *Grant
		Parents                     []int64      // HF-5.4
		Enclosing                   []int64      // HF-5.5
		required                    []int64      // HF-5.6
		decided, Final              Result       // the outcome before and after it is emitted
		Suspended                   string       // the reason why it is held back, or empty (HF-4.13)
		defaults                    LockSettings // from the policy on arrival (HF-28.6)
		Declaration                 Declaration
		Since                       Millis
		inherited                   inheritance // HF-28.12
	}
	// Deadlock describes a resolved deadlock (HF-8.5).
	Deadlock struct {
		At        Index
		Time      Millis
		Namespace string
		Cycle     []Step
		Victim    Index
	}
	// workItem is a deadline or a backlog entry. kind breaks ties between equal deadlines (HF-2.8). At
	// most one pointer is set, to the object to end. If none is set, the item stands for a namespace
	// that still has grantable waiters.
	workItem struct {
		at        Millis
		kind      int
		id        int64
		session   *Session
		grant     *Grant
		tombstone *Tombstone
		waiter    *Request
		label     string // end reason of a grant, or the namespace
		dropUpTo  int64  // if set, the item stands for the namespace's tombstones up to this ID (HF-30.14)
	}
	// Table is the state of the model. T is the cluster time and Counter the fencing token counter.
	// A Table is not safe for concurrent use.
	Table struct {
		T, Counter  int64
		Cluster     string
		Epoch       uint32
		GraceEnd    Millis // 0 unless a grace period is running (HF-23.3)
		LastSession uint64
		Version     uint32 // the active semantics version
		Term        Term
		GraceCause  string // empty for a recovery
		SessionKey  uint64
		Limits      Limits
		MemoryFull  bool
		Policy      Policy
		Revision    uint64
		Tokens      []APIToken // sorted by ID
		Revoked     []APIToken // in order of revocation
		Sessions    []*Session // sorted by ID
		Grants      []*Grant   // sorted by ID
		Tombstones  []*Tombstone
		Queue       []*Request // wait queues of all namespaces, interleaved
		Decided     []*Request // removed from Queue, outcome not emitted yet
		Freezes     []Freeze   // sorted by prefix
		Sharding    Sharding
		Placements  map[string]Placement
		Deadlocks   []Deadlock
		tuning      Tuning
		backlog     []workItem
		endedGrants map[int64]Result // end reasons by grant ID
		at          Index
		current     *Request // that the current command has queued
		version     uint32   // of the current batch
		budget      int      // units of work left in the current batch
		lastEndSeq  uint64
		changed     bool   // the current command may have unblocked waiters
		hasBacklog  bool   // the previous batch left unfinished work
		lastServed  string // the namespace of the last backlog item that the current batch processed
		events      []Event
	}
)

// New returns an empty table.
func New(tuning Tuning) *Table {
	return &Table{Version: 1, tuning: tuning, endedGrants: map[int64]Result{}, Placements: map[string]Placement{}, Limits: Limits{100_000, 100_000, 100_000}}
}

// Apply applies a batch in the order defined by HF-2.8 and returns its results and events.
func (t *Table) Apply(b Batch) (effects Effects) {
	t.T, t.at, t.budget, t.events = max(t.T, b.Stamp), Index{Entry: b.Index}, t.tuning.Work, nil
	t.beginTerms(b)
	for _, c := range b.Commands {
		if s := t.sessionFor(c); s != nil && s.Ended == "" && s.Principal == c.Principal && c.Kind != "RevokeSession" && !t.isTooEarly(c) {
			s.Deadline = max(s.Deadline, t.T+s.TTL)
			g, known := t.heldGrant(s, c.Grant), s.dedupEntry(c.Request) != nil || t.pendingRequest(s, c.Request) != nil
			if c.Kind == "Renew" && c.ShortenAfter == 0 && g != nil && (c.Request == 0 || c.Request > max(s.Floor, c.Acked) && !known) &&
				t.deniedRenewal(g, c) == "" && t.renewalViolation(g, c) == "" {
				g.extendLease(t.T, c)
			}
		}
	}
	t.Sessions = without(t.Sessions, t.canEvict)
	t.expireDeadlines()
	t.endGrace()
	t.drainBacklog()
	t.resolveRemainingDeadlocks()
	for i, c := range b.Commands {
		t.at.Offset = uint32(i)
		effects.Results = append(effects.Results, t.applyCommand(c))
	}
	for t.examineDeferred() {
	}
	t.notifyContention()
	t.rotateBacklog()
	effects.Time, effects.Events = t.T, t.events
	t.hasBacklog = slices.ContainsFunc(t.backlog, t.hasWork) || slices.ContainsFunc(t.Queue, t.grantable)
	effects.Backlog = t.hasBacklog
	return effects
}

// canEvict reports whether the record of an ended session can be discarded: its cleanup is
// complete, and it is 10 minutes old or beyond the retention limit (HF-2.3).
func (t *Table) canEvict(s *Session) bool {
	inBacklog := slices.ContainsFunc(t.backlog, func(e workItem) bool { return e.session == s })
	return s.Ended != "" && (t.T >= s.EndedAt+600_000 || t.beyondRetentionLimit(s)) && t.isEmpty(s) && !inBacklog
}

// beyondRetentionLimit reports whether at least Tuning.Sessions sessions ended after s. Cancelled
// nonces are counted separately. The limit does not apply while there is a backlog.
func (t *Table) beyondRetentionLimit(s *Session) bool {
	return !t.hasBacklog && len(t.Sessions) > t.tuning.Sessions && t.tuning.Sessions <= len(without(t.Sessions, func(o *Session) bool {
		return o.Ended == "" || (o.ID == 0) != (s.ID == 0) || o.endSeq <= s.endSeq
	}))
}

// isEmpty reports whether a session has no grants and no pending requests.
func (t *Table) isEmpty(s *Session) bool {
	return !slices.ContainsFunc(t.Grants, func(g *Grant) bool { return g.Session == s }) &&
		!slices.ContainsFunc(slices.Concat(t.Queue, t.Decided), func(r *Request) bool { return r.Session == s })
}

// expireDeadlines applies every deadline that T has reached (HF-2.3a), ordered by time, kind and ID
// (HF-2.8).
func (t *Table) expireDeadlines() {
	var due []workItem
	for _, s := range t.Sessions {
		if s.Ended == "" {
			due = append(due, workItem{at: s.Deadline, id: int64(s.ID), session: s})
		}
	}
	for _, g := range t.Grants {
		due = append(due, workItem{at: g.LeaseDeadline, kind: 1, id: g.ID, grant: g, label: "LEASE_EXPIRED"},
			workItem{at: g.MaxHoldDeadline, kind: 2, id: g.ID, grant: g, label: "MAX_HOLD_REACHED"},
			workItem{at: g.Notice.Deadline, kind: 2, id: g.ID, grant: g, label: "REVOKED"})
	}
	for _, g := range t.Tombstones {
		if !slices.ContainsFunc(t.backlog, func(e workItem) bool { return e.tombstone == g }) {
			due = append(due, workItem{at: g.Until, kind: 3, id: g.ID, tombstone: g})
		}
	}
	for _, r := range sorted(t.Queue, byArrival) {
		due = append(due, workItem{at: r.WaitDeadline, kind: 4, waiter: r})
	}
	due = without(due, func(e workItem) bool { return e.at == 0 || e.at > t.T })
	for _, e := range sorted(due, func(a, b workItem) int {
		return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.kind, b.kind), cmp.Compare(a.id, b.id))
	}) {
		switch {
		case e.session != nil:
			t.expire(e.session, "SESSION_EXPIRED")
		case e.label == "REVOKED":
			t.scheduleEnd(e.grant, e.label, e.grant.Notice.Reason)
		case e.grant != nil:
			t.scheduleEnd(e.grant, e.label, "")
		case e.tombstone != nil:
			t.backlog = append(t.backlog, e)
		case e.waiter != nil:
			t.decide(e.waiter, t.failure(e.waiter, "WAIT_LIMIT_REACHED"))
		}
	}
}

// drainBacklog processes backlog items while budget remains, granting waiters after each item.
func (t *Table) drainBacklog() {
	for len(t.backlog) > 0 && t.budget > 0 {
		e := t.backlog[0]
		t.backlog = t.backlog[1:]
		namespace := e.namespace()
		if !t.hasWork(e) {
			continue
		}
		t.lastServed = namespace
		if t.isPending(e) {
			t.budget--
			switch {
			case e.session != nil:
				t.emitSessionEnded(e.session)
			case e.waiter != nil:
				t.finish(e.waiter, e.waiter.decided)
			case e.grant != nil:
				t.removeGrant(e.grant)
			case e.tombstone != nil:
				t.Tombstones = drop(t.Tombstones, e.tombstone)
			default:
				t.Tombstones = drop(t.Tombstones, t.tombstonesUpTo(namespace, e.dropUpTo)[0])
				t.backlog = slices.Insert(t.backlog, 0, e)
			}
		}
		if t.grantWaiters(namespace) {
			t.backlog = slices.Insert(drop(t.backlog, workItem{label: namespace}), 0, workItem{label: namespace})
		}
	}
}

func (e workItem) namespace() string {
	switch {
	case e.session != nil:
		return e.session.Namespace
	case e.waiter != nil:
		return e.waiter.Session.Namespace
	case e.grant != nil:
		return e.grant.Session.Namespace
	case e.tombstone != nil:
		return e.tombstone.Namespace
	}
	return e.label
}

// rotateBacklog moves the items of the namespace that the batch served last behind all others (HF-2.3a).
func (t *Table) rotateBacklog() {
	t.backlog = slices.Concat(without(t.backlog, func(e workItem) bool { return e.namespace() == t.lastServed }),
		without(t.backlog, func(e workItem) bool { return e.namespace() != t.lastServed }))
	t.lastServed = ""
}

// resolveRemainingDeadlocks resolves cycles that expired deadlines created in namespaces that
// drainBacklog did not reach (HF-8.2).
func (t *Table) resolveRemainingDeadlocks() {
	var namespaces []string
	for _, r := range t.Queue {
		namespaces = append(namespaces, r.Session.Namespace)
	}
	slices.Sort(namespaces)
	for _, namespace := range slices.Compact(namespaces) {
		if findCycle(t.edges(namespace)) != nil || len(t.newReduction(namespace).stuck()) > 0 {
			t.serve(namespace)
		}
	}
}

// serve runs grantWaiters and adds the namespace to the backlog if the budget ran out.
func (t *Table) serve(namespace string) {
	if item := (workItem{label: namespace}); t.grantWaiters(namespace) && !slices.Contains(t.backlog, item) {
		t.backlog = append(t.backlog, item)
	}
}

// hasWork reports whether a backlog item is pending, or stands for a namespace that has to be served.
func (t *Table) hasWork(e workItem) bool {
	return t.isPending(e) || e == workItem{label: e.namespace()}
}

// isPending reports whether a backlog item refers to an object that still has to be ended.
func (t *Table) isPending(e workItem) bool {
	return e.session != nil || slices.Contains(t.Tombstones, e.tombstone) || slices.Contains(t.Grants, e.grant) ||
		slices.Contains(t.Decided, e.waiter) || e.dropUpTo != 0 && len(t.tombstonesUpTo(e.label, e.dropUpTo)) > 0
}

// grantWaiters grants waiters and resolves deadlocks until neither is possible (HF-8.2). It reports
// whether grantable waiters remain because the budget is exhausted.
func (t *Table) grantWaiters(namespace string) bool {
	for {
		r := find(t.Queue, func(r *Request) bool { return r.Session.Namespace == namespace && t.grantable(r) })
		if r != nil && t.suspension(r, false) != "" {
			r.Suspended = t.suspension(r, false)
		} else if r != nil && t.budget > 0 {
			t.budget--
			t.Queue = drop(t.Queue, r)
			t.finish(r, t.grant(r))
		} else if !t.resolveDeadlock(namespace) {
			if r == nil {
				t.backlog = drop(t.backlog, workItem{label: namespace})
			}
			return r != nil
		}
	}
}

func (t *Table) expire(s *Session, reason string) {
	t.backlog = append(t.backlog, workItem{session: s})
	t.endSession(s, reason, "")
}

// endSession marks a session as ended and adds its waiters and grants to the backlog.
func (t *Table) endSession(s *Session, reason, detail string) {
	t.lastEndSeq++
	s.Ended, s.Detail, s.EndedAt, s.endSeq = reason, detail, t.T, t.lastEndSeq
	outcome := "SESSION_ENDED"
	if reason == "REVOKED" {
		outcome = "REVOKED"
	}
	for _, r := range sorted(t.Queue, byArrival) {
		if r.Session == s {
			t.decide(r, Result{Outcome: outcome, Ended: reason, Detail: detail})
		}
	}
	for _, g := range t.Grants {
		if g.Session == s {
			t.scheduleEnd(g, reason, detail)
		}
	}
}

func (t *Table) emitSessionEnded(s *Session) {
	t.emit(Event{Kind: "session ended", Namespace: s.Namespace, Principal: s.Principal, Owner: Owner{Session: s.ID},
		Result: Result{Ended: s.Ended, Detail: s.Detail}})
}

// decide removes a request from the queue and fixes its outcome. The outcome is emitted when the
// backlog reaches the request or, for a cancelled conversion, its grant.
func (t *Table) decide(r *Request, outcome Result) {
	if slices.Contains(t.Queue, r) {
		t.Queue, t.Decided, r.decided = drop(t.Queue, r), append(t.Decided, r), outcome
		if outcome.Outcome != "CANCELLED" {
			t.backlog = append(t.backlog, workItem{waiter: r})
		}
	}
}

// scheduleEnd marks a grant as ending, cancels its queued conversion and adds it to the backlog.
func (t *Table) scheduleEnd(g *Grant, reason, detail string) {
	if g.Ending != "" {
		return
	}
	g.Ending, g.Detail = reason, detail
	for _, r := range t.Queue {
		if r.Converts == g {
			t.decide(r, Result{Outcome: "CANCELLED", Ended: reason, Detail: detail})
			break
		}
	}
	t.backlog = append(t.backlog, workItem{grant: g})
}

// removeGrant removes an ending grant and leaves a tombstone if required (HF-4.11).
func (t *Table) removeGrant(g *Grant) {
	if r := find(t.Decided, func(r *Request) bool { return r.Converts == g && r.decided.Outcome == "CANCELLED" }); r != nil {
		t.finish(r, r.decided)
	}
	t.leaveTombstone(g)
	t.Grants = drop(t.Grants, g)
	t.endedGrants[g.ID] = Result{Ended: g.Ending, Detail: g.Detail}
	t.emit(Event{Kind: "grant ended", Namespace: g.Session.Namespace, Principal: g.Session.Principal, Owner: g.Owner, Claims: g.Explicit,
		Result: Result{Grant: g.endedInfo(), Ended: g.Ending, Detail: g.Detail}})
	t.failChildren(g)
	t.endImplicit(g.Session, g.Ending, g.Detail)
}

// endImplicit ends an implicit session that has no grants or requests left (HF-4.12).
func (t *Table) endImplicit(s *Session, reason, detail string) {
	if s.Implicit && s.Ended == "" && t.isEmpty(s) {
		t.endSession(s, reason, detail)
		t.emitSessionEnded(s)
	}
}

// finish emits and stores the final outcome of a waiter.
func (t *Table) finish(r *Request, outcome Result) {
	t.Queue, t.Decided = drop(t.Queue, r), drop(t.Decided, r)
	t.emitRequestEvent(r, "outcome", outcome)
	r.Final = t.storeResult(r.Session, r.ID, r.Command, outcome)
}

// storeResult adds a deduplication entry (HF-7.2) and ends the session if it is implicit and empty.
func (t *Table) storeResult(s *Session, request uint64, c Command, r Result) Result {
	r.At = t.at
	if request != 0 {
		s.Dedup = append(s.Dedup, DedupEntry{request, c.Kind, digest(c), Result{First: t.at.Entry, Outcome: r.Outcome, Quota: r.Quota, Cause: r.Cause,
			Rejection: r.Rejection, Ended: r.Ended, Detail: r.Detail, Grant: GrantInfo{ID: r.Grant.ID, Token: r.Grant.Token}}})
	}
	if len(s.Dedup) > t.tuning.DedupEntries {
		s.Floor = max(s.Floor, s.Dedup[0].Request)
		s.Dedup = slices.Clone(s.Dedup[1:])
	}
	t.endImplicit(s, "CLOSED", "")
	return r
}

// emitRequestEvent emits an event of the given kind for r.
func (t *Table) emitRequestEvent(r *Request, kind string, result Result) {
	e := Event{Kind: kind, Owner: r.Owner, Namespace: r.Session.Namespace, Principal: r.Session.Principal, Request: r.ID,
		Claims: r.Explicit(), Result: result}
	if r.Converts != nil {
		e.Converts, e.Claims = r.Converts.ID, []Claim{{Name: r.Converts.convertedName(r.Command), Mode: r.Command.Mode}}
	}
	if kind == "queued" || kind == "outcome" {
		e.Arrival = r.Arrival
	} else {
		e.Converts, e.Result.Outcome = 0, "" // reported in the command's result instead
	}
	t.emit(e)
}

func (t *Table) emit(e Event) {
	e.Result.At, e.Result.Blockers, e.Result.BlockersTotal = t.at, nil, 0
	t.events = append(t.events, e)
}

// digest returns a string that is equal for a command and its retries (HF-7.1).
func digest(c Command) string {
	c.Groups = nil
	c.Cached, c.Provisional = false, false
	c.Declaration.Claims = sorted(c.Declaration.Claims, byName)
	c.Namespace = "" // only used to select the session
	c.Principal, c.Session, c.Request, c.Acked, c.Claims = "", 0, 0, 0, sorted(c.Claims, byName)
	return fmt.Sprintf("%#v", c)
}

func byName(a, b Claim) int { return strings.Compare(a.Name, b.Name) }

func byArrival(a, b *Request) int { return a.Arrival.compare(b.Arrival) }
