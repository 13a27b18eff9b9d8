package locktable

import "strings"

// held finds a grant that a command of a session names and that its session holds; it refuses the
// command otherwise (HF-5.3).
func (t *Table) heldGrant(s *session, id GrantID) *grant {
	g := t.grant(id)
	if g == nil || g.session() != s || g.isEnding() {
		t.refuse(NotHolder)
		if g != nil && g.session() == s {
			t.result.Ended, t.result.Detail = g.endsBy()
		}
		return nil
	}
	return g
}

// release takes one from the depth of a grant; at 0 it ends (HF-5.3).
func (t *Table) release(c *Release) {
	s := t.namedIn(c.Namespace, &c.Caller)
	if s == nil {
		t.replayFinalRelease(c)
		return
	}
	digest := t.digest(c)
	if t.seen(s, &c.Caller, digest, otherAnswer) {
		return
	}
	g := t.heldGrant(s, c.Grant)
	if g == nil {
		t.keep(s, &c.Caller, digest, otherAnswer)
		return
	}
	t.done()
	t.es.touch(g.node())
	g.depth--
	t.result.Grant = t.info(g)
	if g.depth == 0 {
		t.result.Ended = Released // for replays
	}
	t.keep(s, &c.Caller, digest, otherAnswer)
	t.result.Ended = NotEnded
	if g.depth > 0 {
		return
	}
	t.endShown(g, t.result.Grant, Released, "")
	t.sessionIs(s)
	if !s.alive() {
		t.result.SessionDeadline = 0
	}
	t.settleCommand(s.space)
}

// replayFinalRelease handles the retry of a release that ended an implicit session: it gets the first
// result instead of SessionExpired, which would suggest that the lock had been lost (HF-4.12).
func (t *Table) replayFinalRelease(c *Release) {
	s := t.session(c.Session)
	if t.result.Rejection != SessionExpired || !s.implicit || c.Request == 0 {
		return
	}
	if a := t.answer(s, c.Request); a != nil && a.digest == t.digest(c) {
		t.replay(a)
	}
}

// renew raises the deadline of a lease (HF-2.5).
func (t *Table) renew(c *Renew) {
	s := t.namedIn(c.Namespace, &c.Caller)
	if s == nil {
		return
	}
	digest := t.digest(c)
	if t.seen(s, &c.Caller, digest, otherAnswer) {
		return
	}
	if g := t.heldGrant(s, c.Grant); g != nil {
		t.renewLease(g)
		t.done()
		t.result.Grant = t.info(g)
	}
	t.keep(s, &c.Caller, digest, otherAnswer)
}

// revokeGrant ends a grant on behalf of an operator, whoever holds it.
func (t *Table) revokeGrant(c *RevokeGrant) {
	g := t.grant(c.Grant)
	if g == nil || !g.session().inNamespace(c.Namespace) || c.Session != 0 && c.Session != g.session().id {
		t.refuse(NotHolder)
		t.result.Session = c.Session
		return
	}
	if g.isEnding() {
		t.refuse(NotHolder)
		t.sessionIs(g.session())
		t.result.Ended, t.result.Detail = g.endsBy()
		return
	}
	t.done()
	t.result.Grant = t.info(g)
	s := g.session()
	t.endGrant(g, RevokedByOperator, strings.Clone(c.Reason))
	t.sessionIs(s)
	t.settleCommand(s.space)
}
