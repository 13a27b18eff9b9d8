package model

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

type (
	// Session is a live session or the retained record of an ended one. A Session with ID 0 records
	// a nonce that was cancelled before its acquire arrived (HF-4.9).
	Session struct {
		ID                                                             uint64
		Namespace, Principal, Nonce, Metadata, Ended, Detail, contents string
		TTL, Deadline, Since, EndedAt                                  Millis
		Implicit                                                       bool   // HF-4.12
		Floor, ending                                                  uint64 // endSeq orders ended sessions
		Kept                                                           []Answer
	}
	// DedupEntry is the stored result of a request (HF-7.2).
	Answer struct {
		Request        uint64
		kind, contents string
		Result         Result
	}
	// Grant is a set of claims held by an owner. Claims includes implied claims. Ending is the end
	// reason while the grant awaits removal (HF-2.3a), and empty before that.
	Grant struct {
		ID, Token                    int64
		Session                      *Session
		Owner                        Owner
		Named, Claims                []Claim
		Depth                        uint32
		Lease, LeaseAt, MaxAt, Since Millis
		Delay                        Millis
		Metadata, Ending, Detail     string
		Parents                      []int64 // HF-5.4
	}
	// Tombstone blocks the claims of an uncleanly ended grant during its lock delay (HF-4.11).
	Tombstone struct {
		ID        int64
		Namespace string
		Claims    []Claim
		Until     Millis
	}
	// Request is a waiting acquire or conversion.
	Request struct {
		Session        *Session
		Owner          Owner
		ID             uint64
		Arrival        Index
		Command        Command
		Claims         []Claim // includes implied claims
		Pure, AtLimit  bool    // HF-4.4
		Passed         map[Index]bool
		LimitAt        Millis
		Converts       *Grant
		Parents        []int64 // HF-5.4
		verdict, Final Result  // the outcome before and after it is emitted
	}
	// Deadlock describes a resolved deadlock (HF-8.5).
	Deadlock struct {
		At        Index
		Time      Millis
		Namespace string
		Cycle     []Step
		Victim    Index
	}
	// workItem is a deadline or a backlog entry. At most one pointer is set, to the object to end.
	// If none is set, the item stands for a namespace that still has grantable waiters.
	end struct {
		at        Millis
		kind      int
		id        int64
		session   *Session
		grant     *Grant
		tombstone *Tombstone
		wait      *Request
		word      string // end reason of a grant, or the namespace
	}
	// Table is the state of the model. T is the cluster time and Counter the fencing token counter.
	// A Table is not safe for concurrent use.
	Table struct {
		T, Counter  int64
		Cluster     string
		Epoch       uint32
		LastSession uint64
		SessionKey  uint64
		Limits      Limits
		MemoryFull  bool
		Sessions    []*Session // sorted by ID
		Grants      []*Grant   // sorted by ID
		Tombstones  []*Tombstone
		Order       []*Request // wait queues of all namespaces, interleaved
		Decided     []*Request // removed from Queue, outcome not emitted yet
		Deadlocks   []Deadlock
		tuning      Tuning
		backlog     []end
		gone        map[int64]Result // end reasons by grant ID
		at          Index
		left        int // units of work left in the current batch
		endings     uint64
		changed     bool // the current command may have unblocked waiters
		busy        bool // the previous batch left unfinished work
		events      []Event
	}
)

// New returns an empty table.
func New(tuning Tuning) *Table {
	return &Table{tuning: tuning, gone: map[int64]Result{}, Limits: Limits{100_000, 100_000, 100_000}}
}

