package locktable

import (
	"math"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/admit"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// openSession opens a session, or returns the one that was opened with the same nonce (HF-2.1,
// HF-7.4).
func (t *engine) openSession(c *lockcmd.OpenSession) {
	key := state.OpenSessionNonce(c)
	digest := t.digest(c)
	if n := t.state.Nonces[key]; c.Nonce != "" && n != nil {
		s := t.state.Sessions[n.Session]
		if s.Alive() {
			t.extendSession(s)
		}
		t.setResultSession(s)
		switch {
		case n.Digest != digest:
			t.reject(lockcmd.RequestIDReused)
		case !s.Alive():
			t.rejectExpired(s)
		default:
			t.result.TTL = s.TTL
			t.succeed()
		}
		return
	}
	need := lockcmd.Usage{Sessions: 1, Bytes: state.SessionBytes(c.Namespace, c.Principal, c.Metadata, c.Nonce)}
	t.result.Namespace = c.Namespace
	if !t.require(admit.Namespace(t.state, c, c.Namespace)) || !t.require(admit.OpenQuotas(t.state, c.Namespace, c.Principal, need)) {
		return
	}
	s := t.newSession(c.Principal, c.Namespace, c.TTL, c.Metadata, c.Nonce)
	s.Deadline = t.state.Globals.Time + c.TTL
	t.state.Deadlines.Set(&s.Timer, s.Deadline)
	if c.Nonce != "" {
		t.recordNonce(key, s, digest)
	}
	t.setResultSession(s)
	t.result.TTL = s.TTL
	t.succeed()
}

func (t *engine) newSession(principal, namespace string, ttl lockcmd.Millis, metadata, nonce string) *state.Session {
	t.state.Globals.SessionsOpened++
	t.state.Meter.Add(2 * state.EntitySteps)
	s := &state.Session{
		ID: t.NthSessionID(t.state.Globals.SessionsOpened), Principal: strings.Clone(principal), Namespace: t.state.EnsureNamespace(namespace).Name,
		Metadata: strings.Clone(metadata), Nonce: strings.Clone(nonce), TTL: ttl, OpenedAt: t.state.Globals.Time,
	}
	t.state.AttachSession(s)
	t.state.Store.Add(s)
	return s
}

// extendSession moves a live session's deadline to one TTL from now, unless it is already later
// (HF-2.2).
func (t *engine) extendSession(s *state.Session) {
	if deadline := t.state.Globals.Time + s.TTL; deadline > s.Deadline {
		t.state.Store.Touch(s.Header())
		s.Deadline = deadline // fireTimer reschedules the timer lazily
	}
}

// setResultSession stores the session's ID and namespace in the result, and its deadline if it is alive.
func (t *engine) setResultSession(s *state.Session) {
	t.result.Session, t.result.Namespace = s.ID, s.Namespace
	if s.Alive() {
		t.result.SessionDeadline = s.Deadline
	}
}

func (t *engine) rejectExpired(s *state.Session) {
	t.reject(lockcmd.SessionExpired)
	t.result.Ended, t.result.Detail = s.Ended, s.Detail
}

// authorize returns and renews the session of a command. If the session is unknown, has ended or
// belongs to another principal, it rejects the command and returns nil (HF-2.2, HF-2.3).
func (t *engine) authorize(id lockcmd.SessionID, principal string) *state.Session {
	s := t.state.Session(id)
	switch {
	case s == nil:
		t.reject(lockcmd.SessionNotFound)
		t.result.Session = id
		t.examineUnknownSession(id)
		return nil
	case s.Principal != principal:
		t.reject(lockcmd.PermissionDenied)
		t.result.Session = id
		return nil
	}
	if s.Alive() {
		t.extendSession(s)
	}
	t.setResultSession(s)
	if !s.Alive() {
		t.rejectExpired(s)
		return nil
	}
	return s
}

// authorizeIn is like authorize, but treats a session in another namespace as unknown (HF-5.3).
// The result for another principal's session does not depend on the namespace, which it would reveal.
func (t *engine) authorizeIn(namespace string, c *lockcmd.Caller) *state.Session {
	if s := t.state.Session(c.Session); s != nil && s.Principal == c.Principal && !s.InNamespace(namespace) {
		t.reject(lockcmd.SessionNotFound)
		t.result.Session = c.Session
		return nil
	}
	return t.authorize(c.Session, c.Principal)
}

func (t *engine) renewSession(c *lockcmd.RenewSession) {
	if s := t.authorize(c.Session, c.Principal); s != nil {
		if !t.isThrottled() { // the client repeats the acknowledgement in later commands
			t.acknowledge(s, c.Acked)
		}
		t.succeed()
	}
}

// closeSession ends a session on behalf of its client (HF-2.3).
func (t *engine) closeSession(c *lockcmd.CloseSession) {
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
func (t *engine) revokeSession(c *lockcmd.RevokeSession) {
	s := t.state.Sessions[c.Session]
	t.result.Session = c.Session
	switch {
	case !s.InNamespace(c.Namespace):
		if t.require(admit.RevokeAll(t.state, c, c.Namespace)) {
			t.reject(lockcmd.SessionNotFound)
		}
	case !t.require(admit.RevokeAll(t.state, c, s.Namespace)):
	case !s.Alive():
		t.rejectExpired(s)
	default:
		t.result.Namespace = s.Namespace
		t.endByCommand(s, lockcmd.RevokedByOperator, admit.ReasonToStore(t.state, c, s, c.Reason))
	}
}

// endByCommand ends a session and emits its event. Its waits and grants are removed after the work
// that is already in the backlog.
func (t *engine) endByCommand(s *state.Session, reason lockcmd.EndReason, detail string) {
	t.succeed()
	t.endSession(s, reason, detail)
	t.emitSessionEnded(s)
	t.result.SessionDeadline = 0
	t.state.EnqueueBacklog(s.NS, &state.BacklogItem{Kind: state.ItemEndSession, SessionID: s.ID, Announced: true})
	t.grantWaitersOrDefer(s.NS)
}

// endSession marks a session as ended. From then on its commands are rejected, its waits are
// aborted and its grants are ending (HF-2.3, HF-2.3a). The caller must schedule the removal of any
// waits and grants.
func (t *engine) endSession(s *state.Session, reason lockcmd.EndReason, detail string) {
	t.state.Store.Touch(s.Header())
	t.state.Meter.Add(state.EntitySteps + s.Waits.Len)
	s.Ended, s.Detail, s.EndedAt = reason, detail, t.state.Globals.Time
	t.state.Deadlines.Remove(&s.Timer)
	s.Tenant.Charge(lockcmd.Usage{Sessions: -1, Bytes: int64(len(detail))})
	outcome := lockcmd.SessionEnded
	if reason == lockcmd.RevokedByOperator {
		outcome = lockcmd.Revoked
	}
	for r := s.Waits.First; r != nil; r = r.SessionLinks.Next {
		if r.IsQueued() {
			t.abortWait(r, outcome, reason, detail)
		}
	}
	if last := t.state.EndedSessions.All(); len(last) > 0 {
		s.EndedSeq = last[len(last)-1].EndedSeq + 1
	}
	t.state.EndedSessions.Push(s)
	if !s.Implicit && s.Dedup.Len > 0 {
		t.state.PurgeQueue.Push(s)
	}
}

func (t *engine) emitSessionEnded(s *state.Session) {
	t.emit(lockcmd.Event{
		Kind: lockcmd.EventSessionEnded, Namespace: s.Namespace, Principal: s.Principal, Session: s.ID,
		Ended: s.Ended, Detail: s.Detail, SessionMetadata: s.Metadata,
	})
}

// endImplicit ends an implicit session that has no grants or waits left (HF-4.12).
func (t *engine) endImplicit(s *state.Session, reason lockcmd.EndReason, detail string) {
	if !s.Implicit || !s.Alive() || s.Grants.Len > 0 || s.Waits.Len > 0 {
		return
	}
	t.endSession(s, reason, detail)
	t.emitSessionEnded(s)
}

// evictEnded deletes the ended sessions and cancelled nonces that exceed the retention time or
// count. A session is kept until the backlog has finished with it. It returns false if it ran out of steps.
func (t *engine) evictEnded() (done bool) {
	limit := t.state.Tuning.RetainedSessions
	if t.state.HasBacklog() { // suspend the count limit during a mass expiry
		limit = math.MaxInt
	}
	var pinned []*state.Session
	for t.state.EndedSessions.Len() > 0 && t.mayEvict() {
		s := t.state.EndedSessions.All()[0]
		if s.EndedAt+endedSessionRetention > t.state.Globals.Time && t.state.EndedSessions.Len() <= limit {
			break
		}
		t.state.EndedSessions.Pop()
		t.state.Meter.Add(state.EntitySteps)
		if s.EndItem != nil && !t.isItemDone(s.EndItem) || s.Waits.Len > 0 || s.Grants.Len > 0 {
			pinned = append(pinned, s)
			continue
		}
		t.state.DropDedupEntries(s)
		if s.Nonce != "" {
			key := state.NonceKey{Acquire: s.Implicit, Principal: s.Principal, Namespace: s.Namespace, Nonce: s.Nonce}
			if n := t.state.Nonces[key]; n != nil {
				delete(t.state.Nonces, key)
				t.state.Store.Drop(n)
			}
		}
		delete(t.state.Sessions, s.ID)
		t.state.Store.Drop(s)
		t.state.ChargeByName(s.Namespace, s.Principal, -s.Bytes())
		s.NS.Sessions--
		s.NS.RemoveIfEmpty()
	}
	t.state.EndedSessions.Restore(pinned)
	for t.state.CancelledNonces.Len() > 0 && t.mayEvict() && (t.state.CancelledNonces.All()[0].ExpiresAt <= t.state.Globals.Time || t.state.CancelledNonces.Len() > limit) {
		n := t.state.CancelledNonces.Pop()
		t.state.Meter.Add(state.EntitySteps)
		t.state.ChargeByName(n.Namespace, n.Principal, -t.state.NonceBytes(n))
		delete(t.state.Nonces, n.NonceKey)
		t.state.Store.Drop(n)
	}
	return t.mayEvict()
}

// A nonce deduplicates a command that opens a session and so cannot have a request ID yet (HF-7.4).

// extendByNonce renews the session that was opened with a nonce, if it is still alive.
func (t *engine) extendByNonce(key state.NonceKey) {
	if n := t.state.Nonces[key]; n != nil {
		t.extendIfAlive(n.Session, key.Principal)
	}
}

func (t *engine) recordNonce(key state.NonceKey, s *state.Session, digest uint64) {
	n := &state.Nonce{NonceKey: key.Clone(), Session: s.ID, Digest: digest}
	t.state.Nonces[n.NonceKey] = n
	t.state.Store.Add(n)
}
