package model

import "slices"

// suspension returns the reason to hold a request back, or "" (HF-4.13). A declared request is tested if
// it is new or was held back for another reason.
func (t *Table) suspension(r *Request, isNew bool) string {
	switch {
	case r.Converts != nil && len(r.Claims) == 0:
		return ""
	case t.frozen(r):
		return "freeze"
	case t.drained(r):
		return "move"
	case t.GraceEnd != 0:
		return "grace period"
	case r.deferred() || r.Declaration.ID != "" && (isNew || r.Suspended != "") && !t.admissible(r):
		return "declaration"
	}
	return ""
}

func (r *Request) deferred() bool { return r.Suspended == "declaration" }

func (t *Table) review(r *Request) { r.Suspended = t.suspension(r, false) }

// reviewAndServe decides again which waiters of a namespace are held back, and serves it.
func (t *Table) reviewAndServe(namespace string) {
	for _, r := range t.Queue {
		if r.Session.Namespace == namespace {
			t.review(r)
		}
	}
	t.serve(namespace)
}

// activeClaims returns the claims with which a request takes part in conflicts.
func (r *Request) activeClaims() []Claim {
	if r.Suspended != "" {
		return nil
	}
	return r.Claims
}

func (t *Table) suspensionBlockers(r *Request) []blockerInfo {
	first := r.named()[0]
	switch r.Suspended {
	case "freeze":
		return t.freezeBlockers(r)
	case "move":
		return []blockerInfo{{Blocker: Blocker{Kind: "freeze", Name: first.Name, Mode: first.Mode, ForMove: true}, ending: true}}
	case "grace period":
		return []blockerInfo{{Blocker: Blocker{Kind: "grace period", Name: first.Name, Mode: X}, ending: true}}
	}
	return t.rivals(r)
}

func (s *Session) evicted() bool { return s.Ended == "RESTORED" || s.Ended == "MOVED" }

// obstacles reports whether a grant or tombstone would block r if it were not suspended, and whether one of
// r's names is taken (HF-4.14). It disregards the grants that r would recall.
func (t *Table) obstacles(r *Request) (blocked, taken bool) {
	active := *r
	active.Suspended = ""
	for _, b := range t.blockers(&active, 0) {
		c := claimOn(r.Claims, b.Name)
		oldest := find(t.Grants, func(g *Grant) bool {
			return g.Session.Namespace == r.Session.Namespace && modeOf(g.Claims, c.Name) != None
		})
		evicting := oldest != nil && oldest.Session.evicted()
		if t.isRecallable(r, b) && !evicting {
			continue
		}
		blocked = true
		switch {
		case b.permits:
			_, permits := t.Semaphore(r.Session.Namespace, c.Name)
			for _, g := range t.Tombstones {
				if g.Imposed && g.Namespace == r.Session.Namespace {
					permits -= claimOn(g.Claims, c.Name).Take
				}
			}
			taken = taken || !evicting && permits+c.Take > c.Permits
		case b.Kind == "holder":
			taken = taken || !evicting
		default:
			taken = taken || slices.ContainsFunc(t.Tombstones, func(g *Tombstone) bool { return g.ID == b.Grant && !g.Imposed })
		}
	}
	return blocked, taken
}

// failure returns the outcome of a request that may not wait any longer. It is the given one unless only the
// service holds the request back (HF-4.14).
func (t *Table) failure(r *Request, contention string) Result {
	result := Result{Outcome: "SUSPENDED", Cause: r.Suspended}
	switch blocked, taken := t.obstacles(r); {
	case taken:
		return Result{Outcome: contention}
	case r.Suspended == "freeze":
		if _, f := t.firstFreeze(r); f != nil {
			result.Detail = f.Reason
		}
	case r.Suspended != "" && !r.deferred():
	case blocked:
		result.Cause = "tombstone"
	case len(t.recallable(r)) > 0:
		result.Cause = "recall"
	default:
		return Result{Outcome: contention}
	}
	return result
}
