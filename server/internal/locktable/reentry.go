package locktable

import (
	"iter"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// acquireCovered handles an acquire that its owner's grant g already covers. It re-enters g, or
// returns Held if re-entry is disabled (HF-5.1).
func (t *Table) acquireCovered(s *session, c *lockcmd.Acquire, g *grant, digest uint64) {
	if c.NoReentry {
		held := heldByOwnGrant(g, lockcmd.SortClaims(c.Claims))
		t.result.Outcome, t.result.Blockers, t.result.BlockersTotal = lockcmd.Held, held.Blockers, held.BlockersTotal
	} else if c.Lease <= g.Lease || !t.rejectViolation(t.changeViolation(g, c.Lease, 0)) {
		t.reenter(g, c.Lease)
		t.setGranted(g)
		t.emit(lockcmd.Event{
			Kind: lockcmd.EventGranted, Namespace: s.namespace, Principal: s.principal, Session: s.id, Owner: g.owner.key,
			Request: c.Request, Claims: lockcmd.CloneClaims(lockcmd.SortClaims(c.Claims)), Grant: t.result.Grant,
			SessionMetadata: s.metadata, Metadata: g.Metadata,
		})
	}
	t.recordResult(s, &c.Caller, digest, dedupWaitable)
}

// reenter increments a grant's depth. It can extend an existing lease but never shortens it
// (HF-5.1).
func (t *Table) reenter(g *grant, lease lockcmd.Millis) {
	t.store.touch(g.header())
	g.depth++
	if g.renewedIn != 0 { // the new holder relies on the present deadline
		g.renewedIn = 0
	}
	if g.Lease > 0 && lease > 0 { // a grant with a lease has its own extras
		g.Lease = max(g.Lease, lease)
		g.leaseEnd = max(g.leaseEnd, t.globals.time+lease)
		t.setTimers(g)
	}
}

// heldByOwnGrant returns the result of a non-reentrant acquire that g covers.
func heldByOwnGrant(g *grant, named []lockcmd.Claim) lockcmd.Result {
	r := lockcmd.Result{Outcome: lockcmd.Held, BlockersTotal: len(named)}
	for _, c := range named[:min(len(named), maxBlockers)] {
		r.Blockers = append(r.Blockers, lockcmd.Blocker{
			Kind: lockcmd.Holder, Name: c.Name, Mode: g.modeOn(c.Name),
			Session: g.session().id, Owner: g.owner.key, Grant: g.id,
		})
	}
	return r
}

// coveringGrant returns the owner's oldest live grant that covers all claims by itself, or nil
// (HF-5.1). locks[i] is the lock of claims[i], or nil. It also returns nil if the search is interrupted,
// so that the request gets a grant of its own.
func (o *owner) coveringGrant(claims []lockcmd.Claim, locks []*lock) *grant {
	if o.grants.Len == 0 || lockcmd.HasPermits(claims) {
		return nil
	}
	for _, l := range locks {
		if l == nil {
			return nil
		}
	}
	var best *lock // the lock with the fewest candidates
	fewest := int32(0)
	for i, c := range claims {
		l := locks[i]
		s, holds := l.modeOf(o)
		if holds == 0 || !s.cover.Covers(c.Mode) {
			return nil
		}
		if best == nil || holds < fewest || holds == fewest && l.holders() < best.holders() {
			best, fewest = l, holds
		}
	}
	if best == nil {
		return nil
	}
	var found *grant
	o.session.ns.t.trySearch(func() {
		for g := range best.candidateGrants(o, fewest) {
			if !g.isEnding() && g.modeOn(best.name) != lockcmd.None && g.covers(claims) {
				found = g
				return
			}
		}
	})
	return found
}

// candidateGrants yields grants of o in ID order, including all that hold l. holds is the number of
// o's holds on l. It scans the lock's holders or the owner's grants, whichever are fewer.
func (l *lock) candidateGrants(o *owner, holds int32) iter.Seq[*grant] {
	return func(yield func(*grant) bool) {
		t := l.ns.t
		if h := l.onlyHoldOf(o); h != nil {
			yield(t.grantOf(h))
			return
		}
		if int(o.grants.Len) < l.holders() {
			o.eachGrant()(yield)
			return
		}
		for h := range l.eachHold() {
			if g := t.grantOf(h); g.owner == o {
				holds--
				if !yield(g) || holds == 0 {
					return
				}
			}
		}
	}
}

// covers reports whether g holds every claim in at least the given mode. No grant covers a claim for
// permits (HF-27.4).
func (g *grant) covers(claims []lockcmd.Claim) bool {
	for _, c := range claims {
		if c.TakesPermits() || !g.modeOn(c.Name).Covers(c.Mode) {
			return false
		}
	}
	return true
}