// Apply applies a batch in the order defined by HF-2.8 and returns its results and events.
func (t *Table) Apply(b Batch) (fx Effects) {
	t.T, t.at, t.left, t.events = max(t.T, b.Stamp), Index{Entry: b.Index}, t.tuning.Work, nil
	for _, c := range b.Commands {
		if s := t.named(c); s != nil && s.Ended == "" && s.Principal == c.Principal && c.Kind != "RevokeSession" {
			s.Deadline = max(s.Deadline, t.T+s.TTL)
			g, known := t.held(s, c.Grant), s.kept(c.Request) != nil || t.waiting(s, c.Request) != nil
			if c.Kind == "Renew" && g != nil && (c.Request == 0 || c.Request > max(s.Floor, c.Acked) && !known) {
				g.renew(t.T)
			}
		}
	}
	t.Sessions = without(t.Sessions, t.forgotten)
	t.passDeadlines()
	t.work()
	t.resolveRest()
	for i, c := range b.Commands {
		t.at.Offset = uint32(i)
		fx.Results = append(fx.Results, t.command(c))
	}
	fx.Time, fx.Events = t.T, t.events
	t.busy = slices.ContainsFunc(t.backlog, t.real) || slices.ContainsFunc(t.Order, t.grantable)
	fx.Backlog = t.busy
	return fx
}

// canEvict reports whether the record of an ended session can be discarded: its cleanup is
// complete, and it is 10 minutes old or beyond the retention limit (HF-2.3).
func (t *Table) forgotten(s *Session) bool {
	untold := slices.ContainsFunc(t.backlog, func(e end) bool { return e.session == s })
	return s.Ended != "" && (t.T >= s.EndedAt+600_000 || t.crowdedOut(s)) && t.empty(s) && !untold
}

// beyondRetentionLimit reports whether at least Tuning.Sessions sessions ended after s. Cancelled
// nonces are counted separately. The limit does not apply while there is a backlog.
func (t *Table) crowdedOut(s *Session) bool {
	return !t.busy && len(t.Sessions) > t.tuning.Sessions && t.tuning.Sessions <= len(without(t.Sessions, func(o *Session) bool {
		return o.Ended == "" || (o.ID == 0) != (s.ID == 0) || o.ending <= s.ending
	}))
}

// isEmpty reports whether a session has no grants and no pending requests.
func (t *Table) empty(s *Session) bool {
	return !slices.ContainsFunc(t.Grants, func(g *Grant) bool { return g.Session == s }) &&
		!slices.ContainsFunc(slices.Concat(t.Order, t.Decided), func(r *Request) bool { return r.Session == s })
}

// expireDeadlines applies every deadline that T has reached (HF-2.3a), ordered by time, kind and ID
// (HF-2.8).
func (t *Table) passDeadlines() {
	var due []end
	for _, s := range t.Sessions {
		if s.Ended == "" {
			due = append(due, end{at: s.Deadline, id: int64(s.ID), session: s})
		}
	}
	for _, g := range t.Grants {
		due = append(due, end{at: g.LeaseAt, kind: 1, id: g.ID, grant: g, word: "LEASE_EXPIRED"},
			end{at: g.MaxAt, kind: 2, id: g.ID, grant: g, word: "MAX_HOLD_REACHED"})
	}
	for _, g := range t.Tombstones {
		if !slices.ContainsFunc(t.backlog, func(e end) bool { return e.tombstone == g }) {
			due = append(due, end{at: g.Until, kind: 3, id: g.ID, tombstone: g})
		}
	}
	for _, r := range sorted(t.Order, byArrival) {
		due = append(due, end{at: r.LimitAt, kind: 4, wait: r})
	}
	due = without(due, func(e end) bool { return e.at == 0 || e.at > t.T })
	for _, e := range sorted(due, func(a, b end) int {
		return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.kind, b.kind), cmp.Compare(a.id, b.id))
	}) {
		switch {
		case e.session != nil:
			t.expire(e.session, "SESSION_EXPIRED")
		case e.grant != nil:
			t.endLater(e.grant, e.word, "")
		case e.tombstone != nil:
			t.backlog = append(t.backlog, e)
		case e.wait != nil:
			t.decide(e.wait, Result{Outcome: "WAIT_LIMIT_REACHED"})
		}
	}
}

