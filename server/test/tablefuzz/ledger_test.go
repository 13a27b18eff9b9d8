package tablefuzz

import (
	"cmp"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
)

// ledger is what the clients know from results and events. It checks that every wait and every grant starts and
// ends exactly once, and that fencing tokens increase.
type ledger struct {
	sessions    []*session // in order of opening, including ended ones
	grants      []*grant
	endedGrants []*grant
	waiters     []*waiter
	lastToken   lockcmd.Token
}

type session struct {
	id                   lockcmd.SessionID
	principal, namespace string
	lastRequest          uint64
	ended                bool
}

type grant struct {
	id      lockcmd.GrantID
	session *session
	owner   string
	token   lockcmd.Token
	claims  []lockcmd.Claim
}

type waiter struct {
	arrival lockcmd.Index
	session *session
	owner   string
	request uint64

	enclosing []lockcmd.GrantID // of an acquire; views list only its parents
}

// session returns a known session, or else one with the ID 0.
func (l *ledger) session(id lockcmd.SessionID) *session {
	for _, s := range l.sessions {
		if s.id == id {
			return s
		}
	}
	return &session{principal: alice}
}

func (l *ledger) noteSession(id lockcmd.SessionID, principal, namespace string) *session {
	s := l.session(id)
	if s.id == 0 {
		s.id, s.principal, s.namespace, s.lastRequest = id, principal, namespace, 1
		l.sessions = append(l.sessions, s)
	}
	return s
}

func (l *ledger) record(table locktable.Table, commands []lockcmd.Command, effects *lockcmd.Effects) {
	for i, r := range effects.Results {
		if r.Outcome == lockcmd.OutcomeNone || (r.Outcome == lockcmd.Rejected) != (r.Rejection != lockcmd.NoRejection) {
			failf("%s has the result %s", describe(commands[i]), describe(r))
		}
		if principal, namespace, known := view.SessionOwner(table, r.Session); known {
			l.noteSession(r.Session, principal, namespace)
		}
	}
	for i := range effects.Events {
		if e := &effects.Events[i]; e.Kind != lockcmd.EventDeadlock {
			l.recordEvent(l.noteSession(e.Session, e.Principal, e.Namespace), e)
		}
	}
	for i, r := range effects.Results {
		at := slices.IndexFunc(l.waiters, func(w *waiter) bool { return w.arrival == r.Arrival })
		if c, ok := commands[i].(*lockcmd.Acquire); ok && r.Outcome == lockcmd.Queued && at >= 0 {
			l.noteEnclosing(l.waiters[at], c.Enclosing)
		}
	}
	if status := table.Status(); !effects.Backlog && (status.Grants != len(l.grants) || status.Waiting != len(l.waiters)) {
		failf("the table has %d grants and %d waiters, but the events leave %d and %d", status.Grants, status.Waiting, len(l.grants), len(l.waiters))
	}
}

// noteEnclosing records the listed grants that the table does not ignore (HF-5.5).
func (l *ledger) noteEnclosing(w *waiter, refs []lockcmd.GrantRef) {
	for _, g := range l.grants {
		isListed := slices.ContainsFunc(refs, func(ref lockcmd.GrantRef) bool {
			return ref.Grant == g.id && cmp.Or(ref.Session, w.session.id) == g.session.id
		})
		if isListed && g.session.principal == w.session.principal && g.session.namespace == w.session.namespace {
			w.enclosing = append(w.enclosing, g.id)
		}
	}
}

func (l *ledger) recordEvent(s *session, e *lockcmd.Event) {
	held := slices.IndexFunc(l.grants, func(g *grant) bool { return g.id == e.Grant.ID })
	switch e.Kind {
	case lockcmd.EventSessionEnded:
		if s.ended {
			failf("a session ended twice: %s", describe(e))
		}
		s.ended = true
	case lockcmd.EventQueued:
		l.waiters = append(l.waiters, &waiter{arrival: e.Arrival, session: s, owner: e.Owner, request: e.Request})
	case lockcmd.EventOutcome:
		i := slices.IndexFunc(l.waiters, func(w *waiter) bool { return w.arrival == e.Arrival })
		if i < 0 {
			failf("a request that was not waiting has an outcome: %s", describe(e))
		}
		l.waiters = slices.Delete(l.waiters, i, i+1)
	case lockcmd.EventGrantEnded:
		if held < 0 {
			failf("a grant that was not held has ended: %s", describe(e))
		}
		l.endedGrants = append(l.endedGrants, l.grants[held])
		l.grants = slices.Delete(l.grants, held, held+1)
	}
	if e.Kind != lockcmd.EventGranted && e.Kind != lockcmd.EventConverted && e.Outcome != lockcmd.Granted {
		return
	}
	if s.ended {
		failf("an ended session received a grant: %s", describe(e))
	}
	if held < 0 {
		held, l.grants = len(l.grants), append(l.grants, &grant{id: e.Grant.ID, session: s, owner: e.Owner})
	}
	g := l.grants[held]
	isInherited := g.token == 0 && len(e.Grant.Parents) > 0 // HF-5.4
	if e.Grant.Token != g.token && e.Grant.Token <= l.lastToken && !isInherited {
		failf("a fencing token is not above %d: %s", l.lastToken, describe(e))
	}
	g.token, g.claims, l.lastToken = e.Grant.Token, slices.Clone(e.Grant.Claims), max(l.lastToken, e.Grant.Token)
}
