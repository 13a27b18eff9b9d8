package locktable

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/admit"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// heldGrant returns a live grant of the session. Otherwise it rejects the command with lockcmd.NotHolder
// and returns nil (HF-5.3).
func (t *engine) heldGrant(s *state.Session, id lockcmd.GrantID) *state.Grant {
	g := t.state.Grant(id)
	if g == nil || g.Session() != s || g.IsEnding() {
		t.reject(lockcmd.NotHolder)
		if g != nil && g.Session() == s {
			t.result.Ended, t.result.Detail = g.EndReason()
		}
		return nil
	}
	return g
}

// release decrements a grant's depth. At depth 0 it ends the grant and grants the next waiters
// (HF-5.3).
func (t *engine) release(c *lockcmd.Release) {
	s := t.authorizeIn(c.Namespace, &c.Caller)
	if s == nil {
		t.replayFinalRelease(c)
		return
	}
	digest := t.digest(c)
	if t.deduplicate(s, &c.Caller, digest, state.DedupImmediate) {
		return
	}
	g := t.heldGrant(s, c.Grant)
	if g == nil {
		t.recordResult(s, &c.Caller, digest, state.DedupImmediate)
		return
	}
	t.succeed()
	t.state.Store.Touch(g.Header())
	g.Depth--
	t.result.Grant = t.grantInfo(g)
	if g.Depth == 0 {
		t.result.Ended = lockcmd.Released // only for the deduplication entry
	}
	t.recordResult(s, &c.Caller, digest, state.DedupImmediate)
	t.result.Ended = lockcmd.NotEnded
	if g.Depth > 0 {
		return
	}
	if c.WaiveMinHold && g.MinHold != 0 {
		g.MinHold = 0
	}
	t.endGrantWithInfo(g, t.result.Grant, lockcmd.Released, "")
	t.setResultSession(s)
	if !s.Alive() {
		t.result.SessionDeadline = 0
	}
	t.grantWaitersOrDefer(s.NS)
}

// replayFinalRelease handles the retry of a release that ended an implicit session: it gets the first
// result instead of lockcmd.SessionExpired, which would suggest that the lock had been lost (HF-4.12).
func (t *engine) replayFinalRelease(c *lockcmd.Release) {
	s := t.state.Session(c.Session)
	if t.result.Rejection != lockcmd.SessionExpired || !s.Implicit || c.Request == 0 {
		return
	}
	if entry := t.state.FindDedupEntry(s, c.Request); entry != nil && entry.Digest == t.digest(c) {
		t.replay(entry)
	}
}

// renew extends a grant's lease (HF-2.5).
func (t *engine) renew(c *lockcmd.Renew) {
	s := t.authorizeIn(c.Namespace, &c.Caller)
	if s == nil {
		return
	}
	digest := t.digest(c)
	if t.deduplicate(s, &c.Caller, digest, state.DedupImmediate) {
		return
	}
	g := t.heldGrant(s, c.Grant)
	if g != nil {
		t.confirmUse(g)
	}
	if g != nil && t.require(admit.Renewal(t.state, g, c)) {
		if c.ShortenAfter != 0 {
			t.shortenLease(g, c.ShortenAfter)
		} else {
			t.renewLease(g, c.Lease)
			t.changeDurations(g, c)
			t.noteRenewal(g)
			t.changeMetadata(g, c)
		}
		t.succeed()
		t.result.Grant = t.grantInfo(g)
	}
	t.recordResult(s, &c.Caller, digest, state.DedupImmediate)
}

// revokeGrant ends a grant on behalf of an operator, regardless of its depth and principal.
func (t *engine) revokeGrant(c *lockcmd.RevokeGrant) {
	g := t.grantToRevoke(c, c.Session)
	if g == nil {
		return
	}
	t.succeed()
	t.result.Grant = t.grantInfo(g)
	s := g.Session()
	t.endGrant(g, lockcmd.RevokedByOperator, admit.ReasonToStore(t.state, c, s, c.Reason))
	t.setResultSession(s)
	t.grantWaitersOrDefer(s.NS)
}

// grantToRevoke returns the live grant that an operator's command identifies. If there is none, or the
// sender may not revoke it, it rejects the command and returns nil. A holder of 0 matches any session.
func (t *engine) grantToRevoke(c lockcmd.Command, holder lockcmd.SessionID) *state.Grant {
	target := c.Subject()
	g := t.state.Grant(target.Grant)
	t.result.Session = holder
	if g == nil || !g.Session().InNamespace(target.Namespace) || holder != 0 && holder != g.Session().ID {
		if t.require(admit.RevokeAll(t.state, c, target.Namespace)) {
			t.reject(lockcmd.NotHolder)
		}
		return nil
	}
	if !t.require(admit.Revoke(t.state, c, g)) {
		return nil
	}
	if g.IsEnding() {
		t.reject(lockcmd.NotHolder)
		t.setResultSession(g.Session())
		t.result.Ended, t.result.Detail = g.EndReason()
		return nil
	}
	return g
}
