package locktable

import "iter"

// arriveCovered answers an acquire that one grant of its owner covers (HF-5.1).
func (t *Table) arriveCovered(s *session, c *Acquire, g *grant, digest uint64) {
	if c.NoReentry {
		held := heldBy(g, sortClaims(c.Claims))
		t.result.Outcome, t.result.Blockers, t.result.BlockersTotal = Held, held.Blockers, held.BlockersTotal
	} else {
		t.reenter(g, c.Lease)
		t.granted(g)
		t.emit(Event{
			Kind: EventGranted, Namespace: s.namespace, Session: s.id, Owner: g.owner.key, Request: c.Request,
			Claims: ownClaims(sortClaims(c.Claims)), Grant: t.result.Grant,
		})
	}
	t.keep(s, &c.Caller, digest, waitAnswer)
}

// reenter counts one more acquire on a grant (HF-5.1).
func (t *Table) reenter(g *grant, lease Millis) {
	t.es.touch(g.node())
	g.depth++
	if g.Lease > 0 && lease > 0 { // then its terms are its own
		g.Lease = max(g.Lease, lease)
		g.leaseEnd = max(g.leaseEnd, t.g.time+lease)
		t.setTimers(g)
	}
}

// heldBy is the answer to an acquire that its owner's own grant forbids.
func heldBy(g *grant, named []Claim) Result {
	r := Result{Outcome: Held, BlockersTotal: len(named)}
	for _, c := range named[:min(len(named), blockersShown)] {
		r.Blockers = append(r.Blockers, Blocker{
			Kind: Holder, Name: c.Name, Mode: g.modeOn(c.Name),
			Session: g.session().id, Owner: g.owner.key, Grant: g.id,
		})
	}
	return r
}

// covering finds the grant of an owner that covers all these claims by itself, the lowest id if
// several do (HF-5.1). At are the locks of the claims.
func (o *owner) covering(claims []Claim, at []*lock) *grant {
	if o.grants == 0 {
		return nil
	}
	for _, l := range at {
		if l == nil {
			return nil
		}
	}
	var least *lock // the name on which the owner has the fewest grants, and then others
	fewest := int32(0)
	for i, c := range claims {
		l := at[i]
		s, holds := l.stanceOf(o)
		if holds == 0 || !s.cover.Covers(c.Mode) {
			return nil
		}
		if least == nil || holds < fewest || holds == fewest && l.holders() < least.holders() {
			least, fewest = l, holds
		}
	}
	if least == nil {
		return nil
	}
	for g := range least.candidates(o, fewest) {
		if !g.isEnding() && g.covers(claims) {
			return g
		}
	}
	return nil
}

// candidates goes by id through grants of an owner among which are all that hold this name, which are so many. They are
// looked for among its holders or among the grants of the session, whichever are fewer.
func (l *lock) candidates(o *owner, holds int32) iter.Seq[*grant] {
	return func(yield func(*grant) bool) {
		t := l.space.t
		if h := l.onlyHoldOf(o); h != nil {
			yield(t.grantOf(h))
			return
		}
		if int(o.session.grants.size) < l.holders() {
			o.eachGrant()(yield)
			return
		}
		for h := range l.eachHold() {
			if g := t.grantOf(h); g.owner == o {
				if holds--; !yield(g) || holds == 0 {
					return
				}
			}
		}
	}
}

// covers takes claims in the order of their names.
func (g *grant) covers(claims []Claim) bool {
	for h := range g.eachHold() {
		if len(claims) > 0 && g.table().lockOf(h).name == claims[0].Name && h.mode.Covers(claims[0].Mode) {
			claims = claims[1:]
		}
	}
	return len(claims) == 0
}
