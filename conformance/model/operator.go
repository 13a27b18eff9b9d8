package model

import (
	"slices"
	"strings"
)

type (
	// Freeze is a frozen prefix (HF-28.7). The model does not limit their number.
	Freeze struct {
		Namespace, Prefix, Reason string
		Since                     Millis
	}
	// Notice is a release request (HF-28.9). Cause is "contention", "operator" or, if there is none, empty.
	Notice struct {
		Cause, Reason string
		Deadline      Millis
		ForMove       bool
		Principal     string // who set the deadline
	}
)

// control executes a Freeze, Thaw or ClearTombstone on c.Name (HF-28.4, HF-28.7, HF-28.8).
func (t *Table) control(c Command) Result {
	others := without(t.Freezes, func(f Freeze) bool { return f.Namespace == c.Namespace && f.Prefix == c.Name })
	exists := len(others) < len(t.Freezes)
	switch {
	case !t.allows(c, "revoke", c.Namespace, c.Name):
		return denied("")
	case c.Kind == "ClearTombstone":
		return t.clearTombstone(c)
	case c.Kind == "Freeze":
		since := t.T
		if exists {
			since = find(t.Freezes, func(f Freeze) bool { return !slices.Contains(others, f) }).Since
		}
		others = append(others, Freeze{c.Namespace, c.Name, c.Reason, since})
	case !exists:
		return rejected("NOT_FROZEN")
	}
	t.Freezes = sorted(others, func(a, b Freeze) int { return strings.Compare(a.Prefix, b.Prefix) })
	if c.Kind == "Thaw" || !exists {
		t.reviewAndServe(c.Namespace)
	}
	return Result{Outcome: "DONE"}
}

func isIntention(m Mode) bool { return m == IS || m == IX }

func (t *Table) clearTombstone(c Command) Result {
	g := find(t.Tombstones, func(g *Tombstone) bool {
		return g.ID == c.Grant && g.Namespace == c.Namespace && g.Until > t.T && modeOf(g.Claims, c.Name) != None
	})
	if g == nil {
		return rejected("NO_SUCH_TOMBSTONE")
	}
	protected := without(g.Claims, func(a Claim) bool {
		return isIntention(a.Mode) && a.Take == 0 && slices.ContainsFunc(g.Claims, func(b Claim) bool { return b != a && under(b.Name, a.Name) })
	})
	if t.deniedName(c, "revoke", c.Namespace, protected) != "" {
		return denied("")
	}
	t.Tombstones = drop(t.Tombstones, g)
	t.serve(c.Namespace)
	return Result{Outcome: "DONE"}
}

// firstFreeze returns the request's first frozen claim and its first freeze, or nil.
func (t *Table) firstFreeze(r *Request) (Claim, *Freeze) {
	for _, c := range r.named() {
		for _, f := range t.Freezes {
			if f.stops(r, c) {
				return c, &f
			}
		}
	}
	return Claim{}, nil
}

func (f Freeze) stops(r *Request, c Claim) bool {
	return f.Namespace == r.Session.Namespace && (under(c.Name, f.Prefix) || under(f.Prefix, c.Name) && !isIntention(c.Mode))
}

func (t *Table) freezeBlockers(r *Request) []blockerInfo {
	if c, f := t.firstFreeze(r); f != nil {
		return []blockerInfo{{Blocker: Blocker{Kind: "freeze", Name: c.Name, Mode: c.Mode, Reason: f.Reason}, ending: true}}
	}
	return nil
}

// frozen reports whether a freeze stops an upgrade, or an acquire that no parent from before the freeze covers.
func (t *Table) frozen(r *Request) bool {
	return slices.ContainsFunc(t.Freezes, func(f Freeze) bool {
		if !slices.ContainsFunc(r.named(), func(c Claim) bool { return f.stops(r, c) }) {
			return false
		}
		return r.Converts != nil || !slices.ContainsFunc(t.Grants, func(g *Grant) bool {
			hasDeadline := g.Notice.Deadline != 0 && (g.Notice.Principal == "" || g.Notice.Principal != g.Session.Principal)
			return r.nestedIn(g) && (g.Since <= f.Since || hasDeadline) && g.coversAll(r.named())
		})
	})
}

// requestRelease executes a RequestRelease whose time limit is c.Wait (HF-28.10).
func (t *Table) requestRelease(g *Grant, c Command) Result {
	n := Notice{Cause: "operator", Reason: c.Reason, Deadline: g.Notice.Deadline, Principal: g.Notice.Principal}
	if c.Wait > 0 && (n.Deadline == 0 || t.T+c.Wait < n.Deadline) {
		n.Deadline, n.Principal = t.T+c.Wait, c.Principal
	}
	t.notify(g, n)
	return Result{Outcome: "DONE", Grant: g.info()}
}

func (t *Table) notify(g *Grant, n Notice) {
	if g.Notice != n {
		g.Notice = n
		t.emit(Event{Kind: "release requested", Namespace: g.Session.Namespace, Principal: g.Session.Principal, Owner: g.Owner,
			Claims: g.Explicit, Result: Result{Grant: g.info(), Detail: n.Reason}})
	}
}

// notifyContention runs at the end of a batch (HF-28.9).
func (t *Table) notifyContention() {
	for _, g := range t.Grants {
		wants := func(r *Request) bool {
			if r.deferred() && r.Session.Namespace == g.Session.Namespace && g.Declaration.ID != "" {
				return r.Declaration.in(r.Session) != g.Declaration.in(g.Session) && compete(withImplied(r.Declaration.Claims), g.Claims)
			}
			return r.Session.Namespace == g.Session.Namespace && slices.ContainsFunc(r.activeClaims(), func(c Claim) bool {
				held := claimOn(g.Claims, c.Name)
				return c.Take > 0 && held.Take > 0 || !compatible(c.Mode, held.Mode) && r.Owner != g.Owner && !r.enters(g)
			})
		}
		if (g.NotifyContention || g.Marked) && g.Ending == "" && g.Notice.Cause == "" && slices.ContainsFunc(t.Queue, wants) {
			t.notify(g, Notice{Cause: "contention"})
		}
	}
}
