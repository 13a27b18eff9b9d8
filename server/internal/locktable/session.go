package locktable

import (
	"iter"
	"math"
	"sort"
	"strings"
)

// openSession opens a session, or finds it by its nonce (HF-2.1, HF-7.4).
func (t *Table) openSession(c *OpenSession) {
	key := c.nonceKey()
	digest := t.digest(c)
	if n := t.nonces[key]; c.Nonce != "" && n != nil {
		s := t.sessions[n.session]
		if s.alive() {
			t.raise(s)
		}
		t.sessionIs(s)
		switch {
		case n.digest != digest:
			t.refuse(RequestIDReused)
		case !s.alive():
			t.sessionEnded(s)
		default:
			t.result.TTL = s.ttl
			t.done()
		}
		return
	}
	if !t.mayOpen(c.Principal) {
		return
	}
	s := t.newSession(c.Principal, c.Namespace, c.TTL, c.Metadata, c.Nonce)
	s.deadline = t.g.time + c.TTL
	t.deadlines.set(&s.timer, s.deadline)
	if c.Nonce != "" {
		t.remember(key, s, digest)
	}
	t.sessionIs(s)
	t.result.TTL = s.ttl
	t.done()
}

func (t *Table) newSession(principal, namespace string, ttl Millis, metadata, nonce string) *session {
	t.g.lastSession++
	s := &session{
		id: t.NthSessionID(t.g.lastSession), principal: strings.Clone(principal), namespace: t.space(namespace).name,
		metadata: strings.Clone(metadata), nonce: strings.Clone(nonce), ttl: ttl, openedAt: t.g.time,
	}
	t.attachSession(s)
	t.es.add(s)
	return s
}

// attachSession sets what is derived of a session.
func (t *Table) attachSession(s *session) {
	s.space = t.space(s.namespace)
	s.space.sessions++
	s.waits.links = func(r *request) *links[*request] { return &r.mine }
	s.timer = timer{kind: sessionTimer, id: Index{Entry: uint64(s.id)}}
	t.sessions[s.id] = s
	if s.alive() {
		t.principals[s.principal]++
	}
}

// raise renews a session that lives: its deadline is never lowered by this (HF-2.2).
func (t *Table) raise(s *session) {
	if deadline := t.g.time + s.ttl; deadline > s.deadline {
		t.es.touch(s.node())
		s.deadline = deadline // the timer follows when it goes off
	}
}

// sessionIs says in the result which session it is about.
func (t *Table) sessionIs(s *session) {
	t.result.Session = s.id
	if s.alive() {
		t.result.SessionDeadline = s.deadline
	}
}

func (t *Table) sessionEnded(s *session) {
	t.refuse(SessionExpired)
	t.result.Ended, t.result.Detail = s.ended, s.detail
}

// named finds the session that a command names, renews it, and refuses the command if the session
// does not live or is somebody else's (HF-2.2, HF-2.3).
func (t *Table) named(id SessionID, principal string) *session {
	s := t.session(id)
	switch {
	case s == nil:
		t.refuse(SessionNotFound)
		t.result.Session = id
		return nil
	case s.principal != principal:
		t.refuse(PermissionDenied)
		t.result.Session = id
		return nil
	}
	if s.alive() {
		t.raise(s)
	}
	t.sessionIs(s)
	if !s.alive() {
		t.sessionEnded(s)
		return nil
	}
	return s
}

// inNamespace reports whether s exists and is in the namespace that a command expects. An empty
// namespace matches any.
func (s *session) inNamespace(namespace string) bool {
	return s != nil && (namespace == "" || namespace == s.namespace)
}

// namedIn is like named, but treats a session of another namespace as unknown (HF-5.3).
func (t *Table) namedIn(namespace string, c *Caller) *session {
	if !t.session(c.Session).inNamespace(namespace) {
		t.refuse(SessionNotFound)
		t.result.Session = c.Session
		return nil
	}
	return t.named(c.Session, c.Principal)
}

func (t *Table) renewSession(c *RenewSession) {
	if s := t.named(c.Session, c.Principal); s != nil {
		t.acknowledge(s, c.Acked)
		t.done()
	}
}

// closeSession ends a session on behalf of its client (HF-2.3).
func (t *Table) closeSession(c *CloseSession) {
	s := t.named(c.Session, c.Principal)
	if s == nil {
		return
	}
	why := Closed
	if c.Abandon {
		why = Abandoned
	}
	t.endByCommand(s, why, "")
}