// drainBacklog processes backlog items while budget remains, granting waiters after each item.
func (t *Table) work() {
	for len(t.backlog) > 0 && t.left > 0 {
		e := t.backlog[0]
		t.backlog = t.backlog[1:]
		namespace := e.word
		if t.real(e) {
			t.left--
			switch {
			case e.session != nil:
				namespace = e.session.Namespace
				t.sessionEnded(e.session)
			case e.wait != nil:
				namespace = e.wait.Session.Namespace
				t.finish(e.wait, e.wait.verdict)
			case e.grant != nil:
				namespace = e.grant.Session.Namespace
				t.endNow(e.grant)
			case e.tombstone != nil:
				namespace = e.tombstone.Namespace
				t.Tombstones = drop(t.Tombstones, e.tombstone)
			}
		}
		if t.settle(namespace) {
			t.backlog = slices.Insert(drop(t.backlog, end{word: namespace}), 0, end{word: namespace})
		}
	}
}

// resolveRemainingDeadlocks resolves cycles that expired deadlines created in namespaces that
// drainBacklog did not reach (HF-8.2).
func (t *Table) resolveRest() {
	var namespaces []string
	for _, r := range t.Order {
		namespaces = append(namespaces, r.Session.Namespace)
	}
	slices.Sort(namespaces)
	for _, namespace := range slices.Compact(namespaces) {
		if cycle(t.edges(namespace)) != nil {
			t.serve(namespace)
		}
	}
}

// serve runs grantWaiters and adds the namespace to the backlog if the budget ran out.
func (t *Table) serve(namespace string) {
	if owed := (end{word: namespace}); t.settle(namespace) && !slices.Contains(t.backlog, owed) {
		t.backlog = append(t.backlog, owed)
	}
}

// isPending reports whether a backlog item refers to an object that still has to be ended.
func (t *Table) real(e end) bool {
	return e.session != nil || e.tombstone != nil || slices.Contains(t.Grants, e.grant) || slices.Contains(t.Decided, e.wait)
}

// grantWaiters grants waiters and resolves deadlocks until neither is possible (HF-8.2). It reports
// whether grantable waiters remain because the budget is exhausted.
func (t *Table) settle(namespace string) bool {
	for {
		r := find(t.Order, func(r *Request) bool { return r.Session.Namespace == namespace && t.grantable(r) })
		if r != nil && t.left > 0 {
			t.left--
			t.Order = drop(t.Order, r)
			t.finish(r, t.grant(r))
		} else if !t.resolve(namespace) {
			if r == nil {
				t.backlog = drop(t.backlog, end{word: namespace})
			}
			return r != nil
		}
	}
}

func (t *Table) expire(s *Session, reason string) {
	t.backlog = append(t.backlog, end{session: s})
	t.endSession(s, reason, "")
}

// endSession marks a session as ended and adds its waiters and grants to the backlog.
func (t *Table) endSession(s *Session, reason, detail string) {
	t.endings++
	s.Ended, s.Detail, s.EndedAt, s.ending = reason, detail, t.T, t.endings
	outcome := "SESSION_ENDED"
	if reason == "REVOKED" {
		outcome = "REVOKED"
	}
	for _, r := range sorted(t.Order, byArrival) {
		if r.Session == s {
			t.decide(r, Result{Outcome: outcome, Ended: reason, Detail: detail})
		}
	}
	for _, g := range t.Grants {
		if g.Session == s {
			t.endLater(g, reason, detail)
		}
	}
}

func (t *Table) sessionEnded(s *Session) {
	t.event(Event{Kind: "session ended", Namespace: s.Namespace, Owner: Owner{Session: s.ID},
		Result: Result{Ended: s.Ended, Detail: s.Detail}})
}

// decide removes a request from the queue and fixes its outcome. The outcome is emitted when the
// backlog reaches the request or, for a cancelled conversion, its grant.
func (t *Table) decide(r *Request, verdict Result) {
	if slices.Contains(t.Order, r) {
		t.Order, t.Decided, r.verdict = drop(t.Order, r), append(t.Decided, r), verdict
		if verdict.Outcome != "CANCELLED" {
			t.backlog = append(t.backlog, end{wait: r})
		}
	}
}

// scheduleEnd marks a grant as ending, cancels its queued conversion and adds it to the backlog.
func (t *Table) endLater(g *Grant, reason, detail string) {
	if g.Ending != "" {
		return
	}
	g.Ending, g.Detail = reason, detail
	for _, r := range t.Order {
		if r.Converts == g {
			t.decide(r, Result{Outcome: "CANCELLED", Ended: reason, Detail: detail})
			break
		}
	}
	t.backlog = append(t.backlog, end{grant: g})
}

