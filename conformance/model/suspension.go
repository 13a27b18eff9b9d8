package model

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