// revokeSession ends a session on behalf of an operator.
func (t *Table) revokeSession(c *RevokeSession) {
	s := t.sessions[c.Session]
	t.result.Session = c.Session
	switch {
	case !s.inNamespace(c.Namespace):
		t.refuse(SessionNotFound)
	case !s.alive():
		t.sessionEnded(s)
	default:
		t.endByCommand(s, RevokedByOperator, strings.Clone(c.Reason))
	}
}

// endByCommand ends a session; what follows from it comes after what is in the backlog already.
func (t *Table) endByCommand(s *session, why EndReason, detail string) {
	t.done()
	t.endSession(s, why, detail)
	t.announceEnd(s)
	t.result.SessionDeadline = 0
	t.putOff(&backlogItem{kind: endSession, session: s.id, announced: true})
	t.settleCommand(s.space)
}

// endSession lets the end of a session take hold: from now on no command of it has effect, its
// waits are in neither order nor graph, and its grants only exclude others (HF-2.3, HF-2.3a). That
// its waits and grants end follows from the backlog.
func (t *Table) endSession(s *session, why EndReason, detail string) {
	t.es.touch(s.node())
	s.ended, s.detail, s.endedAt = why, detail, t.g.time
	t.deadlines.remove(&s.timer)
	t.principals[s.principal]--
	if t.principals[s.principal] == 0 {
		delete(t.principals, s.principal)
	}
	outcome := SessionEnded
	if why == RevokedByOperator {
		outcome = Revoked
	}
	for r := s.waits.first; r != nil; r = r.mine.next {
		if r.inOrder() {
			t.decide(r, outcome, why, detail)
		}
	}
	if last := t.forgetting.all(); len(last) > 0 {
		s.endedSeq = last[len(last)-1].endedSeq + 1
	}
	t.forgetting.push(s)
	if !s.implicit && s.kept.size > 0 {
		t.emptying.push(s)
	}
}

func (t *Table) announceEnd(s *session) {
	t.emit(Event{Kind: EventSessionEnded, Namespace: s.namespace, Session: s.id, Ended: s.ended, Detail: s.detail})
}

// endImplicit ends an implicit session with its grant or another final outcome (HF-4.12).
func (t *Table) endImplicit(s *session, why EndReason, detail string) {
	if !s.implicit || !s.alive() || s.grants.size > 0 || s.waits.size > 0 {
		return
	}
	t.endSession(s, why, detail)
	t.announceEnd(s)
}

// forget drops sessions and nonces whose time of memory has passed, or after which too many others ended. A session
// with an end in the backlog is remembered until that has been carried out.
func (t *Table) forget() {
	most := t.tuning.RetainedSessions
	if t.hasBacklog() { // many have just ended
		most = math.MaxInt
	}
	var stuck []*session
	for t.forgetting.len() > 0 {
		s := t.forgetting.all()[0]
		if s.endedAt+memory > t.g.time && t.forgetting.len() <= most {
			break
		}
		t.forgetting.pop()
		if s.item != nil && !t.isVoid(s.item) || s.waits.size > 0 || s.grants.size > 0 {
			stuck = append(stuck, s)
			continue
		}
		t.dropAnswers(s)
		if s.nonce != "" {
			key := nonceKey{acquire: s.implicit, principal: s.principal, namespace: s.namespace, nonce: s.nonce}
			if n := t.nonces[key]; n != nil {
				delete(t.nonces, key)
				t.es.drop(n)
			}
		}
		delete(t.sessions, s.id)
		t.es.drop(s)
		s.space.sessions--
		s.space.tidy()
	}
	if stuck != nil {
		t.forgetting.items = append(stuck, t.forgetting.all()...)
		t.forgetting.head = 0
	}
	for t.fading.len() > 0 && (t.fading.all()[0].until <= t.g.time || t.fading.len() > most) {
		n := t.fading.pop()
		delete(t.nonces, n.nonceKey)
		t.es.drop(n)
	}
}

func (t *Table) sessionsByID() []*session {
	all := make([]*session, 0, len(t.sessions))
	for _, s := range t.sessions {
		all = append(all, s)
	}
	sort.Slice(all, func(i, j int) bool { return all[i].id < all[j].id })
	return all
}

// eachGrant goes through the grants of a session, by id, ending ones too.
func (s *session) eachGrant() iter.Seq[*grant] {
	return func(yield func(*grant) bool) {
		grants := &s.space.t.es.grants
		for n := s.grants.first; n != 0; {
			g := grants.at(n)
			n = g.links.next
			if !yield(g) {
				return
			}
		}
	}
}

// session finds the session that a command names; commands of one session often come together.
func (t *Table) session(id SessionID) *session {
	if s := t.recent; s != nil && s.id == id && !s.gone {
		return s
	}
	s := t.sessions[id]
	if s != nil {
		t.recent = s
	}
	return s
}
