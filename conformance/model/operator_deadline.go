package model

import "slices"

// inheritance is the part of a grant that its successors inherit (HF-28.12).
type inheritance struct {
	limit  Millis
	notice Notice
}

// earliest returns the earlier of two deadlines, where 0 means none.
func earliest(a, b Millis) Millis {
	if a == 0 {
		return b
	}
	return atMost(a, b)
}

func (i inheritance) due() Millis { return earliest(i.limit, i.notice.Deadline) }

func (g *Grant) inheritance() inheritance {
	if g.Notice.Deadline == 0 {
		return inheritance{limit: g.limit}
	}
	return inheritance{g.limit, g.Notice}
}

// inherit gives an acquire that is not in the queue the first deadline of the grants that it continues.
func (t *Table) inherit(r *Request) {
	for _, g := range t.Grants {
		if i := g.inheritance(); earliest(r.inherited.due(), i.due()) != r.inherited.due() && t.continues(r, g) {
			r.inherited = i
		}
	}
}

func (t *Table) continues(r *Request, g *Grant) bool {
	return (r.nestedIn(g) || g.Owner == r.Owner && g.Ending == "") && slices.ContainsFunc(r.Claims, func(c Claim) bool {
		held := modeOf(g.Claims, c.Name)
		contended := slices.ContainsFunc(t.Queue, func(w *Request) bool {
			wanted := claimOn(w.activeClaims(), c.Name)
			return w.Session.Namespace == r.Session.Namespace && (!compatible(c.Mode, wanted.Mode) || !compatible(IX, wanted.Mode) || c.Take > 0 && wanted.Take > 0)
		})
		return held != None && (!isIntention(held) || modeOf(r.named(), c.Name) != None && c.Take == 0 || contended)
	})
}

// inheritFromPassing lets an acquire that is granted ahead of an earlier waiter inherit as if it had that waiter's claims.
func (t *Table) inheritFromPassing(r *Request) {
	w := find(t.Queue, func(w *Request) bool {
		return w.Session.Namespace == r.Session.Namespace && slices.ContainsFunc(w.activeClaims(), func(c Claim) bool {
			return modeOf(r.named(), c.Name) != None || modeOf(r.Claims, c.Name) != None && !compatible(IX, c.Mode)
		})
	})
	if w == nil || byArrival(w, r) > 0 {
		return
	}
	passed := *w
	passed.Session, passed.Owner, passed.Parents, passed.Enclosing, passed.inherited = r.Session, r.Owner, r.Parents, r.Enclosing, r.inherited
	t.inherit(&passed)
	r.inherited = passed.inherited
}

// limitGrant gives a new grant the deadlines that its request inherits, and that of the current policy.
func (t *Table) limitGrant(g *Grant, r *Request) {
	g.limit, g.Notice = r.inherited.limit, r.inherited.notice
	if maxHold := t.strictestDefaults(r).MaxHold; maxHold > 0 {
		g.limit = earliest(g.limit, t.T+maxHold)
	}
	g.MaxHoldDeadline = earliest(g.MaxHoldDeadline, g.limit)
}