// removeGrant removes an ending grant and leaves a tombstone if required (HF-4.11).
func (t *Table) endNow(g *Grant) {
	if r := find(t.Decided, func(r *Request) bool { return r.Converts == g && r.verdict.Outcome == "CANCELLED" }); r != nil {
		t.finish(r, r.verdict)
	}
	if g.Delay > 0 && g.Ending != "RELEASED" && g.Ending != "CLOSED" {
		t.Tombstones = sorted(append(t.Tombstones, &Tombstone{g.ID, g.Session.Namespace, g.Claims, t.T + g.Delay}),
			func(a, b *Tombstone) int { return cmp.Compare(a.ID, b.ID) })
	}
	t.Grants = drop(t.Grants, g)
	t.gone[g.ID] = Result{Ended: g.Ending, Detail: g.Detail}
	t.event(Event{Kind: "grant ended", Namespace: g.Session.Namespace, Owner: g.Owner, Claims: g.Named,
		Result: Result{Grant: g.was(), Ended: g.Ending, Detail: g.Detail}})
	t.endImplicit(g.Session, g.Ending, g.Detail)
}

// endImplicit ends an implicit session that has no grants or requests left (HF-4.12).
func (t *Table) endImplicit(s *Session, reason, detail string) {
	if s.Implicit && s.Ended == "" && t.empty(s) {
		t.endSession(s, reason, detail)
		t.sessionEnded(s)
	}
}

// finish emits and stores the final outcome of a waiter.
func (t *Table) finish(r *Request, outcome Result) {
	t.Order, t.Decided = drop(t.Order, r), drop(t.Decided, r)
	t.tell(r, "outcome", outcome)
	r.Final = t.keep(r.Session, r.ID, r.Command, outcome)
}

// storeResult adds a deduplication entry (HF-7.2) and ends the session if it is implicit and empty.
func (t *Table) keep(s *Session, request uint64, c Command, r Result) Result {
	r.At = t.at
	if request != 0 {
		s.Kept = append(s.Kept, Answer{request, c.Kind, contents(c), Result{First: t.at.Entry, Outcome: r.Outcome,
			Refusal: r.Refusal, Ended: r.Ended, Detail: r.Detail, Grant: GrantInfo{ID: r.Grant.ID, Token: r.Grant.Token}}})
	}
	if len(s.Kept) > t.tuning.Answers {
		s.Floor = max(s.Floor, s.Kept[0].Request)
		s.Kept = slices.Clone(s.Kept[1:])
	}
	t.endImplicit(s, "CLOSED", "")
	return r
}

// emitRequestEvent emits an event of the given kind for r.
func (t *Table) tell(r *Request, kind string, result Result) {
	e := Event{Kind: kind, Owner: r.Owner, Namespace: r.Session.Namespace, Request: r.ID,
		Claims: sorted(r.Command.Claims, byName), Result: result}
	if r.Converts != nil {
		e.Converts, e.Claims = r.Converts.ID, []Claim{{r.Converts.claim(r.Command), r.Command.Mode}}
	}
	if kind == "queued" || kind == "outcome" {
		e.Arrival = r.Arrival
	} else {
		e.Converts, e.Result.Outcome = 0, "" // reported in the command's result instead
	}
	t.event(e)
}

func (t *Table) event(e Event) {
	e.Result.At, e.Result.Blockers, e.Result.BlockersTotal = t.at, nil, 0
	t.events = append(t.events, e)
}

// digest returns a string that is equal for a command and its retries (HF-7.1).
func contents(c Command) string {
	c.Namespace = "" // only used to select the session
	c.Principal, c.Session, c.Request, c.Acked, c.Claims = "", 0, 0, 0, sorted(c.Claims, byName)
	return fmt.Sprintf("%#v", c)
}

func byName(a, b Claim) int { return strings.Compare(a.Name, b.Name) }

func byArrival(a, b *Request) int { return a.Arrival.compare(b.Arrival) }
