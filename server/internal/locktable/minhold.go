package locktable

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Minimum hold (HF-28.1).
//
// A grant that ends before its minimum hold leaves the same tombstone as a lock delay. For example,
// with a minimum hold of 60 s and a lock delay of 10 s:
//
//	released after 1 s    blocked until 60 s
//	expired after 55 s    blocked until 65 s
//	released after 70 s   no tombstone
//	revoked after 1 s     blocked until 11 s

// passesMinHolds reports whether the entry conflicts with minimum holds, but need not wait for them because a
// parent already holds the name in a covering mode. A lock delay is never passed: it stands in for a
// holder that may still be running, and which the entry would have to wait for.
func (qe *queueEntry) passesMinHolds() bool {
	l := qe.lock
	if l.minHolds.conflicting(qe.mode) == 0 {
		return false
	}
	for g := range l.ns.t.liveGrants(qe.request.parents) {
		if g.modeOn(l.name).Covers(qe.mode) {
			return true
		}
	}
	return false
}

// wakeForMinHolds wakes the children of a grant that was upgraded, which may now pass a minimum hold.
func (t *Table) wakeForMinHolds(g *grant) {
	if len(t.tombstones) == 0 {
		return
	}
	ns := g.session().ns
	ns.wokenRequests = slices.AppendSeq(ns.wokenRequests, ns.childrenOf(g.id))
}

// minHoldLeft returns the rest of the grant's minimum hold, or 0. It ends at an operator's deadline.
func (g *grant) minHoldLeft() lockcmd.Millis {
	if g.MinHold == 0 {
		return 0
	}
	if t := g.table(); t.isV0() {
		return max(0, g.grantedAt+g.MinHold-t.globals.time)
	}
	return max(0, lockcmd.EarlierDeadline(g.grantedAt+g.MinHold, g.due())-g.table().globals.time)
}

// blockedAfter returns how long the grant's claims would stay blocked if it ended now.
func (g *grant) blockedAfter(reason lockcmd.EndReason) lockcmd.Millis {
	switch {
	case reason == lockcmd.RevokedByOperator && !g.table().isV0():
		return g.LockDelay
	case reason.Unclean():
		return max(g.LockDelay, g.minHoldLeft())
	default:
		return g.minHoldLeft()
	}
}

// claimsToAuthorize returns the claims on which a renewal needs the lock action. Only one that lengthens the
// minimum hold has any, because that outlasts the grant (HF-15.2).
func (g *grant) claimsToAuthorize(c *lockcmd.Renew) []lockcmd.Claim {
	if c.MinHold <= g.minHoldLeft() || g.table().isV0() {
		return nil
	}
	return g.namedClaims(nil)
}

// checkRenewal rejects the command and returns false if the grant may not have the new durations.
func (t *Table) checkRenewal(g *grant, c *lockcmd.Renew) bool {
	return t.requireLock(&c.Caller, g.session().namespace, g.claimsToAuthorize(c)) &&
		!t.rejectViolation(t.changeViolation(g, c.Lease, c.MinHold)) &&
		(c.MinHold == 0 || t.checkQuotas(&g.session().tenant, lockcmd.Usage{Bytes: g.missingReservation()}))
}

// changeDurations applies the options of a renewal (HF-28.3).
func (t *Table) changeDurations(g *grant, c *lockcmd.Renew) {
	if c.Lease > 0 && g.Lease > 0 {
		t.store.touch(g.header())
		g.Lease = c.Lease
	}
	if c.MinHold > 0 {
		t.reserve(g, g.missingReservation())
		t.store.touch(g.header())
		g.mutableExtras().MinHold = t.globals.time - g.grantedAt + c.MinHold
	}
}

// usage returns what the tombstone counts toward its tenant's quotas. A minimum hold can last for
// days, so it keeps the place of its grant.
func (ts *tombstone) usage() lockcmd.Usage {
	if ts.minHold {
		return lockcmd.Usage{Grants: 1, Bytes: ts.bytes()}
	}
	return lockcmd.Usage{Bytes: ts.bytes()}
}

// chargeTombstone charges a tombstone to its tenant if sign is +1, and refunds it if sign is -1.
func (t *Table) chargeTombstone(ts *tombstone, sign int64) {
	tn, u := t.ensureTenant(ts.namespace, ts.principal), ts.usage()
	if t.isV0() {
		u.Bytes -= delayedClaimSize * int64(len(ts.claims))
	}
	tn.charge(lockcmd.Usage{Grants: sign * u.Grants, Bytes: sign * u.Bytes})
	t.removeIfUnused(tn)
}
