package model

import (
	"cmp"
	"slices"
	"strings"
)

// marks reports whether the grant that is about to be made for r is marked (HF-32.1).
func (t *Table) marks(r *Request) bool {
	c, namespace := r.withDefaults(), r.Session.Namespace
	state := t.placement(namespace).State
	busy := slices.ContainsFunc(t.Grants, func(g *Grant) bool { return g.Owner == r.Owner }) ||
		slices.ContainsFunc(t.Queue, func(w *Request) bool { return w.Owner == r.Owner })
	plain := len(c.Parents)+len(c.Enclosing) == 0 && c.Declaration.ID == "" && c.Lease+c.MaxHold+c.MinHold+c.LockDelay == 0 &&
		!slices.ContainsFunc(r.Claims, func(c Claim) bool { return c.Take > 0 || c.Permits > 0 })
	audited := slices.ContainsFunc(t.Policy.Audit, func(a AuditRule) bool {
		return (a.Namespace == namespace || a.Namespace == "*") &&
			slices.ContainsFunc(c.Claims, func(c Claim) bool { return under(c.Name, a.Prefix) || under(a.Prefix, c.Name) })
	})
	wasQueued := r.WaitDeadline != 0
	return c.Cached && !wasQueued && !r.Session.Implicit && state != "draining" && state != "revoking" && !busy && plain && !audited
}

// unmark clears the marks of an owner that makes another request (HF-32.3).
func (t *Table) unmark(o Owner) {
	for _, g := range t.Grants {
		g.Marked = g.Marked && g.Owner != o
	}
}

func (t *Table) grantByID(id int64) *Grant {
	return find(t.Grants, func(g *Grant) bool { return g.ID == id })
}

// isRecallable reports whether a blocker of r is a marked grant that r does not keep (HF-32.4).
func (t *Table) isRecallable(r *Request, b blockerInfo) bool {
	if b.Kind != "holder" || b.permits {
		return false
	}
	g := t.grantByID(b.Grant)
	return g.Marked && !r.nestedIn(g)
}

// recallable returns the marked grants that block r, by name, mode and ID. A grant can occur on several names.
func (t *Table) recallable(r *Request) []blockerInfo {
	active := *r
	active.Suspended = ""
	found := without(t.blockers(&active, 0), func(b blockerInfo) bool { return !t.isRecallable(r, b) })
	return sorted(found, func(a, b blockerInfo) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), cmp.Compare(a.Mode, b.Mode), cmp.Compare(a.Grant, b.Grant))
	})
}

// recall asks up to 64 of the grants that have refused a try-acquire to be released (HF-32.4).
func (t *Table) recall(r *Request) {
	chosen := map[*Grant]bool{}
	for _, b := range t.recallable(r) {
		if g := t.grantByID(b.Grant); g.Ending == "" && g.Notice.Cause == "" && len(chosen) < 64 {
			chosen[g] = true
		}
	}
	for _, g := range t.Grants {
		if chosen[g] {
			t.notify(g, Notice{Cause: "contention"})
		}
	}
}

// isProvisional reports whether the result of c is not stored (HF-32.5).
func isProvisional(c Command, result Result) bool {
	return c.Provisional && c.Session != 0 && result.Cause == "recall"
}

// listsForeignCached reports whether r lists a grant of another session that is or was marked (HF-32.6).
func (t *Table) listsForeignCached(r *Request) bool {
	return slices.ContainsFunc(t.Grants, func(g *Grant) bool { return g.WasMarked && g.Session != r.Session && r.lists(g.ID) })
}
