package locktable

import (
	"iter"
	"math"
	"sort"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/list"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// openSession opens a session, or returns the one that was opened with the same nonce (HF-2.1,
// HF-7.4).
func (t *Table) openSession(c *lockcmd.OpenSession) {
	key := openSessionNonce(c)
	digest := t.digest(c)
	if n := t.nonces[key]; c.Nonce != "" && n != nil {
		s := t.sessions[n.session]
		if s.alive() {
			t.extendSession(s)
		}
		t.setResultSession(s)
		switch {
		case n.digest != digest:
			t.reject(lockcmd.RequestIDReused)
		case !s.alive():
			t.rejectExpired(s)
		default:
			t.result.TTL = s.ttl
			t.succeed()
		}
		return
	}
	need := lockcmd.Usage{Sessions: 1, Bytes: sessionBytes(c.Namespace, c.Principal, c.Metadata, c.Nonce)}
	if !t.requireNamespace(c, c.Namespace) || !t.checkOpenQuotas(c.Namespace, c.Principal, need) {
		return
	}
	s := t.newSession(c.Principal, c.Namespace, c.TTL, c.Metadata, c.Nonce)
	s.deadline = t.globals.time + c.TTL
	t.deadlines.set(&s.timer, s.deadline)
	if c.Nonce != "" {
		t.recordNonce(key, s, digest)
	}
	t.setResultSession(s)
	t.result.TTL = s.ttl
	t.succeed()
}

func (t *Table) newSession(principal, namespace string, ttl lockcmd.Millis, metadata, nonce string) *session {
	t.globals.sessionsOpened++
	t.meter.add(2 * entitySteps)
	s := &session{
		id: t.NthSessionID(t.globals.sessionsOpened), principal: strings.Clone(principal), namespace: t.ensureNamespace(namespace).name,
		metadata: strings.Clone(metadata), nonce: strings.Clone(nonce), ttl: ttl, openedAt: t.globals.time,
	}
	t.attachSession(s)
	t.store.add(s)
	return s
}

// attachSession initializes a session's derived state and indexes it.
func (t *Table) attachSession(s *session) {
	s.ns = t.ensureNamespace(s.namespace)
	s.ns.sessions++
	s.waits.LinksOf = func(r *request) *list.Links[*request] { return &r.sessionLinks }
	s.timer = timer{kind: sessionTimer, id: lockcmd.Index{Entry: uint64(s.id)}}
	t.sessions[s.id] = s
	s.tenant = t.ensureTenant(s.namespace, s.principal)
	s.tenant.chargeBytes(s.bytes())
	if s.alive() {
		s.tenant.charge(lockcmd.Usage{Sessions: 1})
	}
}

// extendSession moves a live session's deadline to one TTL from now, unless it is already later
// (HF-2.2).
func (t *Table) extendSession(s *session) {
	if deadline := t.globals.time + s.ttl; deadline > s.deadline {
		t.store.touch(s.header())
		s.deadline = deadline // fireTimer reschedules the timer lazily
	}
}

// setResultSession stores the session's ID and namespace in the result, and its deadline if it is alive.
func (t *Table) setResultSession(s *session) {
	t.result.Session, t.result.Namespace = s.id, s.namespace
	if s.alive() {
		t.result.SessionDeadline = s.deadline
	}
}

func (t *Table) rejectExpired(s *session) {
	t.reject(lockcmd.SessionExpired)
	t.result.Ended, t.result.Detail = s.ended, s.detail
}

// authorize returns and renews the session of a command. If the session is unknown, has ended or
// belongs to another principal, it rejects the command and returns nil (HF-2.2, HF-2.3).
func (t *Table) authorize(id lockcmd.SessionID, principal string) *session {
	s := t.session(id)
	switch {
	case s == nil:
		t.reject(lockcmd.SessionNotFound)
		t.result.Session = id
		t.examineUnknownSession(id)
		return nil
	case s.principal != principal:
		t.reject(lockcmd.PermissionDenied)
		t.result.Session = id
		return nil
	}
	if s.alive() {
		t.extendSession(s)
	}
	t.setResultSession(s)
	if !s.alive() {
		t.rejectExpired(s)
		return nil
	}
	return s
}

// inNamespace reports whether s exists and is in the namespace that a command expects. An empty
// namespace matches any.
func (s *session) inNamespace(namespace string) bool {
	return s != nil && (namespace == "" || namespace == s.namespace)
}

// authorizeIn is like authorize, but treats a session in another namespace as unknown (HF-5.3).
// The result for another principal's session does not depend on the namespace, which it would reveal.
func (t *Table) authorizeIn(namespace string, c *lockcmd.Caller) *session {
	if s := t.session(c.Session); s != nil && s.principal == c.Principal && !s.inNamespace(namespace) {
		t.reject(lockcmd.SessionNotFound)
		t.result.Session = c.Session
		return nil
	}
	return t.authorize(c.Session, c.Principal)
}

func (t *Table) renewSession(c *lockcmd.RenewSession) {
	if s := t.authorize(c.Session, c.Principal); s != nil {
		if !t.isThrottled() { // the client repeats the acknowledgement in later commands
			t.acknowledge(s, c.Acked)
		}
		t.succeed()
	}
}

// closeSession ends a session on behalf of its client (HF-2.3).
func (t *Table) closeSession(c *lockcmd.CloseSession) {
	s := t.authorize(c.Session, c.Principal)
	if s == nil {
		return
	}
	reason := lockcmd.Closed
	if c.Abandon {
		reason = lockcmd.Abandoned
	}
	t.endByCommand(s, reason, "")
}

// revokeSession ends a session on behalf of an operator.
func (t *Table) revokeSession(c *lockcmd.RevokeSession) {
	s := t.sessions[c.Session]
	t.result.Session = c.Session
	switch {
	case !s.inNamespace(c.Namespace):
		if t.requireRevokeAll(c, c.Namespace) {
			t.reject(lockcmd.SessionNotFound)
		}
	case !t.requireRevokeAll(c, s.namespace):
	case !s.alive():
		t.rejectExpired(s)
	default:
		t.result.Namespace = s.namespace
		t.endByCommand(s, lockcmd.RevokedByOperator, t.reasonToStore(c, s, c.Reason))
	}
}

// endByCommand ends a session and emits its event. Its waits and grants are removed after the work
// that is already in the backlog.
func (t *Table) endByCommand(s *session, reason lockcmd.EndReason, detail string) {
	t.succeed()
	t.endSession(s, reason, detail)
	t.emitSessionEnded(s)
	t.result.SessionDeadline = 0
	t.enqueueBacklog(s.ns, &backlogItem{kind: itemEndSession, sessionID: s.id, announced: true})
	t.grantWaitersOrDefer(s.ns)
}

// endSession marks a session as ended. From then on its commands are rejected, its waits are
// aborted and its grants are ending (HF-2.3, HF-2.3a). The caller must schedule the removal of any
// waits and grants.
func (t *Table) endSession(s *session, reason lockcmd.EndReason, detail string) {
	t.store.touch(s.header())
	t.meter.add(entitySteps + s.waits.Len)
	s.ended, s.detail, s.endedAt = reason, detail, t.globals.time
	t.deadlines.remove(&s.timer)
	s.tenant.charge(lockcmd.Usage{Sessions: -1, Bytes: int64(len(detail))})
	outcome := lockcmd.SessionEnded
	if reason == lockcmd.RevokedByOperator {
		outcome = lockcmd.Revoked
	}
	for r := s.waits.First; r != nil; r = r.sessionLinks.Next {
		if r.isQueued() {
			t.abortWait(r, outcome, reason, detail)
		}
	}
	if last := t.endedSessions.all(); len(last) > 0 {
		s.endedSeq = last[len(last)-1].endedSeq + 1
	}
	t.endedSessions.push(s)
	if !s.implicit && s.dedup.Len > 0 {
		t.purgeQueue.push(s)
	}
}

func (t *Table) emitSessionEnded(s *session) {
	t.emit(lockcmd.Event{
		Kind: lockcmd.EventSessionEnded, Namespace: s.namespace, Principal: s.principal, Session: s.id,
		Ended: s.ended, Detail: s.detail, SessionMetadata: s.metadata,
	})
}

// endImplicit ends an implicit session that has no grants or waits left (HF-4.12).
func (t *Table) endImplicit(s *session, reason lockcmd.EndReason, detail string) {
	if !s.implicit || !s.alive() || s.grants.Len > 0 || s.waits.Len > 0 {
		return
	}
	t.endSession(s, reason, detail)
	t.emitSessionEnded(s)
}

// evictEnded deletes the ended sessions and cancelled nonces that exceed the retention time or
// count. A session is kept until the backlog has finished with it. It returns false if it ran out of steps.
func (t *Table) evictEnded() (done bool) {
	limit := t.tuning.RetainedSessions
	if t.hasBacklog() { // suspend the count limit during a mass expiry
		limit = math.MaxInt
	}
	var pinned []*session
	for t.endedSessions.len() > 0 && t.mayEvict() {
		s := t.endedSessions.all()[0]
		if s.endedAt+endedSessionRetention > t.globals.time && t.endedSessions.len() <= limit {
			break
		}
		t.endedSessions.pop()
		t.meter.add(entitySteps)
		if s.endItem != nil && !t.isItemDone(s.endItem) || s.waits.Len > 0 || s.grants.Len > 0 {
			pinned = append(pinned, s)
			continue
		}
		t.dropDedupEntries(s)
		if s.nonce != "" {
			key := nonceKey{acquire: s.implicit, principal: s.principal, namespace: s.namespace, nonce: s.nonce}
			if n := t.nonces[key]; n != nil {
				delete(t.nonces, key)
				t.store.drop(n)
			}
		}
		delete(t.sessions, s.id)
		t.store.drop(s)
		t.chargeByName(s.namespace, s.principal, -s.bytes())
		s.ns.sessions--
		s.ns.removeIfEmpty()
	}
	t.endedSessions.restore(pinned)
	for t.cancelledNonces.len() > 0 && t.mayEvict() && (t.cancelledNonces.all()[0].expiresAt <= t.globals.time || t.cancelledNonces.len() > limit) {
		n := t.cancelledNonces.pop()
		t.meter.add(entitySteps)
		t.chargeByName(n.namespace, n.principal, -t.nonceBytes(n))
		delete(t.nonces, n.nonceKey)
		t.store.drop(n)
	}
	return t.mayEvict()
}

func (t *Table) sessionsByID() []*session {
	all := make([]*session, 0, len(t.sessions))
	for _, s := range t.sessions {
		all = append(all, s)
	}
	sort.Slice(all, func(i, j int) bool { return all[i].id < all[j].id })
	return all
}

// eachGrant yields the session's grants in ID order, including ending ones.
func (s *session) eachGrant() iter.Seq[*grant] {
	return func(yield func(*grant) bool) {
		grants := &s.ns.t.store.grants
		for n := s.grants.First; n != 0; {
			g := grants.At(n)
			n = g.links.Next
			if !yield(g) {
				return
			}
		}
	}
}

// session returns a live or retained session, or nil. It caches the last lookup, so views must not
// call it.
func (t *Table) session(id lockcmd.SessionID) *session {
	if s := t.cachedSession; s != nil && s.id == id && !s.dropped {
		return s
	}
	s := t.sessions[id]
	if s != nil {
		t.cachedSession = s
	}
	return s
}
