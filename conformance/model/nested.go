package model

import (
	"cmp"
	"slices"
)

// validGrants returns the listed grants that are live, belong to another owner, and have the same principal
// and namespace as s. The others are ignored (HF-5.4).
func (t *Table) validGrants(s *Session, owner string, refs []GrantRef) (ids []int64) {
	for _, g := range t.Grants {
		listed := slices.ContainsFunc(refs, func(p GrantRef) bool {
			return p.Grant == g.ID && cmp.Or(p.Session, s.ID) == g.Session.ID
		})
		if listed && g.Ending == "" && g.Owner != (Owner{s.ID, owner}) &&
			g.Session.Principal == s.Principal && g.Session.Namespace == s.Namespace {
			ids = append(ids, g.ID)
		}
	}
	return ids
}

// nestConversion gives a conversion the lists of its grant. A listed grant is a parent if it has entered
// that grant, and is enclosing otherwise (HF-5.4, HF-5.5).
func (t *Table) nestConversion(r *Request) {
	g := r.Converts
	listed := t.validGrants(g.Session, g.Owner.Key, r.Command.Parents)
	r.Enclosing = slices.Concat(g.Enclosing, listed)
	r.Parents = slices.Concat(g.Parents, without(listed, func(id int64) bool {
		return !slices.Contains(find(t.Grants, func(o *Grant) bool { return o.ID == id }).Parents, g.ID)
	}))
}

// enters reports whether g is a live parent of r (HF-5.4).
func (r *Request) enters(g *Grant) bool { return g.Ending == "" && slices.Contains(r.Parents, g.ID) }

// lists reports whether a grant is a parent or an enclosing grant of r, even if it has ended.
func (r *Request) lists(id int64) bool {
	return slices.Contains(r.Parents, id) || slices.Contains(r.Enclosing, id)
}

// nestedIn reports whether g is a live parent or enclosing grant of r (HF-5.5).
func (r *Request) nestedIn(g *Grant) bool { return g.Ending == "" && r.lists(g.ID) }

// coversAll reports whether g covers the claims name by name (HF-5.1).
func (g *Grant) coversAll(claims []Claim) bool {
	return !slices.ContainsFunc(claims, func(c Claim) bool { return c.Take > 0 || !covers(modeOf(g.Claims, c.Name), c.Mode) })
}

// waitsForEnclosing returns the first name on which r conflicts with an enclosing grant, or "" (HF-5.5).
func (t *Table) waitsForEnclosing(r *Request) string {
	for _, c := range r.Claims {
		for _, g := range t.Grants {
			if r.nestedIn(g) && !r.enters(g) && !compatible(modeOf(g.Claims, c.Name), c.Mode) {
				return c.Name
			}
		}
	}
	return ""
}

// abortSelfDeadlock aborts the first waiter to have arrived among those that conflict with an enclosing
// grant, and reports whether there is one (HF-5.5).
func (t *Table) abortSelfDeadlock(namespace string) bool {
	r := find(sorted(t.Queue, byArrival), func(r *Request) bool {
		return r.Session.Namespace == namespace && r.Suspended == "" && r.Enclosing != nil && t.waitsForEnclosing(r) != ""
	})
	if r != nil {
		name := t.waitsForEnclosing(r)
		t.abort(r, []Step{{r.Owner, r.ID, r.Arrival, name, modeOf(r.Claims, name)}})
	}
	return r != nil
}

// inheritedToken returns the highest token of the parents that cover a request, or 0.
func (t *Table) inheritedToken(r *Request) (token int64) {
	for _, g := range t.Grants {
		if r.enters(g) && g.coversAll(r.Claims) {
			token = max(token, g.Token)
		}
	}
	return token
}

// passes reports whether a claim of r does not wait for a tombstone (HF-28.1).
func (t *Table) passes(r *Request, c Claim, left *Tombstone) bool {
	return left.Passable && slices.ContainsFunc(t.Grants, func(g *Grant) bool { return r.nestedIn(g) && covers(modeOf(g.Claims, c.Name), c.Mode) })
}

// parentBlocks reports whether w conflicts with child and has to wait for one of child's parents.
func (t *Table) parentBlocks(child, w *Request) bool {
	return t.waitsForParent(child, w) && slices.ContainsFunc(w.Claims, func(c Claim) bool { return t.conflict(child, w, c.Name) })
}

// waitsForParent reports whether the mode of one of child's parents blocks w.
func (t *Table) waitsForParent(child, w *Request) bool {
	return slices.ContainsFunc(t.Grants, func(g *Grant) bool {
		return child.nestedIn(g) && !w.enters(g) && g.Owner != w.Owner &&
			slices.ContainsFunc(w.Claims, func(c Claim) bool { return !compatible(modeOf(g.Claims, c.Name), c.Mode) })
	})
}

// insertionIndex adjusts rankIndex so that children precede the waiters that their parents block.
func (t *Table) insertionIndex(queue []*Request, r *Request) int {
	at := rankIndex(queue, r)
	for i := at; i < len(queue); i++ {
		if t.parentBlocks(queue[i], r) {
			at = i + 1
		}
	}
	for i, w := range queue[:at] {
		if len(r.Parents)+len(r.Enclosing) > 0 && t.parentBlocks(r, w) {
			return i
		}
	}
	return at
}

// withChildren returns an edge and, if it leads to a grant, the edges to that grant's waiting children (HF-8.1).
func (t *Table) withChildren(e edge) []edge {
	all := []edge{e}
	if e.to.Kind != "holder" {
		return all
	}
	for _, child := range t.Queue {
		if child.lists(e.to.Grant) && child.Owner != e.from {
			e.to.Owner = child.Owner
			all = append(all, e)
		}
	}
	return all
}

// requireParents records the required parents of a new acquire, and reports whether all are held (HF-5.6).
func (t *Table) requireParents(r *Request) bool {
	for _, p := range r.Command.Parents {
		holder := find(t.Sessions, func(s *Session) bool { return s.ID == cmp.Or(p.Session, r.Session.ID) })
		switch {
		case t.version < 4, p.Session == 0 && r.Command.Session != 0:
		case holder != nil && (holder.Principal != r.Session.Principal || holder.Namespace != r.Session.Namespace):
		case t.heldGrant(holder, p.Grant) == nil:
			return false
		default:
			r.required = append(r.required, p.Grant)
		}
	}
	return true
}

func (t *Table) hasLostParent(r *Request) bool {
	return slices.ContainsFunc(r.required, func(id int64) bool {
		return !slices.ContainsFunc(t.Grants, func(g *Grant) bool { return g.ID == id && g.Ending == "" })
	})
}

// failChildren fails the waiters that have entered a removed grant and require it.
func (t *Table) failChildren(g *Grant) {
	for _, r := range sorted(t.Queue, byArrival) {
		if slices.Contains(r.required, g.ID) && r.lists(g.ID) {
			t.fail(r, "parent")
		}
	}
}

// fail ends a wait with an error (HF-4.15).
func (t *Table) fail(r *Request, cause string) {
	if outcome := (Result{Outcome: "REVOKED", Cause: cause}); r == t.current {
		t.finish(r, outcome)
	} else {
		t.decide(r, outcome)
	}
}
