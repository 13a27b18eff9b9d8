package locktable

import (
	"cmp"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/admit"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// newGrant creates a grant with the next fencing token (HF-5.1). The caller has checked the grant
// rule.
func (t *engine) newGrant(spec *admit.GrantSpec) *state.Grant {
	g := t.state.Store.NewGrant()
	g.ID, g.Depth, g.GrantedAt = lockcmd.GrantID(t.state.NextToken()), 1, t.state.Globals.Time
	g.Owner, g.GrantExtras = spec.Owner, &state.NoExtras
	if spec.GrantOptions != (lockcmd.GrantOptions{}) {
		g.MutableExtras().GrantOptions = spec.GrantOptions
	}
	if spec.Lease > 0 {
		g.MutableExtras().LeaseEnd = t.state.Globals.Time + spec.Lease
	}
	if d := admit.DeadlineOf(t.state, spec); d.Due() != 0 {
		g.MutableExtras().OperatorDeadline = d
	}
	if spec.Cached {
		g.MutableExtras().Cache = state.Marked
	}
	if spec.Parents != nil {
		t.nest(g, spec.Nesting, spec.Expanded)
	}
	if g.MayLeaveTombstone() && !t.state.IsV0() {
		g.Reserved = state.DelayedClaimSize * int64(len(spec.Expanded))
	}
	t.state.AttachGrant(g, spec.Named, spec.Expanded, spec.Locks)
	t.state.Store.Register(g.Header())
	return g
}

// renewLease extends a lease by the given duration, or by its own if that is 0.
func (t *engine) renewLease(g *state.Grant, lease lockcmd.Millis) {
	if end := t.state.Globals.Time + cmp.Or(lease, g.Lease); g.Lease > 0 && end > g.LeaseEnd {
		t.state.Store.Touch(g.Header())
		g.LeaseEnd = end
		t.state.SetTimers(g)
	}
}

// noteRenewal records the current entry as the only one that shortenLease may refer to.
func (t *engine) noteRenewal(g *state.Grant) {
	if g.Lease > 0 && t.state.BatchVersion >= lockcmd.Version3 {
		t.state.Store.Touch(g.Header())
		g.RenewedIn = t.state.At.Entry
	}
}

// shortenLease lets a lease end after its duration, unless it has been renewed since the given entry (HF-28.3).
// Comparing deadlines would not do: a later renewal may leave the deadline alone, or restore it.
func (t *engine) shortenLease(g *state.Grant, after uint64) {
	if end := t.state.Globals.Time + g.Lease; g.RenewedIn == after && end < g.LeaseEnd {
		t.state.Store.Touch(g.Header())
		g.LeaseEnd = end
		t.state.SetTimers(g)
	}
}

// setEnding marks a grant as ending and aborts its waiting conversion (HF-2.3a). See IsEnding.
func (t *engine) setEnding(g *state.Grant, reason lockcmd.EndReason, detail string) {
	t.state.Store.Touch(g.Header())
	t.state.UnindexGrant(g)
	g.Ending = reason
	t.state.IndexGrant(g)
	g.SetDetail(detail)
	t.state.StopTimers(g)
	if r := g.PendingConvert; r != nil && r.IsQueued() {
		t.abortWait(r, lockcmd.Cancelled, reason, detail)
	}
	for h := range g.EachHold() {
		t.state.SetHold(h, h.Mode, true)
	}
}

// endGrant removes a grant from its locks and leaves a tombstone if a lock delay or minimum hold
// applies. It may free g, so the caller must not use g afterwards.
func (t *engine) endGrant(g *state.Grant, reason lockcmd.EndReason, detail string) {
	t.endGrantWithInfo(g, t.grantInfo(g), reason, detail)
}

// endGrantWithInfo is endGrant for callers that already have the lockcmd.GrantInfo.
func (t *engine) endGrantWithInfo(g *state.Grant, info lockcmd.GrantInfo, reason lockcmd.EndReason, detail string) {
	if r := g.PendingConvert; r != nil {
		if r.IsQueued() {
			t.abortWait(r, lockcmd.Cancelled, reason, detail)
		}
		if r.AbortOutcome == lockcmd.Cancelled {
			t.finishAborted(r)
		}
	}
	t.state.Store.Touch(g.Header())
	s := g.Session()
	info.Deadlines = lockcmd.Deadlines{}
	g.Ended = reason
	g.SetDetail(detail)
	t.state.Reserve(g, -g.Reserved)
	t.state.StopTimers(g)
	t.state.GrantIndex.Remove(state.GrantHash(g.ID), g.Slot)
	t.state.GrantCount--
	s.NS.Grants--
	s.Tenant.Charge(lockcmd.Usage{Grants: -1})
	s.Grants.Remove(&g.Links, t.state.GrantLinks(g.Links.Prev), t.state.GrantLinks(g.Links.Next))
	if s.Grants.Len == 0 {
		s.NS.Holding.Remove(s)
	}
	if delay := g.BlockedAfter(reason); delay > 0 {
		t.addTombstone(g, delay)
	}
	blocking := t.blockingOfEnding(g, info.Claims)
	t.state.UnindexGrant(g)
	if g.Declaration != nil {
		g.LeaveJob()
	}
	t.state.DropHolds(g)
	t.emit(lockcmd.Event{
		Kind: lockcmd.EventGrantEnded, Namespace: s.Namespace, Principal: s.Principal, Session: s.ID, Owner: g.Owner.Key,
		Claims: info.Claims, Grant: info, Ended: reason, Detail: detail,
		SessionMetadata: s.Metadata, Metadata: g.Metadata, Held: t.state.Globals.Time - g.GrantedAt, Blocking: blocking,
	})
	t.state.FreeIfUnreferenced(g)
	t.failChildren(s.NS, info.ID)
	t.endImplicit(s, reason, detail)
}

// grantInfo describes a grant for a result or event. It writes to the table, so views must use
// Grant.Info instead.
func (t *engine) grantInfo(g *state.Grant) lockcmd.GrantInfo {
	return g.Info(t.allocClaims(g.NamedClaims))
}

// allocClaims calls the given function to append claims to a shared buffer, the arena, and returns
// the appended claims. Arena memory is never reused, so consumers may retain the slice.
func (t *engine) allocClaims(claims func(buf []lockcmd.Claim) []lockcmd.Claim) []lockcmd.Claim {
	if cap(t.claimArena)-len(t.claimArena) < claimArenaSize/4 {
		t.claimArena = make([]lockcmd.Claim, 0, claimArenaSize)
	}
	start := len(t.claimArena)
	t.claimArena = claims(t.claimArena)
	return t.claimArena[start:len(t.claimArena):len(t.claimArena)]
}

const claimArenaSize = 256 // in claims; a grant has at most 64 named claims

// nest records the parents of a new grant. It inherits the token of an entered one that covers the claims.
func (t *engine) nest(g *state.Grant, n state.Nesting, claims []lockcmd.Claim) {
	g.MutableExtras().Nesting = n
	for parent := range t.state.LiveGrants(n.Entered) {
		if parent.Covers(claims) {
			g.NewToken = max(g.NewToken, parent.Token())
			g.MinHold = 0 // a re-entry ignores it (HF-28.1)
		}
	}
}

// addTombstone blocks the claims of a grant that has ended, for its lock delay or the rest of its
// minimum hold (HF-4.11, HF-28.1).
func (t *engine) addTombstone(g *state.Grant, delay lockcmd.Millis) {
	s := g.Session()
	ts := &state.Tombstone{Grant: g.ID, Namespace: s.Namespace, Principal: s.Principal, Deadline: t.state.Globals.Time + delay}
	ts.MinHold = g.Ended != lockcmd.RevokedByOperator && delay == g.MinHoldLeft()
	ts.Imposed = s.IsEvicted()
	ts.MinHoldOnly = ts.MinHold && !ts.Imposed && (g.LockDelay == 0 || !g.Ended.Unclean())
	if t.state.IsV0() {
		ts.MinHold, ts.Imposed, ts.MinHoldOnly = delay == g.MinHoldLeft(), false, false
	}
	for held := range g.EachHold() {
		ts.Claims = append(ts.Claims, t.state.LockOf(held).ClaimOf(g, held.Mode))
	}
	t.state.AttachTombstone(ts)
	t.state.Store.Add(ts)
}

// clearTombstone removes a tombstone on behalf of an operator (HF-28.4).
func (t *engine) clearTombstone(c *lockcmd.ClearTombstone) {
	ts, allowed := admit.TombstoneToClear(t.state, c, t.state.AccessOf(c.Sender()))
	switch {
	case !t.require(admit.Access(allowed)):
	case ts == nil:
		t.reject(lockcmd.NoSuchTombstone)
	default:
		t.succeed()
		t.state.Deadlines.Remove(&ts.Timer)
		t.state.DropTombstone(ts)
		t.grantWaitersOrDefer(ts.NS)
	}
}

// Minimum hold (HF-28.1).
//
// A grant that ends before its minimum hold leaves the same tombstone as a lock delay. For example,
// with a minimum hold of 60 s and a lock delay of 10 s:
//
//	released after 1 s    blocked until 60 s
//	expired after 55 s    blocked until 65 s
//	released after 70 s   no tombstone
//	revoked after 1 s     blocked until 11 s

// wakeForMinHolds wakes the children of a grant that was upgraded, which may now pass a minimum hold.
func (t *engine) wakeForMinHolds(g *state.Grant) {
	if len(t.state.Tombstones) == 0 {
		return
	}
	ns := g.Session().NS
	ns.WokenRequests = slices.AppendSeq(ns.WokenRequests, ns.ChildrenOf(g.ID))
}

// changeMetadata replaces the metadata of a grant, and reports a difference to watchers (HF-5.7).
func (t *engine) changeMetadata(g *state.Grant, c *lockcmd.Renew) {
	if !c.SetMetadata || c.Metadata == g.Metadata {
		return
	}
	t.converted = new(g.HoldRecord())
	t.state.Store.Touch(g.Header())
	g.SetMetadata(c.Metadata)
	info := t.grantInfo(g)
	t.emitImmediate(lockcmd.EventMetadataChanged, g, c.Request, info.Claims, info)
}

// changeDurations applies the options of a renewal (HF-28.3).
func (t *engine) changeDurations(g *state.Grant, c *lockcmd.Renew) {
	if c.Lease > 0 && g.Lease > 0 {
		t.state.Store.Touch(g.Header())
		g.Lease = c.Lease
	}
	if c.MinHold > 0 {
		t.state.Reserve(g, g.MissingReservation())
		t.state.Store.Touch(g.Header())
		g.MutableExtras().MinHold = t.state.Globals.Time - g.GrantedAt + c.MinHold
	}
}
