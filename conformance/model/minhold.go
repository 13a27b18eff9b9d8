package model

import "cmp"

// leaveTombstone blocks the claims of a grant that is being removed until the later of the end of
// its minimum hold and that of its lock delay (HF-4.11, HF-28.1).
func (t *Table) leaveTombstone(g *Grant) {
	left := &Tombstone{ID: g.ID, Namespace: g.Session.Namespace, Claims: g.Claims, Until: g.minHoldEnd(), Quota: g.Session}
	if g.Ending == "REVOKED" {
		left.Until = 0
	}
	delayed := g.Ending != "RELEASED" && g.Ending != "CLOSED" && g.LockDelay > 0
	left.Passable, left.Imposed = !delayed, g.Session.evicted()
	if delayed && t.T+g.LockDelay > left.Until {
		left.Until, left.Quota = t.T+g.LockDelay, nil
	}
	if left.Until > t.T {
		t.Tombstones = sorted(append(t.Tombstones, left), func(a, b *Tombstone) int { return cmp.Compare(a.ID, b.ID) })
	}
}

func (g *Grant) minHoldEnd() Millis { return atMost(g.TakenUntil, g.inheritance().due()) }

// deniedRenewal returns the first name on which a Renew may not lengthen the minimum hold or set metadata, or "" (HF-15.2).
func (t *Table) deniedRenewal(g *Grant, c Command) string {
	if !c.SetMetadata && (c.MinHold == 0 || t.T+c.MinHold <= g.minHoldEnd()) {
		return ""
	}
	return t.deniedName(c, "lock", g.Session.Namespace, g.Explicit)
}

// extendLease moves the lease deadline for a Renew, which precedes the expiries of its batch (HF-2.8).
func (g *Grant) extendLease(now Millis, c Command) {
	if g.Lease > 0 {
		g.LeaseDeadline = max(g.LeaseDeadline, now+cmp.Or(c.Lease, g.Lease))
	}
}

// renewWith executes a Renew (HF-28.3).
func (t *Table) renewWith(g *Grant, c Command) {
	now := t.T
	if c.ShortenAfter != 0 {
		if c.ShortenAfter == g.renewedIn {
			g.LeaseDeadline = min(g.LeaseDeadline, now+g.Lease)
		}
		return
	}
	if g.Lease > 0 && t.version >= 3 {
		g.renewedIn = t.at.Entry
	}
	if g.Lease > 0 {
		g.Lease = cmp.Or(c.Lease, g.Lease)
	}
	if c.MinHold > 0 {
		g.TakenUntil = now + c.MinHold
	}
	g.renew(now)
	if c.SetMetadata && c.Metadata != g.Metadata { // HF-5.7
		g.Metadata = c.Metadata
		t.emit(Event{Kind: "metadata changed", Namespace: g.Session.Namespace, Principal: g.Session.Principal, Owner: g.Owner,
			Request: c.Request, Claims: g.Explicit, Result: Result{Grant: g.info()}})
	}
}
